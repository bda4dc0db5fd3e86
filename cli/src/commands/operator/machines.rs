//! `meetpoint nodes pending`, `approve`, `deny`, `replace` and `rename`.

use meetpoint_io::http::Method;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::url::segment;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::nodes::named;
use super::{PAGE_SIZE, show, text};
use crate::args::{ClusterArgs, NodesCommand};
use crate::exit::Failure;
use crate::output::table::Table;

/// The characters of its id that a waiting machine prints.
const SHORT_ID_LEN: usize = 8;

pub(super) async fn run(command: NodesCommand) -> Result<(), Failure> {
    match command {
        NodesCommand::Pending { at } => {
            let list = Client::new(&at.server, Access::Read)?.list(&path(&at, "pending"), PAGE_SIZE).await?;
            show(&at.server, &Value::Array(list.clone()), || pending_table(&list))
        }
        NodesCommand::Approve { at, machine } => decide(&at, &machine, "approve", "approved").await,
        NodesCommand::Deny { at, machine } => decide(&at, &machine, "deny", "denied").await,
        NodesCommand::Replace { at, node } => replace(&at, &node).await,
        NodesCommand::Rename { at, node, name } => rename(&at, &node, &name).await,
    }
}

/// A line about a waiting machine, for the list of nodes.
pub(super) fn pending_sentence(machine: &Value) -> String {
    format!("{} waits for approval: `meetpoint nodes approve {}`", described(machine), short_id(machine))
}

async fn decide(at: &ClusterArgs, word: &str, action: &str, done: &str) -> Result<(), Failure> {
    let (client, pending) = (Client::new(&at.server, Access::Change)?, path(at, "pending"));
    let list = client.list(&pending, PAGE_SIZE).await?;
    let machine = waiting(&list, word)?;
    let id = text(machine, "id");
    client.call(Method::POST, &format!("{pending}/{}/{action}", segment(&id)), None).await?;
    let answer = json!({ "id": id, "name": machine["name"], "status": done });
    show(&at.server, &answer, || format!("{} is {done}", described(machine)))
}

/// The one waiting machine that has this name, or an id that begins so. Machines choose their names, so none of several is preferred.
fn waiting<'a>(list: &'a [Value], word: &str) -> Result<&'a Value, Failure> {
    let word = word.trim();
    let is_meant = |machine: &&Value| {
        is_same_name(&text(machine, "name"), word)
            || (word.len() >= SHORT_ID_LEN && text(machine, "id").starts_with(&word.to_ascii_lowercase()))
    };
    match list.iter().filter(is_meant).collect::<Vec<_>>()[..] {
        [machine] => Ok(machine),
        [] => Err(Failure::failed(format!(
            "no machine called {word} waits for approval: `meetpoint nodes pending` lists those that do"
        ))),
        ref several => Err(Failure::usage(format!(
            "{} machines wait as {word}; give the id that the right one has printed: {}",
            several.len(),
            several.iter().map(|machine| described(machine)).collect::<Vec<_>>().join(", ")
        ))),
    }
}

async fn replace(at: &ClusterArgs, word: &str) -> Result<(), Failure> {
    let client = Client::new(&at.server, Access::Change)?;
    let nodes = path(at, "nodes");
    let list = client.list(&nodes, PAGE_SIZE).await?;
    let node = named(&list, word)?;
    let [id, name] = ["id", "name"].map(|field| text(node, field));
    client.call(Method::POST, &format!("{nodes}/{}/replace", segment(&id)), None).await?;
    show(&at.server, &json!({ "id": id, "name": name, "replaced": true }), || {
        format!("{name} is replaced: start `meetpoint up` on the new machine")
    })
}

async fn rename(at: &ClusterArgs, word: &str, name: &str) -> Result<(), Failure> {
    let (client, nodes) = (Client::new(&at.server, Access::Change)?, path(at, "nodes"));
    let list = client.list(&nodes, PAGE_SIZE).await?;
    let node = named(&list, word)?;
    let (former, path) = (text(node, "name"), format!("{nodes}/{}", segment(&text(node, "id"))));
    let renamed = client.call(Method::PATCH, &path, Some(&json!({ "name": name }))).await?;
    show(&at.server, &renamed, || {
        format!(
            "{former} is called {name} from now on: change the `--allow` lists and ssh settings that name {former}"
        )
    })
}

fn pending_table(list: &[Value]) -> String {
    let mut table = Table::new(&["NAME", "ID", "ADDRESS", "TOKEN", "SINCE"]);
    for machine in list {
        let [name, source, label, since] =
            ["name", "source", "token_label", "since_unix_ms"].map(|field| text(machine, field));
        let token = if label.is_empty() { text(machine, "join_token") } else { label };
        table.row([name, short_id(machine), source, token, since]);
    }
    table.to_string()
}

fn described(machine: &Value) -> String {
    format!("{} ({}) from {}", text(machine, "name"), short_id(machine), text(machine, "source"))
}

fn short_id(machine: &Value) -> String {
    text(machine, "id").chars().take(SHORT_ID_LEN).collect()
}

fn path(at: &ClusterArgs, what: &str) -> String {
    format!("/v1/clusters/{}/{what}", segment(&at.cluster))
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
        let list = list.map(|(name, id)| json!({ "name": name, "id": id }));
        for (word, expect) in [
            ("NAS.", Some("dddddddddd")),
            ("BBBBBBBB", Some("bbbbbbbbbb")),
            ("bbbb", None),
            ("laptop", None),
            // One machine has taken the other's short id for its name.
            ("aaaaaaaa", None),
            ("aaaaaaaaaa", Some("aaaaaaaaaa")),
        ] {
            assert_eq!(
                waiting(&list, word).ok().and_then(|machine| machine["id"].as_str()),
                expect,
                "{word}"
            );
        }
    }
}
