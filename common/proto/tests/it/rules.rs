//! `docs/reference/rules.md` is printed from the tables, and says what they say.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::fmt::{Debug, Display, Write};
use std::path::Path;

use meetpoint_proto::rules::{
    ADDRESS, ADMISSION, AddressOutcome, Admission, Becomes, CLUSTER, DISCOVERY, EVIDENCE, Mapped, Named,
    PROBATION_MS, Punchable, SEED, SeedOutcome, SeedWord, Seeds, StunOutcome, UNSOLICITED_MS,
};

/// Refreshes the document instead of comparing it.
const UPDATE: &str = "MEETPOINT_UPDATE";

const INTRODUCTION: &str = "# Admission rules

The tables on this page determine which nodes may join a cluster and which class each node is
assigned. Read each table from top to bottom: the first matching row applies. Row names are stable
and appear in events. [Error codes](error-codes.md) explains the codes in the tables.

The server, the nodes and the simulator all use the same tables, which are defined in
`common/proto/src/rules`, and `tests/e2e/lab/admission.rs` tests every row against the real binary.
This page is generated from the tables. To regenerate it, run
`MEETPOINT_UPDATE=1 cargo test -p meetpoint-proto --test it rules`.
";

fn list<T>(values: &[T], text: impl Fn(&T) -> String) -> String {
    match values {
        [] => "any".to_owned(),
        values => values.iter().map(text).collect::<Vec<_>>().join(", "),
    }
}

fn words<T: Display>(values: &[T]) -> String {
    list(values, ToString::to_string)
}

fn names<T: Debug>(values: &[T]) -> String {
    list(values, |value| format!("{value:?}"))
}

fn either(value: Option<bool>) -> &'static str {
    match value {
        None => "either",
        Some(true) => "yes",
        Some(false) => "no",
    }
}

fn table<const N: usize>(
    page: &mut String,
    title: &str,
    about: &str,
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let _ = write!(page, "\n## {title}\n\n{about}\n\n");
    page.push_str(&line(&head.map(str::to_owned)));
    page.push_str(&line(&head.map(|_| "---".to_owned())));
    rows.for_each(|row| page.push_str(&line(&row)));
}

fn cluster(page: &mut String) {
    let rows = CLUSTER.iter().map(|row| {
        let seeds = match row.seeds {
            Seeds::Any => "any",
            Seeds::None => "none",
            Seeds::SomePublic => "at least one is publicly reachable",
            Seeds::SomeNotPublic => "at least one is not publicly reachable",
        };
        let outcome = match row.outcome {
            Ok(effective) => format!("effectively {effective}"),
            Err(code) => format!("rejected: `{code}`"),
        };
        [format!("`{}`", row.name), row.kind.to_string(), seeds.to_owned(), outcome]
    });
    let about = "\
Seeds count even while they are offline. If a cluster's configuration is rejected, `meetpoint serve`
exits with code 2 and the REST API returns 422.";
    table(page, "Effective network of a cluster", about, ["Row", "Cluster type", "Seeds", "Outcome"], rows);
}

fn seed(page: &mut String) {
    let word = |word: &SeedWord| {
        let text = match word {
            SeedWord::Public => "declared PUBLIC",
            SeedWord::Private => "declared PRIVATE",
            SeedWord::Listed => "listed by the operator",
            SeedWord::None => "none",
        };
        text.to_owned()
    };
    let rows = SEED.iter().map(|row| {
        let outcome = match row.outcome {
            SeedOutcome::Mismatch(code) => format!("rejected: `{code}`"),
            SeedOutcome::Counts { class, evidence } => format!("{class} ({evidence})"),
            SeedOutcome::Discover => "not public until reachability is proven".to_owned(),
        };
        [format!("`{}`", row.name), list(row.words, word), names(row.addresses), outcome]
    });
    let about = "\
The declared network type of a seed is trusted unless the seed's address contradicts it. In this and
the following tables, special-purpose addresses are treated as private.";
    table(page, "Seed classes", about, ["Row", "Declaration", "Seed address", "Outcome"], rows);
}

fn address(page: &mut String) {
    let named = |named: &Named| {
        let text = match named {
            Named::No => "not set",
            Named::AsSeen => "matches the observed address",
            Named::Other => "differs from the observed address",
        };
        text.to_owned()
    };
    let rows = ADDRESS.iter().map(|row| {
        let outcome = match row.outcome {
            AddressOutcome::AsSeen => "classified by the observed address".to_owned(),
            AddressOutcome::BehindNat => "Private (behind a NAT)".to_owned(),
            AddressOutcome::Mismatch(code) => format!("rejected: `{code}`"),
        };
        let own = either(row.own).to_owned();
        [format!("`{}`", row.name), list(row.named, named), names(row.seen), own, outcome]
    });
    let about = "\
The server classifies a node by its observed address. Until it has observed one, it uses the source
address of the node's control channel. In an effectively PRIVATE cluster, only that address is
considered.";
    let head = ["Row", "`--node-addr`", "Observed address", "Address is local to the node", "Outcome"];
    table(page, "Node addresses", about, head, rows);
}

fn admission(page: &mut String) {
    let rows = ADMISSION.iter().map(|row| {
        let declared = list(row.declared, |word| word.map_or("none".to_owned(), |word| word.to_string()));
        let verdict = match row.verdict {
            Admission::Admit { class, evidence } => format!("admitted as {class} ({evidence}), without STUN"),
            Admission::Discover(found) if found.must_prove => {
                let seconds = PROBATION_MS / 1000;
                format!(
                    "classified by STUN: {}; rejected if dial-backs keep failing for {seconds} s",
                    found.answered
                )
            }
            Admission::Discover(found) => {
                format!("classified by STUN: {} unless reachability is proven", found.answered)
            }
            Admission::Reject(code) => format!("rejected: `{code}`"),
        };
        let effective = format!("{} ({})", row.effective, words(row.kinds));
        [format!("`{}`", row.name), effective, names(row.addresses), declared, verdict]
    });
    let about = format!(
        "\
The server applies this table when a node joins, when the cluster's effective network changes, and
when a node's observed address changes. A joining node that fails the check is rejected immediately.
An existing member stays connected, and is rejected with the row's code if it still fails after
{} seconds.",
        PROBATION_MS / 1000
    );
    let head = ["Row", "Effective network (cluster type)", "Node address", "Declared type", "Outcome"];
    table(page, "Admission", &about, head, rows);
}

fn discovery(page: &mut String) {
    let rows = DISCOVERY.iter().map(|row| {
        let found = match row.outcome {
            StunOutcome::NoAnswer => "no response",
            StunOutcome::Answered => "response received, but no dial-back",
            StunOutcome::Untested => "response received, and a required dial-back is not possible",
            StunOutcome::Proven => "dial-back received",
            StunOutcome::Unsolicited => "dial-back and unsolicited peer traffic received",
        };
        let becomes = match row.becomes {
            Becomes::Open => "PublicOpen (proven)".to_owned(),
            Becomes::Reachable => "PublicReachable (proven)".to_owned(),
            Becomes::Answered => "the class from the admission table (observed)".to_owned(),
            Becomes::Relayed => "Unreachable (observed), `relayed: true`".to_owned(),
            Becomes::Rejected(code) => format!("rejected: `{code}`"),
        };
        let (must, relayed) = (either(row.must_prove).to_owned(), either(row.admit_relayed).to_owned());
        [format!("`{}`", row.name), found.to_owned(), must, relayed, becomes]
    });
    let about = format!(
        "\
The server verifies that a node is reachable with a *dial-back*: it sends a nonce from an address
and port that the node has never contacted.

The class **PublicOpen** is based on reports from two nodes. One reports that it only responded to a
peer's connectivity check, and that the check came from an address it had not contacted for {}
minutes. The other confirms that the two connected. The server cannot verify either report, so two
colluding nodes can obtain this class. However, it grants nothing beyond PublicReachable.",
        UNSOLICITED_MS / 60_000
    );
    let head = ["Row", "STUN result", "Proof required", "`--admit-relayed`", "Class"];
    table(page, "Classes by STUN", &about, head, rows);
}

fn evidence(page: &mut String) {
    let rows = EVIDENCE.iter().map(|row| {
        let mapped = match row.mapped {
            Mapped::Own => "the node's own address and port",
            Mapped::Same => "translated, and the same for two destinations",
            Mapped::Different => "different for each destination",
            Mapped::Nothing => "no response",
        };
        let punchable = match row.punchable {
            Punchable::Anybody => "any peer",
            Punchable::EndpointIndependent => "peers with endpoint-independent mapping",
            Punchable::Nobody => "no peers",
        };
        let mapping = if row.mapping.is_empty() { "-".to_owned() } else { words(row.mapping) };
        [format!("`{}`", row.name), mapped.to_owned(), mapping, row.meaning.to_owned(), punchable.to_owned()]
    });
    let about = "\
Each node discovers its own NAT mapping (RFC 5780). The result is used to choose a hole punching
strategy and to explain connectivity, but never as proof of reachability. The simulator test
`every_pair_of_middleboxes_has_no_faults` verifies the last column.";
    let head = ["Row", "Mapped address", "RFC 4787 mapping", "Meaning", "Hole punching works with"];
    table(page, "NAT mappings", about, head, rows);
}

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for part in [cluster, seed, address, admission, discovery, evidence] {
        part(&mut page);
    }
    page
}

#[test]
fn rules_page_matches_the_tables() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/rules.md");
    if std::env::var_os(UPDATE).is_some() {
        std::fs::write(&path, page()).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(committed == page(), "docs/reference/rules.md is out of date: run this test with {UPDATE}=1");
}

#[test]
fn names_are_unique() {
    let all = CLUSTER.iter().map(|row| row.name).chain(SEED.iter().map(|row| row.name));
    let all = all.chain(ADDRESS.iter().map(|row| row.name)).chain(ADMISSION.iter().map(|row| row.name));
    let all = all.chain(DISCOVERY.iter().map(|row| row.name)).chain(EVIDENCE.iter().map(|row| row.name));
    let mut seen = BTreeSet::new();
    for name in all {
        assert!(seen.insert(name), "{name} twice");
    }
}
