//! Enters the rooms of `meetpoint node --room`, and prints who arrives and leaves.

use std::collections::BTreeSet;

use futures_util::future::{join_all, try_join_all};
use meetpoint::{Node, Room, RoomError, RoomEvent, RoomMember};
use meetpoint_proto::shown::printable;
use serde_json::json;

use super::printer::EventPrinter;
use crate::exit::Failure;
use crate::join;

/// Returns when the node has failed to enter a room, or has been removed from all of its rooms.
pub(super) async fn stay(node: &Node, printer: &EventPrinter, names: &[String]) -> Failure {
    let names: BTreeSet<&String> = names.iter().collect();
    let rooms = match try_join_all(names.iter().map(|name| enter(node, printer, name))).await {
        Ok(rooms) => rooms,
        Err(failure) => return failure,
    };

    let messages =
        join_all(rooms.into_iter().zip(names).map(|(room, name)| watch(room, printer, name))).await;
    if messages.is_empty() {
        return std::future::pending().await;
    }
    Failure::rejected(messages.join("; "))
}

async fn enter(node: &Node, printer: &EventPrinter, name: &str) -> Result<Room, Failure> {
    let room = match node.room(name).await {
        Ok(room) => room,
        Err(error) => {
            report(printer, name, &error).await;
            return Err(join::room_failure(name, &error));
        }
    };

    printer
        .print("room_entered", json!({ "room": name }), || format!("entered room \"{}\"", printable(name)));
    Ok(room)
}

/// Prints the room's events, and returns a message that explains why the node is no longer in it.
async fn watch(mut room: Room, printer: &EventPrinter, name: &str) -> String {
    loop {
        match room.next().await {
            Ok(RoomEvent::Joined(member)) => print_member(printer, "member_joined", "is in", name, &member),
            Ok(RoomEvent::Left(member)) => print_member(printer, "member_left", "left", name, &member),
            Ok(_) => {}
            Err(error) => {
                report(printer, name, &error).await;
                return printable(&format!("no longer in room \"{name}\": {error}"));
            }
        }
    }
}

/// Prints the server's rejection. Never returns if the node has shut down, because the node's own
/// events then report the cause.
async fn report(printer: &EventPrinter, room: &str, error: &RoomError) {
    match error {
        RoomError::NodeEnded => std::future::pending().await,
        RoomError::Refused(refusal) => {
            let fields =
                json!({ "room": room, "code": refusal.code, "hint": refusal.hint, "reason": refusal.detail });
            printer.print("room_rejected", fields, || {
                let reason = refusal.detail.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
                printable(&format!("room \"{room}\": {}{reason}", refusal.code))
            });
        }
        _ => {}
    }
}

fn print_member(printer: &EventPrinter, event: &str, verb: &str, room: &str, member: &RoomMember) {
    let fields = json!({
        "room": room,
        "id": member.id.to_string(),
        "name": member.name,
        "owner": member.owner,
        "tags": member.tags,
        "metadata": member.metadata,
    });

    printer.print(event, fields, || {
        let owner = member.owner.as_ref().map(|owner| format!(" (owner {owner})")).unwrap_or_default();
        printable(&format!("{}{owner} {verb} room \"{room}\"", member.name))
    });
}
