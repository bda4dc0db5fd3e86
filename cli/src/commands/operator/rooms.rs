//! Implements `meetpoint rooms`, which lists rooms and removes their members.

use std::collections::BTreeMap;

use meetpoint_io::http::Method;
use meetpoint_proto::NodeId;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::shown::printable;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use super::answer::parse;
use super::client::{Access, Client};
use super::node::{Node, named, tags_text};
use super::{PAGE_SIZE, cluster_path, show_answer};
use crate::args::{ClusterArgs, RoomsArgs, RoomsCommand};
use crate::exit::Failure;
use crate::output::plural;
use crate::output::table::Table;

#[derive(Deserialize)]
struct RoomSummary {
    name: String,
    member_count: u64,
}

#[derive(Deserialize)]
struct Room {
    name: String,
    members: Vec<Member>,
}

#[derive(Deserialize)]
struct Member {
    id: NodeId,
    name: String,
    owner: Option<String>,
    tags: Vec<String>,
    metadata: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Removal {
    removed: u64,
}

/// `meetpoint rooms`.
pub(crate) async fn run(RoomsArgs { at, command }: RoomsArgs) -> Result<(), Failure> {
    let server = &at.server;
    match command.unwrap_or(RoomsCommand::List) {
        RoomsCommand::List => {
            let list =
                Client::new(server, Access::Read)?.list(&cluster_path(&at, "rooms"), PAGE_SIZE).await?;
            show_answer(server, &list, room_table)
        }
        RoomsCommand::Show { room } => {
            let room = Client::new(server, Access::Read)?.get(&room_path(&at, &room, "", None)).await?;
            show_answer(server, &room, member_table)
        }
        RoomsCommand::Remove { room, member, reason } => remove(&at, &room, &member, reason.as_deref()).await,
        RoomsCommand::Close { room, reason } => {
            let path = room_path(&at, &room, "", reason.as_deref());
            let response = Client::new(server, Access::Change)?.call(Method::DELETE, &path, None).await?;

            show_answer(server, &response, |Removal { removed }| match removed {
                0 => format!(
                    "closed {}; no members were online, and earlier passes no longer grant access to it",
                    label(&room)
                ),
                _ => format!("closed {} and removed {}", label(&room), plural(removed, "member", "members")),
            })
        }
    }
}

async fn remove(at: &ClusterArgs, room: &str, member: &str, reason: Option<&str>) -> Result<(), Failure> {
    let client = Client::new(&at.server, Access::Change)?;
    let id = match member.parse::<NodeId>() {
        Ok(id) => id,
        Err(_) => id_of(&client, at, room, member).await?,
    };

    let path = room_path(at, room, &format!("/members/{id}"), reason);
    let response = client.call(Method::DELETE, &path, None).await?;
    show_answer(&at.server, &response, |Removal { removed }| match removed {
        0 => format!(
            "{member} is offline or not in {}, and can no longer enter with an earlier pass",
            label(room)
        ),
        _ => format!("removed {member} from {}", label(room)),
    })
}

/// Looks up a name in the room, or else among the registered nodes. The room does not list members
/// that are disconnected, and cannot be listed right after a restart.
async fn id_of(client: &Client, at: &ClusterArgs, room: &str, name: &str) -> Result<NodeId, Failure> {
    if let Ok(response) = client.get(&room_path(at, room, "", None)).await {
        let Room { members, .. } = parse(&response)?;
        if let Some(member) = members.iter().find(|member| is_same_name(&member.name, name)) {
            return Ok(member.id);
        }
    }

    let nodes: Vec<Node> = parse(&client.list(&cluster_path(at, "nodes"), PAGE_SIZE).await?)?;
    named(&nodes, name).ok().and_then(|node| node.id.parse().ok()).ok_or_else(|| {
        Failure::failed(format!(
            "{} has no node named {name}; run `meetpoint rooms show ROOM` to list the names and IDs",
            label(room)
        ))
    })
}

/// The name is sent in the query, because proxies rewrite `.`, `..` and `%2F` in a path.
fn room_path(at: &ClusterArgs, room: &str, suffix: &str, reason: Option<&str>) -> String {
    let reason = reason.map(|reason| format!("&reason={}", segment(reason))).unwrap_or_default();
    cluster_path(at, &format!("rooms/-{suffix}?name={}{reason}", segment(room)))
}

/// Formats a room's name for use in a sentence.
pub(super) fn label(room: &str) -> String {
    format!("room \"{}\"", printable(room))
}

/// The name comes last, so that long names and wide characters do not disturb the alignment.
fn room_table(rooms: Vec<RoomSummary>) -> String {
    let mut table = Table::new(&["MEMBERS", "ROOM"]);
    for room in rooms {
        table.row([room.member_count.to_string(), room.name]);
    }
    table.to_string()
}

fn member_table(Room { name, members }: Room) -> String {
    if members.is_empty() {
        return format!("{} has no members", label(&name));
    }

    let mut table = Table::new(&["NAME", "ID"]);
    for member in &members {
        table.row([member.name.clone(), member.id.to_string()]);
    }

    let metadata =
        |member: &Member| (!member.metadata.is_empty()).then(|| json!(member.metadata).to_string());
    table.optional_column("OWNER", members.iter().map(|member| member.owner.clone()));
    table.optional_column("TAGS", members.iter().map(|member| tags_text(&member.tags)));
    table.optional_column("METADATA", members.iter().map(metadata));
    table.to_string()
}
