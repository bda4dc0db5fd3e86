use meetpoint_proto::{Code, NodeId};

use super::*;
use crate::addons::notify::notifier::notification::{Content, Notification};

const MINUTE_S: i64 = 60;
const HOUR_S: i64 = 3600;
const DAY_S: i64 = 24 * HOUR_S;
const NOTHING: [&str; 0] = [];

/// A server that takes a survey of `world` every ten seconds.
struct Rig {
    watch: Watch,
    rules: NotifyRules,
    world: Survey,
    now: UnixMs,
    /// The marks as the registry has them.
    stored: BTreeMap<String, Mark>,
    told: Vec<Notification>,
}

impl Rig {
    /// Turns notifications on while these nodes are present.
    fn with(names: &[&str]) -> Self {
        let rules = NotifyRules {
            kinds: <NotifyKind as clap::ValueEnum>::value_variants().to_vec(),
            offline_after: Duration::from_secs(600),
            ignored: Vec::new(),
            disk_below_bytes: 500_000_000,
        };
        let (watch, now) = (Watch::new("server".to_owned(), Vec::new()), UnixMs(1_800_000_000_000));
        let mut rig =
            Self { watch, rules, world: Survey::default(), now, stored: BTreeMap::new(), told: Vec::new() };
        for name in names {
            rig.join(name);
        }
        rig.restart(1);
        rig.check(10, &NOTHING);
        rig
    }

    /// Lets time pass, and compares the titles of what is told meanwhile.
    #[track_caller]
    fn check(&mut self, seconds: i64, expect: &[&str]) {
        assert_eq!(self.pass(seconds), expect);
    }

    fn pass(&mut self, seconds: i64) -> Vec<String> {
        let before = self.told.len();
        for _ in 0..seconds / 10 {
            self.now.0 += 10_000;
            for report in self.watch.handle(self.now, &self.rules, self.world.clone()) {
                self.told.push(Notification::new(
                    String::new(),
                    self.now,
                    "server",
                    Content::of(self.now, &report),
                ));
            }
            for (subject, mark) in self.watch.marks.take_changes() {
                self.stored.remove(&subject);
                self.stored.extend(mark.map(|mark| (subject, mark)));
            }
        }
        self.told[before..].iter().map(|told| told.title.clone()).collect()
    }

    fn restart(&mut self, after_s: i64) {
        self.now.0 += after_s * 1000;
        self.watch = Watch::new("server".to_owned(), self.stored.clone().into_iter().collect());
        self.watch.enable(self.now);
    }

    fn join(&mut self, name: &str) -> &mut Node {
        self.world.nodes.push(Node {
            cluster: "default".parse().unwrap(),
            id: NodeId::from_bytes([self.world.nodes.len().try_into().unwrap(); 32]),
            name: name.parse().unwrap(),
            is_present: true,
            is_command: false,
            first_seen: self.now,
            last_seen: self.now,
            refused: None,
        });
        self.world.nodes.last_mut().unwrap()
    }

    fn set(&mut self, name: &str, is_present: bool) -> &mut Node {
        let node = self.world.nodes.iter_mut().find(|node| node.name.as_str() == name).unwrap();
        (node.is_present, node.last_seen) = (is_present, self.now);
        node
    }

    fn refuse(&mut self, name: &str) {
        let (cluster, id, name) =
            ("default".parse().unwrap(), NodeId::from_bytes([0; 32]), name.parse().unwrap());
        self.world.refusals.push(Refusal {
            cluster,
            id,
            name,
            code: Code::BadToken,
            source: [20, 0, 0, 7].into(),
        });
    }
}

#[test]
fn absence_and_return_are_told_once_across_restarts() {
    let mut rig = Rig::with(&["home"]);
    rig.set("home", false).refused = Some(Code::BadToken);
    rig.check(10 * MINUTE_S, &NOTHING);
    rig.check(10, &["home is offline"]);
    let reason = format!("It was rejected: {}", Code::BadToken.hint());
    assert!(rig.told[0].text.contains(&reason), "{}", rig.told[0].text);
    rig.restart(5);
    rig.check(HOUR_S, &NOTHING);
    // A return that does not last is none.
    rig.set("home", true);
    rig.check(30, &NOTHING);
    rig.set("home", false);
    rig.check(HOUR_S, &NOTHING);
    rig.restart(5);
    rig.set("home", true);
    rig.check(2 * MINUTE_S, &["home is back online"]);
    rig.restart(5);
    rig.check(HOUR_S, &NOTHING);
}

#[test]
fn short_absences_do_not_add_up() {
    let mut rig = Rig::with(&["home"]);
    for _ in 0..5 {
        // The node comes and goes between two surveys.
        rig.set("home", false);
        rig.check(9 * MINUTE_S, &NOTHING);
    }
    rig.set("home", true);
    rig.check(HOUR_S, &NOTHING);
}

#[test]
fn nodes_get_their_time_after_the_server_was_away() {
    let outages: [fn(&mut Rig); 3] =
        [|rig| rig.restart(DAY_S), |rig| rig.now.0 += DAY_S * 1000, |rig| rig.now.0 -= DAY_S * 1000];
    for outage in outages {
        let mut rig = Rig::with(&["home", "nas"]);
        rig.set("home", false);
        rig.set("nas", false);
        rig.check(MINUTE_S, &NOTHING);
        outage(&mut rig);
        rig.check(9 * MINUTE_S, &NOTHING);
        rig.set("home", true);
        rig.check(2 * MINUTE_S, &["nas is offline"]);
    }
}

#[test]
fn short_offline_time_outlasts_the_backoff_of_nodes_after_a_restart() {
    let mut rig = Rig::with(&["home"]);
    rig.rules.offline_after = Duration::from_secs(10);
    rig.set("home", false);
    rig.restart(HOUR_S);
    rig.check(MINUTE_S, &NOTHING);
    rig.check(10, &["home is offline"]);
}

#[test]
fn only_nodes_that_are_expected_are_missed() {
    let mut rig = Rig::with(&["Laptop-1", "removed"]);
    let old = rig.join("long-gone");
    (old.is_present, old.first_seen) = (false, UnixMs(0));
    rig.join("sender").is_command = true;
    rig.check(HOUR_S, &["sender joined"]);
    rig.rules.ignored = vec!["laptop-*".parse().unwrap()];
    rig.set("sender", false);
    rig.set("Laptop-1", false);
    rig.world.nodes.remove(1);
    rig.check(HOUR_S, &NOTHING);
    assert_eq!(rig.stored.keys().filter(|subject| subject.starts_with(NODE)).count(), 2);
}

#[test]
fn many_nodes_share_a_notification_of_bounded_size() {
    let mut rig = Rig::with(&[]);
    rig.join("first");
    rig.check(10, &["first joined"]);
    for number in 0..200 {
        rig.join(&format!("{number:063}"));
    }
    rig.check(50, &NOTHING);
    rig.check(10, &["200 nodes joined"]);
    let many = &rig.told[1];
    assert!(
        many.text.len() < 2000 && many.text.contains("And 191 more.") && many.json().len() < 20_000,
        "{many:?}"
    );
}

#[test]
fn kinds_that_are_not_chosen_are_left_out() {
    let mut rig = Rig::with(&[]);
    rig.rules.kinds = vec![NotifyKind::Offline];
    rig.join("home").is_present = false;
    rig.check(HOUR_S, &["home is offline"]);
}

#[test]
fn refusal_is_told_once_and_a_flood_once_a_day() {
    let mut rig = Rig::with(&[]);
    rig.refuse("forgotten");
    rig.refuse("Forgotten");
    rig.check(10, &["forgotten was rejected"]);
    rig.restart(30 * DAY_S);
    rig.check(HOUR_S, &NOTHING);
    let mut per_day = [0; 3];
    for half_hour in 0..3 * 48 {
        rig.world.refusals.clear();
        rig.refuse(&format!("guess-{half_hour}"));
        per_day[half_hour / 48] += rig.pass(10).len();
        rig.restart(30 * MINUTE_S);
    }
    assert_eq!(per_day, [5, 1, 1]);
    rig.world.refusals.clear();
    rig.restart(8 * DAY_S);
    rig.check(10, &NOTHING);
    assert!(!rig.stored.keys().any(|subject| subject.starts_with(REFUSAL)));
}

#[test]
fn certificate_is_told_three_times() {
    let mut rig = Rig::with(&[]);
    let not_after = Some(rig.now.plus(DAY * 20 + HOUR));
    rig.world.certificates =
        vec![OverdueCertificate { name: "a.example".to_owned(), not_after, reason: None }];
    let mut titles = Vec::new();
    for _ in 0..25 {
        titles.extend(rig.pass(10));
        rig.restart(DAY_S);
    }
    let ends = ["expires in 20 days 0 h", "expires in 2 days 0 h", "has expired"];
    assert_eq!(titles, ends.map(|end| format!("The certificate for a.example {end}")));
}

#[test]
fn disk_that_hovers_at_the_limit_is_told_once() {
    const LOW: [&str; 1] = ["The server is low on disk space"];
    let mut rig = Rig::with(&[]);
    let steps = [
        (499, 10, &LOW[..]),
        (501, HOUR_S, &[]),
        (499, 10, &[]),
        (49, 10, &LOW),
        (900, DAY_S, &[]),
        (499, 10, &LOW),
    ];
    for (free_mb, seconds, expect) in steps {
        rig.world.free_bytes = Some(free_mb * 1_000_000);
        rig.check(seconds, expect);
    }
}

#[test]
fn each_trouble_of_a_server_is_told_once() {
    let mut rig = Rig::with(&[]);
    rig.world.troubles.push(("a".to_owned(), Trouble::DiskHung));
    rig.check(HOUR_S, &["The disk on server a is not responding"]);
    for folder in ["diverged/1-logs", "diverged/2-logs"] {
        let copy = Trouble::Diverged { folder: folder.to_owned(), loss: "3 entries were lost".to_owned() };
        rig.world.troubles.push(("a".to_owned(), copy));
        rig.restart(1);
        rig.check(HOUR_S, &["Server a has detected lost changes"]);
        let text = &rig.told.last().unwrap().text;
        assert!(text.contains(folder) && text.contains("3 entries were lost"), "{text}");
    }
}
