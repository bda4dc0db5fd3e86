//! The record of rejected requests and dropped packets.

use meetpoint_turn::{
    Input, MAX_RECENT_REFUSALS, PeerRestriction, RefusalHistory, RefusalReason, RelayLimits, RelayPolicy,
};

use crate::turn::{TurnRig, turn};

fn history(turn: &TurnRig, rule: PeerRestriction) -> RefusalHistory {
    turn.rig.server.refusals(None).0.remove(&RefusalReason::Peer(rule)).unwrap_or_default()
}

#[test]
fn frequent_refusals_are_bounded_and_do_not_displace_others() {
    let mut turn = turn();
    let deny = vec!["30.0.0.0/8".parse().unwrap()];
    let policy = RelayPolicy { limits: RelayLimits::default(), allow: Vec::new(), deny, draining: None };
    turn.rig.server.handle(turn.rig.now, Input::Policy(Box::new(policy)));
    let alice = turn.client("alice", "20.0.0.1:40000");
    turn.allocate(&alice);

    for port in [7000, 7001] {
        assert_eq!(turn.permit(&alice, &format!("30.0.0.2:{port}")), Some(403));
    }
    for host in 1..=20 {
        assert_eq!(turn.permit(&alice, &format!("10.0.0.{host}:7000")), Some(403));
    }

    let private = history(&turn, PeerRestriction::Private);
    assert_eq!((private.count, private.recent.len()), (20, MAX_RECENT_REFUSALS));
    assert_eq!(private.recent[0].peer, "10.0.0.20:7000".parse().ok());

    let denied = history(&turn, PeerRestriction::Denied).recent;
    let denied: Vec<_> = denied.iter().map(|one| (one.user.as_str(), one.peer, one.count)).collect();
    assert_eq!(denied, [("alice", "30.0.0.2:7001".parse().ok(), 2)]);
}

#[test]
fn names_keep_their_letters_but_no_control_characters() {
    for (user, listed, logged) in [
        ("José García", "José García", "José García"),
        ("李明", "李明", "李明"),
        ("a\u{202e}b\n\"c=d", "a?b?\"c=d", "a?b??c?d"),
    ] {
        let mut turn = turn();
        let client = turn.client(user, "20.0.0.1:40000");
        turn.allocate(&client);
        assert_eq!(turn.permit(&client, "10.0.0.1:7000"), Some(403));
        assert_eq!(history(&turn, PeerRestriction::Private).recent[0].user, listed);

        let login = meetpoint_turn::FailedLogin::new(meetpoint_turn::LoginFault::Password, user.as_bytes());
        assert_eq!(login.username, logged);
    }
}
