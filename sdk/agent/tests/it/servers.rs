//! A node that knows several servers: which comes next, when it waits, when it gives up, and how a visitor comes home.

use std::time::Duration;

use crate::rig::{IDLE, MS, Rig, UNIX_S, config};
use ed25519_dalek::SigningKey;
use meetpoint_agent::{BackoffConfig, Config, Ended, Event, Input, Output, ServerRank, Trial};
use meetpoint_proto::id::ResumeToken;
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{Challenge, ClientMessage, Refusal, Resumption, ServerMessage, Welcome};
use meetpoint_proto::{Code, EffectiveNetwork, Nonce, PresenceId, PublicKey};

const S: Duration = Duration::from_secs(1);

pub(crate) fn rig(ranks: &[ServerRank]) -> Rig {
    rig_with(1, ranks, BackoffConfig::default())
}

fn rig_with(n: u8, ranks: &[ServerRank], backoff: BackoffConfig) -> Rig {
    Rig::with_servers(Config { backoff, ..config(n) }, [20, 0, 0, n].into(), ranks)
}

pub(crate) fn equals(count: usize) -> Vec<ServerRank> {
    vec![ServerRank::default(); count]
}

/// The servers that the node has gone to since the last call, and those that it has tried; all else is forgotten.
pub(crate) fn gone_to(rig: &mut Rig) -> (Vec<usize>, Vec<usize>) {
    let (mut opened, mut tried) = (Vec::new(), Vec::new());
    for output in rig.take() {
        match output {
            Output::OpenControl { server } => opened.push(server),
            Output::TryServer { server } => tried.push(server),
            _ => {}
        }
    }
    (opened, tried)
}

/// Lets every try fail until the node waits; the order of the round.
fn failing_round(rig: &mut Rig) -> Vec<usize> {
    let mut order = gone_to(rig).0;
    loop {
        rig.input(Input::ControlClosed);
        match gone_to(rig).0[..] {
            [server] => order.push(server),
            _ => return order,
        }
    }
}

/// Lets time pass until the node goes somewhere.
pub(crate) fn until_it_goes(rig: &mut Rig) {
    for _ in 0..60_000 {
        rig.advance(10 * MS);
        if rig.log.iter().any(|output| matches!(output, Output::OpenControl { .. })) {
            return;
        }
    }
    panic!("it never goes");
}

fn ended(rig: &mut Rig) -> Option<Ended> {
    rig.take().into_iter().find_map(|output| match output {
        Output::Ended(ended) => Some(ended),
        _ => None,
    })
}

#[test]
fn a_round_is_every_server_once_and_then_one_failure() {
    let mut orders = std::collections::BTreeSet::new();
    for n in 1..40 {
        let mut rig = rig_with(n, &equals(3), BackoffConfig::default());
        for ceiling in [S, 2 * S, 4 * S] {
            let order = failing_round(&mut rig);
            let mut sorted = order.clone();
            sorted.sort_unstable();
            assert_eq!(sorted, [0, 1, 2], "each once");
            orders.insert(order);
            let before = rig.now;
            until_it_goes(&mut rig);
            assert!(rig.now - before <= ceiling + 10 * MS, "one failure a round");
        }
    }
    assert_eq!(orders.len(), 6, "every order comes");
}

#[test]
fn a_node_backs_off_after_two_overloaded_servers() {
    let mut rig = rig(&equals(6));

    for _ in 0..3 {
        rig.input(Input::ControlShed);
        rig.input(Input::ControlShed);

        assert_eq!(gone_to(&mut rig).0.len(), 2);
        until_it_goes(&mut rig);
    }
}

#[test]
fn last_working_server_is_tried_first() {
    for good in 0..3 {
        let mut rig = rig(&equals(3));
        while gone_to(&mut rig).0 != [good] {
            rig.input(Input::ControlClosed);
            if rig.log.iter().all(|output| !matches!(output, Output::OpenControl { .. })) {
                until_it_goes(&mut rig);
            }
        }
        rig.join();
        rig.input(Input::ControlClosed);
        assert!(gone_to(&mut rig).0.is_empty(), "a lost server is not stormed");
        until_it_goes(&mut rig);
        let order = failing_round(&mut rig);
        assert_eq!((order[0], order.len()), (good, 3));
    }
}

fn connect() -> Input<'static> {
    Input::Connect { request: 1, peer: "bob".to_owned(), wait: false }
}

/// Whether the node opens a connection right after these inputs.
fn goes_at_once(rig: &mut Rig, inputs: [Input<'_>; 2]) -> bool {
    rig.take();
    inputs.into_iter().for_each(|input| rig.input(input));
    rig.advance(MS);
    !gone_to(rig).0.is_empty()
}

#[test]
fn a_connect_skips_the_first_delay_after_one_of_several_servers_is_lost() {
    let full =
        || Input::ControlMessage(ServerMessage::Closing(Refusal::new(Code::ServerFull).retry_after_ms(500)));
    for (case, servers, inputs, expected) in [
        ("asked before the loss", 3, [connect(), Input::ControlClosed], true),
        ("asked after it", 3, [Input::ControlClosed, connect()], true),
        ("the only server needs time to restart", 1, [Input::ControlClosed, connect()], false),
        ("the server has asked for a pause", 3, [full(), connect()], false),
    ] {
        let mut rig = rig(&equals(servers));
        rig.join();
        assert_eq!(goes_at_once(&mut rig, inputs), expected, "{case}");
    }
}

#[test]
fn a_connect_does_not_storm_servers_that_close_each_connection() {
    let mut rig = rig(&equals(3));
    for expected in [true, false] {
        rig.join();
        assert_eq!(goes_at_once(&mut rig, [Input::ControlClosed, connect()]), expected);
    }
}

#[test]
fn servers_are_ordered_by_priority_and_weight() {
    let rank = |priority, weight| ServerRank { priority, weight };
    let ranks = [rank(20, 1), rank(10, 0), rank(10, 90), rank(10, 10), rank(5, 0)];
    let mut first_of_equals = [0; 5];
    for n in 1..=200 {
        let mut rig = rig_with(n, &ranks, BackoffConfig::default());
        let order = failing_round(&mut rig);
        assert_eq!((order[0], order[4]), (4, 0), "the lower number first");
        first_of_equals[order[1]] += 1;
    }
    assert!(first_of_equals[2] > 150 && (5..50).contains(&first_of_equals[3]), "{first_of_equals:?}");
    assert!(first_of_equals[1] < 5, "{first_of_equals:?}");
}

#[test]
fn server_that_orders_a_delay_is_skipped() {
    let mut rig = rig(&equals(2));
    let first = gone_to(&mut rig).0[0];
    rig.open();
    rig.tell(ServerMessage::Rejected(Refusal::new(Code::ServerFull).retry_after_ms(20_000)));
    assert_eq!(gone_to(&mut rig).0, [1 - first], "the other one at once");
    rig.input(Input::ControlClosed);
    let start = rig.now;
    loop {
        until_it_goes(&mut rig);
        let order = failing_round(&mut rig);
        if order.contains(&first) {
            break;
        }
        assert_eq!(order, [1 - first]);
    }
    assert!(rig.now - start >= 20 * S, "{:?}", rig.now - start);
}

#[test]
fn local_refusal_ends_the_node_only_if_all_servers_give_it() {
    for code in [Code::NotHome, Code::UnknownCluster, Code::ProtocolVersion] {
        let refuse = |rig: &mut Rig| {
            rig.open();
            rig.tell(ServerMessage::Rejected(Refusal::new(code)));
        };
        // All say so: the node ends.
        let mut one = rig(&equals(2));
        refuse(&mut one);
        assert_eq!(gone_to(&mut one).0.len(), 1, "{code}");
        refuse(&mut one);
        assert_eq!(ended(&mut one), Some(Ended::Rejected(Refusal::new(code))));
        // One says so, the other is away: it may come back.
        let mut other = rig(&equals(2));
        refuse(&mut other);
        other.take();
        other.input(Input::ControlClosed);
        assert_eq!(ended(&mut other), None, "{code}");
        until_it_goes(&mut other);
    }
    // A verdict on the node is final, whichever server gives it.
    let mut rig = rig(&equals(2));
    rig.open();
    rig.tell(ServerMessage::Rejected(Refusal::new(Code::BadToken)));
    assert_eq!(ended(&mut rig), Some(Ended::Rejected(Refusal::new(Code::BadToken))));
}

#[test]
fn node_gives_up_after_the_configured_time() {
    let backoff = BackoffConfig { give_up_after: Some(60 * S), ..BackoffConfig::default() };
    let mut rig = rig_with(1, &equals(2), backoff);
    let start = rig.now;
    let never_answered = loop {
        failing_round(&mut rig);
        rig.advance(10 * MS);
        let next = rig.agent.poll_timeout();
        if let Some(ended) = ended(&mut rig) {
            break ended;
        }
        rig.advance(next.unwrap() - rig.now);
        if let Some(Output::Ended(ended)) = rig.log.last() {
            break ended.clone();
        }
    };
    assert_eq!((never_answered, rig.now - start >= 60 * S), (Ended::NoServer, true));
    assert!(rig.now - start < 61 * S);

    // A member has all the time again from when it lost its server.
    let mut rig = rig_with(1, &equals(1), backoff);
    rig.advance(10 * S);
    rig.take();
    rig.input(Input::ControlClosed);
    rig.advance(S);
    rig.join();
    for _ in 0..20 {
        rig.advance(IDLE / 4);
        rig.tell(ServerMessage::Ping { seq: 1 });
    }
    rig.take();
    rig.input(Input::ControlClosed);
    rig.advance(59 * S);
    assert_eq!(ended(&mut rig), None);
    rig.advance(S);
    assert_eq!(ended(&mut rig), Some(Ended::NoServer));
    assert!(rig.agent.poll_timeout().is_none());
}

/// Takes the node as a visitor, by the certificate that it shows.
fn visit(rig: &mut Rig) {
    let (home, server) = (rig.cluster_key.clone(), SigningKey::from_bytes(&[55; 32]));
    let (cluster_key, server_key) = (PublicKey::from(&home), PublicKey::from(&server));
    let nonce = Nonce::from_bytes([5; 32]);
    let hello = rig.open();
    assert_eq!(hello.resume, None, "a session is its own server's");
    let challenge = Challenge::new(nonce, cluster_key, Some(server_key));
    let transcript = Transcript::new(&hello, &challenge);
    rig.tell(ServerMessage::Challenge(challenge));
    let certificate = hello.certificate.as_deref().expect("a certificate").clone();
    let signature = transcript.sign(Domain::Welcome, &server);
    let mut template = Rig::new(1);
    template.open();
    template.challenge();
    let welcome = Welcome { signature, certificate, ..template.welcome() };
    rig.take();
    rig.tell(ServerMessage::Welcome(Box::new(welcome)));
    assert!(rig.log.iter().any(|output| matches!(output, Output::Event(Event::Joined { again: true, .. }))));
    rig.take();
}

/// A member of its home that has lost it and is a visitor elsewhere now; gives the home.
fn away_from_home() -> (Rig, usize) {
    let mut rig = rig(&equals(2));
    let home = gone_to(&mut rig).0[0];
    let token = ResumeToken::from_bytes([7; 32]);
    rig.join_with(|welcome| welcome.session_token = Some(token));
    rig.take();
    rig.input(Input::ControlClosed);
    until_it_goes(&mut rig);
    assert_eq!(gone_to(&mut rig).0, [home]);
    rig.input(Input::ControlClosed);
    assert_eq!(gone_to(&mut rig).0, [1 - home]);
    visit(&mut rig);
    (rig, home)
}

/// Lets time pass, with a server that lives, until the node tries another one.
fn until_it_tries(rig: &mut Rig) -> usize {
    for _ in 0..600 {
        rig.advance(S);
        let (opened, tried) = gone_to(rig);
        assert!(opened.is_empty());
        if let [server] = tried[..] {
            return server;
        }
        rig.tell(ServerMessage::Ping { seq: 1 });
    }
    panic!("it never tries another server");
}

#[test]
fn a_visitor_goes_home_when_its_home_is_there() {
    let (mut rig, home) = away_from_home();
    for _ in 0..5 {
        assert_eq!(until_it_tries(&mut rig), home);
        rig.input(Input::ServerTried { server: home, trial: Trial::Failed });
    }
    assert_eq!(until_it_tries(&mut rig), home);
    rig.input(Input::ServerTried { server: home, trial: Trial::Opened });
    assert_eq!(gone_to(&mut rig).0, [home]);
    let hello = rig.open();
    assert_eq!(hello.resume, Some(ResumeToken::from_bytes([7; 32])), "its home knows it");
    rig.challenge().expect("a proof");
    let welcome = rig.welcome();
    rig.tell(ServerMessage::Welcome(Box::new(welcome)));
    rig.take();
    // At home the node tries no other server.
    for _ in 0..60 {
        rig.advance(IDLE / 4);
        rig.tell(ServerMessage::Ping { seq: 1 });
        assert!(gone_to(&mut rig).1.is_empty());
    }
}

#[test]
fn visitor_returns_if_its_home_opens_but_does_not_admit_it() {
    let (mut rig, home) = away_from_home();
    assert_eq!(until_it_tries(&mut rig), home);
    rig.input(Input::ServerTried { server: home, trial: Trial::Opened });
    rig.take();
    rig.open();
    rig.tell(ServerMessage::Rejected(Refusal::new(Code::ServerFull).retry_after_ms(30_000)));
    assert_eq!(gone_to(&mut rig).0, [1 - home], "back at once");
    visit(&mut rig);
    let back = rig.now;
    assert_eq!(until_it_tries(&mut rig), home);
    assert!(rig.now - back >= 29 * S, "it was told when");
}

#[test]
fn unrequested_trial_result_moves_no_member() {
    let mut rig = rig(&equals(2));
    let home = gone_to(&mut rig).0[0];
    rig.join();
    // No visitor, no such server, no such trial.
    for server in [home, 1 - home, 7] {
        rig.input(Input::ServerTried { server, trial: Trial::Opened });
    }
    assert!(rig.take().is_empty());
    let (mut visitor, home) = away_from_home();
    for server in [1 - home, 7] {
        visitor.input(Input::ServerTried { server, trial: Trial::Opened });
    }
    assert!(visitor.take().is_empty());
    let said = |output: &Output| matches!(output, Output::SendControl(ClientMessage::Hello(_)));
    assert!(!visitor.log.iter().any(said));
}

/// If a server takes long to open, the others of the round are tried too; the node goes to the first that answers, and the
/// slow one comes after it.
#[test]
fn first_server_to_answer_is_chosen() {
    let mut rig = rig(&equals(3));
    let (first, _) = gone_to(&mut rig);
    rig.advance(4 * S);
    let (opened, mut tried) = gone_to(&mut rig);
    tried.sort_unstable();
    let others: Vec<usize> = (0..3).filter(|at| *at != first[0]).collect();
    assert_eq!((opened, &tried), (vec![], &others), "each once");
    rig.advance(2 * S);
    assert_eq!(gone_to(&mut rig), (vec![], vec![]));
    rig.input(Input::ServerTried { server: others[0], trial: Trial::Failed });
    assert_eq!(gone_to(&mut rig), (vec![], vec![]));
    rig.input(Input::ServerTried { server: others[1], trial: Trial::Opened });
    assert_eq!(gone_to(&mut rig).0, [others[1]]);
    // One that answers while the chosen one is asked changes nothing.
    rig.open();
    rig.input(Input::ServerTried { server: others[0], trial: Trial::Opened });
    assert!(gone_to(&mut rig).0.is_empty());
    // That server does not take the node after all.
    let left = [others[0], first[0]];
    for expect in left {
        rig.input(Input::ControlClosed);
        assert_eq!(gone_to(&mut rig).0, [expect]);
    }
}

#[test]
fn new_server_is_tried_while_the_node_has_none() {
    let mut rig = rig(&equals(1));
    let mut known = 1;
    let mut server = || {
        known += 1;
        Input::Server { server: known - 1, rank: Some(ServerRank::default()) }
    };
    rig.take();
    rig.input(server());
    assert_eq!(gone_to(&mut rig).1, [1], "while the first is asked");
    rig.input(Input::ControlClosed);
    assert_eq!(gone_to(&mut rig).0, [1], "the last of the round");
    rig.input(Input::ControlClosed);
    rig.take();
    rig.input(server());
    assert_eq!(gone_to(&mut rig).1, [2], "while it waits");
    rig.input(Input::ServerTried { server: 2, trial: Trial::Opened });
    assert_eq!(gone_to(&mut rig).0, [2]);
    rig.join();
    rig.input(server());
    rig.input(Input::ServerTried { server: 3, trial: Trial::Opened });
    assert_eq!(gone_to(&mut rig), (vec![], vec![]), "a member stays, and remembers it");
    rig.input(Input::ControlClosed);
    rig.take();
    until_it_goes(&mut rig);
    let mut order = failing_round(&mut rig);
    assert_eq!(order.remove(0), 2);
    order.sort_unstable();
    assert_eq!(order, [0, 1, 3]);
    // Numbers that nobody has, and more servers than anybody needs.
    rig.input(Input::ServerTried { server: 99, trial: Trial::Opened });
    assert!(gone_to(&mut rig).0.is_empty());
    for _ in 0..1_000 {
        rig.input(server());
    }
    assert_eq!(gone_to(&mut rig).1.len(), 60);
}

/// A withdrawn server keeps the members it has, and is tried no more. Its number is free for another server, which does not get the
/// first one's resume token.
#[test]
fn a_withdrawn_server_is_not_tried_again() {
    let mut rig = rig(&equals(3));
    let gone = gone_to(&mut rig).0[0];
    rig.join();
    rig.input(Input::Server { server: gone, rank: None });
    assert_eq!(gone_to(&mut rig), (vec![], vec![]), "a member stays");
    rig.input(Input::ControlClosed);
    rig.take();
    until_it_goes(&mut rig);
    for _ in 0..3 {
        let mut round = failing_round(&mut rig);
        round.sort_unstable();
        let others: Vec<usize> = (0..3).filter(|server| *server != gone).collect();
        assert_eq!(round, others);
        until_it_goes(&mut rig);
    }
    rig.input(Input::Server { server: gone, rank: Some(ServerRank::default()) });
    assert_eq!(gone_to(&mut rig).1, [gone], "another server by this number");

    for server in 0..3 {
        rig.input(Input::Server { server, rank: None });
    }
    rig.input(Input::ControlClosed);
    rig.take();
    rig.advance(60 * S);
    let attempts = gone_to(&mut rig).0.len();
    assert!(attempts <= 10, "{attempts} attempts in a minute without any server: it does not spin");
}

#[test]
fn node_leaves_draining_server_if_another_is_known() {
    let draining = || ServerMessage::Draining { in_ms: 10_000 };
    let mut alone = rig(&equals(1));
    alone.join();
    alone.tell(draining());
    assert!(gone_to(&mut alone).0.is_empty(), "it stays where it is");

    for n in 1..20 {
        let mut rig = rig_with(n, &equals(3), BackoffConfig::default());
        let first = gone_to(&mut rig).0[0];
        rig.join();
        rig.tell(draining());
        let next = gone_to(&mut rig).0;
        assert!(next.len() == 1 && next[0] != first, "at once, and to another one");
        // Not back to the one that drains, until that may be there again.
        let round = failing_round(&mut rig);
        assert!(round.len() == 1 && round[0] != next[0] && round[0] != first, "{round:?}");
    }
}

/// A server that is gone fails at once, again and again.
#[test]
fn the_backoff_of_a_dead_server_does_not_outlast_the_time_that_another_has_assigned() {
    for n in 1..20 {
        let mut rig = rig_with(n, &equals(2), BackoffConfig::default());
        let full = gone_to(&mut rig).0[0];
        rig.open();
        rig.tell(ServerMessage::Rejected(Refusal::new(Code::ServerFull).retry_after_ms(8_000)));
        while !failing_round(&mut rig).contains(&full) {
            until_it_goes(&mut rig);
        }
        assert!((8 * S..8 * S + 300 * MS).contains(&(rig.now - rig.start)), "{:?}", rig.now - rig.start);
    }
}

fn resumption(leaderless: bool) -> (PresenceId, ServerMessage) {
    let (session, effective) = (PresenceId::from_bytes([7; 16]), EffectiveNetwork::Public);
    let resumption = Resumption {
        has_rules: false,
        session,
        effective,
        now_unix_ms: (UNIX_S + 5) * 1000,
        stun: None,
        revoked: Vec::new(),
        leaderless,
    };
    (session, ServerMessage::Resumed(Box::new(resumption)))
}

#[test]
fn a_resumed_node_answers_first_and_then_says_everything_again() {
    let mut rig = rig(&equals(2));
    rig.join();
    rig.input(Input::Connect { request: 4, peer: "bob".to_owned(), wait: true });
    rig.take();
    let (session, resumed) = resumption(false);
    rig.tell(resumed);
    assert!(rig.log.iter().any(|output| matches!(output, Output::Event(Event::Joined { again: true, .. }))));
    assert!(
        !rig.log.iter().any(|output| matches!(output, Output::CloseControl | Output::OpenControl { .. }))
    );
    let said = rig.messages();
    assert_eq!(said[0], ClientMessage::Resumed { session });
    assert!(said.iter().any(|message| matches!(message, ClientMessage::Candidates { .. })), "{said:?}");
    assert!(said.iter().any(|message| matches!(message, ClientMessage::Connect { .. })), "{said:?}");
    assert_eq!(rig.agent.server_unix_ms(rig.now), Some((UNIX_S + 5) * 1000));
}

#[test]
fn a_resumption_does_not_stand_for_the_servers_proof() {
    let mut rig = rig(&equals(1));
    rig.open();
    rig.tell(resumption(false).1);
    assert!(matches!(rig.events()[..], [Event::Disconnected { .. }]));
}

#[test]
fn a_node_waits_for_a_server_that_is_busy_for_a_moment() {
    let mut rig = rig(&equals(3));
    let busy = gone_to(&mut rig).0;
    rig.open();
    rig.tell(ServerMessage::Rejected(Refusal::new(Code::ServerFull).retry_after_ms(2_000)));
    until_it_goes(&mut rig);
    assert!((2 * S..2 * S + 300 * MS).contains(&(rig.now - rig.start)), "{:?}", rig.now - rig.start);
    let round = failing_round(&mut rig);
    assert_eq!((round[0], round.len()), (busy[0], 3));
}

#[test]
fn a_member_leaves_a_leaderless_server_only_for_one_with_a_leader() {
    for is_resumed in [false, true] {
        let mut rig = rig(&equals(2));
        let other = 1 - gone_to(&mut rig).0[0];
        rig.join_with(|welcome| welcome.leaderless = !is_resumed);
        if is_resumed {
            rig.tell(resumption(true).1);
        }
        for trial in [Trial::Failed, Trial::Leaderless, Trial::Opened] {
            assert_eq!(until_it_tries(&mut rig), other);
            rig.input(Input::ServerTried { server: other, trial });
        }
        assert_eq!(gone_to(&mut rig).0, [other]);
    }
}

#[test]
fn a_member_stays_when_its_server_has_a_leader_again() {
    let mut rig = rig(&equals(2));
    rig.join_with(|welcome| welcome.leaderless = true);
    rig.take();
    let server = until_it_tries(&mut rig);
    rig.tell(resumption(false).1);
    rig.input(Input::ServerTried { server, trial: Trial::Opened });
    rig.advance(IDLE / 2);
    assert_eq!(gone_to(&mut rig), (vec![], vec![]));
}
