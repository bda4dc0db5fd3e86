//! Changes of the quorum rule, with partitions and restarts in the middle of them.

use std::time::Duration;

use meetpoint_cluster_machine::{Config, Event, Input, Quorum, QuorumRecord, QuorumRefusal};

use crate::cluster::Cluster;

const SECOND: Duration = Duration::from_secs(1);

fn rule(text: &str) -> Quorum {
    text.parse().expect("a rule")
}

fn names(indices: &[usize]) -> Vec<String> {
    indices.iter().map(|index| format!("member{index}")).collect()
}

fn propose(cluster: &Cluster, by: usize, to: &str) -> Result<QuorumRecord, QuorumRefusal> {
    cluster.machine(by).propose_quorum(rule(to), 0)
}

/// Begins a change, and returns what the registry has then.
fn begin(cluster: &mut Cluster, by: usize, to: &str) -> QuorumRecord {
    let record = propose(cluster, by, to).expect("the change begins");
    cluster.input(by, Input::QuorumRecord(record.clone()));
    record
}

/// Whether the member goes by this rule alone.
fn goes_by(cluster: &Cluster, index: usize, wanted: &str) -> bool {
    cluster.machine(index).quorum().is_some_and(|it| it.rule == rule(wanted) && it.previous.is_none())
}

/// Runs until all go by this rule alone, and returns how long that took.
fn completes(cluster: &mut Cluster, to: &str) -> Option<Duration> {
    let end = cluster.now + 90 * SECOND;
    cluster.run_until(end, |cluster| cluster.running().all(|index| goes_by(cluster, index, to)))
}

/// Starts a process that has to learn the rule, as the shell does.
fn start(cluster: &mut Cluster, again: Option<usize>, contacts: &[usize]) -> usize {
    let index = cluster.spawn(again);
    cluster.input(index, Input::AwaitQuorumRecord);
    contacts.iter().for_each(|known| cluster.contact(index, *known));
    index
}

#[test]
fn a_change_reaches_all_and_interrupts_nobody() {
    let mut cluster = Cluster::formed(31, 50);
    (0..50).for_each(|index| drop(cluster.events(index)));
    begin(&mut cluster, 7, "with member49");
    let took = completes(&mut cluster, "with member49");
    assert!(took.is_some_and(|took| took < 3 * SECOND), "{took:?}");
    let told = |previous| Event::QuorumRule { rule: rule("with member49"), previous };
    for index in 0..50 {
        assert_eq!(cluster.events(index), [told(Some(Quorum::Majority)), told(None)], "{index}");
    }
    cluster.part(|index| u8::from(index >= 45));
    cluster.run(30 * SECOND);
    assert!((0..50).all(|index| cluster.machine(index).has_quorum() == (index >= 45)));
}

/// The network fails at any moment of a change, between any members, and one of them restarts on the other side.
#[test]
fn no_partition_during_a_change_gives_two_sides_the_quorum() {
    const MEMBERS: usize = 7;
    let changes =
        [("majority", "with member0"), ("with member0", "majority"), ("with member0", "with member1")];
    let mut interrupted = 0;
    for seed in 0..90 {
        let (from, to) = changes[seed % changes.len()];
        let config = Config { quorum: rule(from), ..Config::default() };
        let mut cluster = Cluster::formed_with(seed as u64, MEMBERS, config);
        let (by, cut_ms, mut far) = (cluster.draw(7), cluster.draw(30).pow(2) / 2, cluster.draw(126) + 1);
        cluster.loss = 0.05;
        begin(&mut cluster, by, to);
        let is_mixed = |cluster: &Cluster| {
            [from, to].iter().all(|rule| (0..MEMBERS).any(|index| goes_by(cluster, index, rule)))
        };
        let end = cluster.now + Duration::from_millis(cut_ms as u64);
        assert_eq!(cluster.run_until(end, is_mixed), None, "seed {seed}");
        for round in 0..2 {
            let side = |index: usize| u8::from(far >> index & 1 == 1);
            cluster.part(side);
            // Under any rule a member may go on until it has noticed the partition.
            let goes_on = |cluster: &Cluster, index: usize| {
                let is_missed = |other| {
                    cluster
                        .machine(index)
                        .member(&cluster.id(other))
                        .is_some_and(|it| !it.standing.is_present())
                };
                cluster.machine(index).has_quorum()
                    && (0..MEMBERS).filter(|other| side(*other) != side(index)).all(is_missed)
            };
            let is_split = |cluster: &Cluster| {
                [0, 1]
                    .iter()
                    .all(|it| (0..MEMBERS).any(|index| side(index) == *it && goes_on(cluster, index)))
            };
            let end = cluster.now + 25 * SECOND;
            assert_eq!(cluster.run_until(end, |it| is_mixed(it) || is_split(it)), None, "seed {seed}");
            if round == 0 && far.count_ones() > 1 {
                let moved = far.trailing_zeros() as usize;
                start(&mut cluster, Some(moved), &[far.trailing_ones() as usize]);
                far ^= 1 << moved;
            }
        }
        interrupted += usize::from(!(0..MEMBERS).all(|index| goes_by(&cluster, index, to)));
        cluster.part(|_| 0);
        // The only member that knew of the change may have restarted.
        let is_known = (0..MEMBERS).any(|index| !goes_by(&cluster, index, from));
        assert!(!is_known || completes(&mut cluster, to).is_some(), "seed {seed}");
    }
    assert!((30..80).contains(&interrupted), "{interrupted} partitions came before the change was complete");
}

#[test]
fn an_interrupted_change_ends_when_the_missing_member_is_given_up() {
    let mut cluster = Cluster::formed(32, 5);
    cluster.kill(4);
    begin(&mut cluster, 0, "members 3");
    cluster.run(20 * SECOND);
    let waiting_for = names(&[4]);
    assert_eq!(
        propose(&cluster, 1, "always"),
        Err(QuorumRefusal::Changing { rule: rule("members 3"), waiting_for })
    );
    assert!(cluster.machine(1).has_quorum(), "four members meet both rules");
    // The change does not depend on the member that began it.
    cluster.input(0, Input::Leave);
    cluster.kill(0);
    cluster.input(1, Input::Gone(cluster.id(4)));
    assert!(completes(&mut cluster, "members 3").is_some_and(|took| took < 3 * SECOND));
}

#[test]
fn changes_that_can_not_end_or_would_stop_all_work_are_refused() {
    let mut cluster = Cluster::formed(33, 3);
    for text in ["members 4", "with member3"] {
        let refusal = QuorumRefusal::NotMet { rule: rule(text), members: names(&[0, 1, 2]) };
        assert_eq!(propose(&cluster, 0, text), Err(refusal));
    }
    begin(&mut cluster, 0, "with MEMBER2");
    assert!(completes(&mut cluster, "with MEMBER2").is_some());
    cluster.kill(2);
    cluster.run(30 * SECOND);
    assert_eq!(propose(&cluster, 0, "majority"), Err(QuorumRefusal::Absent(names(&[2]))));
    // A cluster without the quorum can get another rule.
    cluster.input(0, Input::Gone(cluster.id(2)));
    assert!(!cluster.machine(0).has_quorum());
    begin(&mut cluster, 0, "majority");
    assert!(completes(&mut cluster, "majority").is_some() && cluster.machine(1).has_quorum());
}

#[test]
fn a_newcomer_never_goes_by_its_own_configuration() {
    let mut cluster = Cluster::formed(34, 4);
    begin(&mut cluster, 0, "members 4");
    assert!(completes(&mut cluster, "members 4").is_some());
    [2, 3].into_iter().for_each(|index| cluster.kill(index));
    cluster.run(30 * SECOND);
    let newcomer = start(&mut cluster, None, &[0]);
    cluster.run(5 * SECOND);
    assert!(goes_by(&cluster, newcomer, "members 4"));
    assert!(!cluster.events(newcomer).contains(&Event::Quorum(true)), "three of five are a majority");
}

#[test]
fn newcomers_that_know_only_each_other_do_not_end_a_change() {
    let mut cluster = Cluster::formed(35, 3);
    let stored = propose(&cluster, 0, "with member2").expect("a record");
    let first = start(&mut cluster, None, &[0]);
    let second = start(&mut cluster, None, &[0, first]);
    cluster.part(|index| u8::from(index >= first));
    cluster.input(first, Input::QuorumRecord(stored));
    cluster.run(20 * SECOND);
    assert!(
        [first, second]
            .iter()
            .all(|index| cluster.machine(*index).quorum().is_some_and(|it| it.previous.is_some()))
    );
    cluster.part(|_| 0);
    assert!(completes(&mut cluster, "with member2").is_some());
}

#[test]
fn a_member_of_an_earlier_release_holds_up_a_change_until_it_is_upgraded() {
    let mut cluster = Cluster::formed(36, 4);
    let record = propose(&cluster, 0, "members 3").expect("a record");
    cluster.outdated = Some(3);
    cluster.run(20 * SECOND);
    assert_eq!(propose(&cluster, 0, "members 3"), Err(QuorumRefusal::Outdated(names(&[3]))));
    // In a large cluster the member that begins a change may not have heard from it.
    cluster.input(0, Input::QuorumRecord(record));
    cluster.run(20 * SECOND);
    assert_eq!(cluster.machine(1).quorum().map(|it| it.waiting_for), Some(names(&[3])));
    cluster.outdated = None;
    start(&mut cluster, Some(3), &[0]);
    assert!(completes(&mut cluster, "members 3").is_some());
}
