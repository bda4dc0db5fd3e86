//! Implements the `pending`, `approve`, `deny`, `replace`, `delete`, `set` and `rename` subcommands
//! of `meetpoint nodes`.

mod removal;

use meetpoint_io::date;
use meetpoint_io::http::Method;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use super::answer::parse;
use super::client::{Access, Client};
use super::node::{Node, named};
use super::{PAGE_SIZE, cluster_path, or_dash, show, show_answer};
use crate::args::{AttributeArgs, ClusterArgs, MachineCommand};
use crate::exit::Failure;
use crate::output::table::Table;

/// The characters of its id that a waiting machine prints.
const SHORT_ID_LEN: usize = 8;

/// A machine that waits for approval.
#[derive(Deserialize)]
#[cfg_attr(test, derive(Default))]
pub(super) struct PendingMachine {
    id: String,
    name: String,
    source: String,
    join_token: String,
    token_label: String,
    since_unix_ms: i64,
}

pub(super) async fn run(command: MachineCommand) -> Result<(), Failure> {
    match command {
        MachineCommand::Pending { at } => {
            let list =
                Client::new(&at.server, Access::Read)?.list(&cluster_path(&at, "pending"), PAGE_SIZE).await?;
            show_answer(&at.server, &list, pending_table)
        }
        MachineCommand::Approve { at, machine } => decide(&at, &machine, "approve", "approved").await,
        MachineCommand::Deny { at, machine } => decide(&at, &machine, "deny", "denied").await,
        MachineCommand::Replace { at, node } => removal::replace(&at, &node).await,
        MachineCommand::Remove { at, node } => removal::delete(&at, &node).await,
        MachineCommand::Set { at, node, attributes, clear } => set(&at, &node, &attributes, clear).await,
        MachineCommand::Rename { at, node, name } => rename(&at, &node, &name).await,
    }
}

/// A line about a waiting machine, for the list of nodes.
pub(super) fn pending_sentence(machine: &PendingMachine) -> String {
    format!(
        "{} is waiting for approval; to approve it, run `meetpoint nodes approve {}`",
        described(machine),
        short_id(machine)
    )
}

async fn decide(at: &ClusterArgs, word: &str, action: &str, done: &str) -> Result<(), Failure> {
    let client = Client::new(&at.server, Access::Change)?;
    let pending = cluster_path(at, "pending");
    let list: Vec<PendingMachine> = parse(&client.list(&pending, PAGE_SIZE).await?)?;
    let machine = waiting(&list, word)?;
    let id = &machine.id;
    client.call(Method::POST, &format!("{pending}/{}/{action}", segment(id)), None).await?;
    let answer = json!({ "id": id, "name": machine.name, "status": done });
    show(&at.server, &answer, || format!("{done} {}", described(machine)))
}

/// The one waiting machine that has this name, or an id that begins so. Machines choose their names, so none of several is preferred.
fn waiting<'a>(list: &'a [PendingMachine], word: &str) -> Result<&'a PendingMachine, Failure> {
    let word = word.trim();
    let is_meant = |machine: &&PendingMachine| {
        is_same_name(&machine.name, word)
            || (word.len() >= SHORT_ID_LEN && machine.id.starts_with(&word.to_ascii_lowercase()))
    };
    match list.iter().filter(is_meant).collect::<Vec<_>>()[..] {
        [machine] => Ok(machine),
        [] => Err(Failure::failed(format!(
            "no machine named {word} is waiting for approval; run `meetpoint nodes pending` to \
             list pending machines"
        ))),
        ref several => Err(Failure::usage(format!(
            "{} pending machines match {word}: {}; specify the ID displayed on the machine you \
             want to select",
            several.len(),
            several.iter().map(|machine| described(machine)).collect::<Vec<_>>().join(", ")
        ))),
    }
}

async fn set(at: &ClusterArgs, word: &str, attributes: &AttributeArgs, clear: bool) -> Result<(), Failure> {
    let client = Client::new(&at.server, Access::Change)?;
    let nodes = cluster_path(at, "nodes");
    let list: Vec<Node> = parse(&client.list(&nodes, PAGE_SIZE).await?)?;
    let node = named(&list, word)?;
    let kept = if clear { json!({}) } else { json!({ "owner": node.owner, "tags": node.tags }) };
    let path = format!("{nodes}/{}/attributes", segment(&node.id));
    let changed = client.put(&path, &attributes.add_to(kept)).await?;
    show_answer(&at.server, &changed, |node: Node| {
        format!("{}: owner {}, tags {}", node.name, or_dash(node.owner.as_ref()), or_dash(node.tags_text()))
    })
}

async fn rename(at: &ClusterArgs, word: &str, name: &str) -> Result<(), Failure> {
    let client = Client::new(&at.server, Access::Change)?;
    let nodes = cluster_path(at, "nodes");
    let list: Vec<Node> = parse(&client.list(&nodes, PAGE_SIZE).await?)?;
    let node = named(&list, word)?;
    let former = &node.name;
    let path = format!("{nodes}/{}", segment(&node.id));
    let renamed = client.call(Method::PATCH, &path, Some(&json!({ "name": name }))).await?;
    show(&at.server, &renamed, || {
        format!(
            "renamed {former} to {name}; update any `--allow` lists and SSH settings that refer \
             to {former}"
        )
    })
}

fn pending_table(machines: Vec<PendingMachine>) -> String {
    let mut table = Table::new(&["NAME", "ID", "ADDRESS", "TOKEN", "WAITING SINCE"]);
    for machine in machines {
        let id = short_id(&machine);
        let token = if machine.token_label.is_empty() { machine.join_token } else { machine.token_label };
        table.row([machine.name, id, machine.source, token, date::utc(machine.since_unix_ms)]);
    }
    table.to_string()
}

fn described(machine: &PendingMachine) -> String {
    format!("{} ({}) from {}", machine.name, short_id(machine), machine.source)
}

fn short_id(machine: &PendingMachine) -> String {
    machine.id.chars().take(SHORT_ID_LEN).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ambiguous_word_approves_nobody() {
        let list = [
            ("laptop", "aaaaaaaaaa"),
            ("Laptop", "bbbbbbbbbb"),
            ("aaaaaaaa", "cccccccccc"),
            ("nas", "dddddddddd"),
        ];
        let list = list.map(|(name, id)| PendingMachine {
            name: name.to_owned(),
            id: id.to_owned(),
            ..PendingMachine::default()
        });
        for (word, expect) in [
            ("NAS.", Some("dddddddddd")),
            ("BBBBBBBB", Some("bbbbbbbbbb")),
            ("bbbb", None),
            ("laptop", None),
            // One machine has taken the other's short id for its name.
            ("aaaaaaaa", None),
            ("aaaaaaaaaa", Some("aaaaaaaaaa")),
        ] {
            assert_eq!(waiting(&list, word).ok().map(|machine| machine.id.as_str()), expect, "{word}");
        }
    }
}
