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

const INTRODUCTION: &str = "# The rules

Which nodes may join a cluster, and which class they get. Server, node and simulator decide by the tables in
`common/proto/src/rules`. This page is printed from them by `MEETPOINT_UPDATE=1 cargo test -p meetpoint-proto --test it rules`.
Read each table from the top: the first row that matches decides. The names of the rows are stable. Events contain them, and
`tests/e2e/lab/admission.rs` tests each row with the real binary. [troubleshooting.md](troubleshooting.md) explains the codes.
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
            Seeds::SomePublic => "at least one public and reachable",
            Seeds::SomeNotPublic => "at least one not public and reachable",
        };
        let outcome = match row.outcome {
            Ok(effective) => format!("effectively {effective}"),
            Err(code) => format!("refused: `{code}`"),
        };
        [format!("`{}`", row.name), row.kind.to_string(), seeds.to_owned(), outcome]
    });
    let about = "A seed that is down still counts. If a cluster is refused, `serve` exits with 2 and REST answers 422.";
    table(page, "A cluster's effective network", about, ["row", "type", "seeds", "outcome"], rows);
}

fn seed(page: &mut String) {
    let word = |word: &SeedWord| {
        let text = match word {
            SeedWord::Public => "declared PUBLIC",
            SeedWord::Private => "declared PRIVATE",
            SeedWord::Listed => "listed by the operator",
            SeedWord::None => "nothing",
        };
        text.to_owned()
    };
    let rows = SEED.iter().map(|row| {
        let outcome = match row.outcome {
            SeedOutcome::Mismatch(code) => format!("refused: `{code}`"),
            SeedOutcome::Counts { class, evidence } => format!("{class} ({evidence})"),
            SeedOutcome::Discover => "not public until it is proven".to_owned(),
        };
        [format!("`{}`", row.name), list(row.words, word), names(row.addresses), outcome]
    });
    let about = "What the user says of a seed counts unless its address contradicts. Special-purpose addresses count as private, here \
and below.";
    table(page, "A seed's class", about, ["row", "the user says", "its address", "outcome"], rows);
}

fn address(page: &mut String) {
    let named = |named: &Named| {
        let text = match named {
            Named::No => "nothing",
            Named::AsSeen => "what the server sees",
            Named::Other => "another address",
        };
        text.to_owned()
    };
    let rows = ADDRESS.iter().map(|row| {
        let outcome = match row.outcome {
            AddressOutcome::AsSeen => "the address that the server sees".to_owned(),
            AddressOutcome::BehindNat => "Private: a NAT is in front".to_owned(),
            AddressOutcome::Mismatch(code) => format!("rejected: `{code}`"),
        };
        let own = either(row.own).to_owned();
        [format!("`{}`", row.name), list(row.named, named), names(row.seen), own, outcome]
    });
    let about = "The server sees a node at its observed address, or, before there is one, at the source of its control channel. In an \
effectively PRIVATE cluster only that address counts.";
    let head =
        ["row", "`--node-addr` says", "the server sees", "the node itself has it", "the class comes from"];
    table(page, "A node's address", about, head, rows);
}

fn admission(page: &mut String) {
    let rows = ADMISSION.iter().map(|row| {
        let declared = list(row.declared, |word| word.map_or("nothing".to_owned(), |word| word.to_string()));
        let verdict = match row.verdict {
            Admission::Admit { class, evidence } => format!("admitted as {class} ({evidence}), without STUN"),
            Admission::Discover(found) if found.must_prove => {
                let seconds = PROBATION_MS / 1000;
                format!("STUN decides: {}, and rejected unless proven within {seconds} s", found.answered)
            }
            Admission::Discover(found) => format!("STUN decides: {} unless proven", found.answered),
            Admission::Reject(code) => format!("rejected: `{code}`"),
        };
        let effective = format!("{} ({})", row.effective, words(row.kinds));
        [format!("`{}`", row.name), effective, names(row.addresses), declared, verdict]
    });
    let about = format!(
        "The table is applied when a node joins, when the cluster's effective network changes, and when the node's observed \
address changes. A joining node is rejected at once. A member stays, and is rejected with the row's code if it still does \
not pass after {} s.",
        PROBATION_MS / 1000
    );
    let head = ["row", "effective (type)", "address", "declared", "verdict"];
    table(page, "Admission", &about, head, rows);
}

fn discovery(page: &mut String) {
    let rows = DISCOVERY.iter().map(|row| {
        let found = match row.outcome {
            StunOutcome::NoAnswer => "no answer",
            StunOutcome::Answered => "answered, no dial-back arrived",
            StunOutcome::Proven => "proven by a dial-back",
            StunOutcome::Unsolicited => "proven by a dial-back, and met unsolicited",
        };
        let becomes = match row.becomes {
            Becomes::Open => "PublicOpen (proven)".to_owned(),
            Becomes::Reachable => "PublicReachable (proven)".to_owned(),
            Becomes::Answered => "the class that the admission table names (observed)".to_owned(),
            Becomes::Relayed => "Unreachable (observed), `relayed: true`".to_owned(),
            Becomes::Rejected(code) => format!("rejected: `{code}`"),
        };
        let (must, relayed) = (either(row.must_prove).to_owned(), either(row.admit_relayed).to_owned());
        [format!("`{}`", row.name), found.to_owned(), must, relayed, becomes]
    });
    let about = format!(
        "A dial-back is the server's own proof that a node can be reached: a nonce from an address and port that the \
node has never sent to. **PublicOpen** rests on what two nodes say: the one, that a peer's check came from an \
address to which it had sent nothing for {} min, while it only answered; the other, that the two have met. The \
server sees neither, so two nodes that agree on a lie get the class too. It grants nothing beyond PublicReachable.",
        UNSOLICITED_MS / 60_000
    );
    let head = ["row", "found", "must be proven", "`--admit-relayed`", "class"];
    table(page, "Classes by STUN", &about, head, rows);
}

fn evidence(page: &mut String) {
    let rows = EVIDENCE.iter().map(|row| {
        let mapped = match row.mapped {
            Mapped::Own => "its own address and port",
            Mapped::Same => "another one, the same towards two destinations",
            Mapped::Different => "one that differs between destinations",
            Mapped::Nothing => "no answer",
        };
        let punchable = match row.punchable {
            Punchable::Anybody => "everybody",
            Punchable::EndpointIndependent => "peers whose mapping is endpoint-independent",
            Punchable::Nobody => "nobody",
        };
        let mapping = if row.mapping.is_empty() { "-".to_owned() } else { words(row.mapping) };
        [format!("`{}`", row.name), mapped.to_owned(), mapping, row.meaning.to_owned(), punchable.to_owned()]
    });
    let about = "What a node finds out itself (RFC 5780). It helps to choose a plan and to explain, and proves nothing. The simulator's \
`every_pair_of_middleboxes_has_no_faults` tests the last column.";
    let head = ["row", "the node is mapped to", "RFC 4787", "meaning", "hole punching connects it with"];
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
