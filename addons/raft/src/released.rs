//! Compares messages and log entries with the bytes of the first release: `tests/compat/servers.txt`.
//!
//! Most of the bytes come from openraft's types. If this test fails after an update of openraft, servers of the two releases can't talk,
//! and the new one can't read the old log: then send and store types of our own, converted from openraft's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::raft::AppendEntriesRequest;
use openraft::testing::{blank_ent, log_id};
use openraft::type_config::alias::{EntryOf, VoteOf};
use openraft::{EntryPayload, Membership as Members};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::codec::{from_bytes, to_bytes};
use crate::rpc::{Appended, Request, Response};
use crate::types::{Address, Change, Types};
use crate::{Changeset, TableChanges, Value};

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/compat/servers.txt");

fn address(name: &str) -> Address {
    Address { name: name.to_owned(), raft: format!("{name}.example.org:8081"), is_edge: name == "c" }
}

fn members() -> Members<u64, Address> {
    let nodes: BTreeMap<u64, Address> = [(1, address("a")), (2, address("b")), (300, address("c"))].into();
    Members::new(vec![BTreeSet::from([1, 2])], nodes).expect("members")
}

fn entry(index: u64, payload: EntryPayload<Change, Members<u64, Address>>) -> EntryOf<Types> {
    EntryOf::<Types> { log_id: log_id::<Types>(3, 1, index), payload }
}

fn changeset() -> Changeset {
    let values = vec![
        Value::Null,
        Value::Integer(-1),
        Value::Real(0.5),
        Value::Text("ä".into()),
        Value::Blob(vec![0, 255].into()),
    ];
    let columns = ["a", "b", "c", "d", "e"].map(str::to_owned).to_vec();
    vec![TableChanges {
        table: "nodes".to_owned(),
        columns,
        rows: vec![values],
        gone: vec![vec![Value::Integer(7)]],
    }]
}

fn append() -> AppendEntriesRequest<Types> {
    let change = Change { proposal: u64::MAX, changeset: Arc::new(changeset()) };
    AppendEntriesRequest {
        vote: VoteOf::<Types>::new_committed(3, 1),
        prev_log_id: Some(log_id::<Types>(2, 300, 127)),
        entries: vec![
            blank_ent::<Types>(3, 1, 128),
            entry(129, EntryPayload::Normal(change)),
            entry(130, EntryPayload::Membership(members())),
        ],
        leader_commit: None,
    }
}

/// Serialised messages and entries, as lines of the form `name = hex`.
#[derive(Default)]
struct Bytes(Vec<String>);

impl Bytes {
    /// Adds a value, and checks that it survives a round trip.
    fn add<T: Serialize + DeserializeOwned>(&mut self, name: &str, value: &T) {
        let bytes = to_bytes(value).expect("bytes");
        let again: T = from_bytes(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(to_bytes(&again).expect("bytes"), bytes, "{name}");
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        self.0.push(format!("{name} = {hex}"));
    }

    fn are_recorded(&self) {
        let recorded = std::fs::read_to_string(RECORDED).expect("the recorded bytes");
        let differ = self.0.iter().filter(|line| !recorded.lines().any(|known| known == *line));
        let differ: Vec<&str> = differ.map(String::as_str).collect();
        assert!(differ.is_empty(), "these encodings differ from the first release:\n{}", differ.join("\n"));
    }
}

/// The samples cover votes, log ids, changes and memberships.
#[test]
fn messages_and_log_are_those_of_the_first_release() {
    let mut bytes = Bytes::default();
    bytes.add("append", &Request::Append(Box::new(append())));
    bytes.add("appended", &Response::Appended(Appended::Success));
    bytes.add("entry", &append().entries[1]);
    bytes.are_recorded();
}
