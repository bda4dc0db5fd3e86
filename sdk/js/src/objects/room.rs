//! The methods of rooms, and of the loops over their events.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint::{RoomError, RoomMember};
use meetpoint_bindings::{Endpoint, Failure, Kind, Room, RoomEvents};
use serde_json::{Value, json};

use crate::call::{Call, Object, Outcome, value};

pub(super) async fn enter(endpoint: &Endpoint, call: &Call) -> Outcome {
    let name: &str = call.argument(0, "room")?;
    let metadata: BTreeMap<String, String> = call.argument(1, "metadata")?;

    match endpoint.node.room_with(name, metadata).await {
        Ok(room) => value(call.export(Room::new(room, endpoint.ending.clone()))),
        Err(RoomError::InUse) => Err(Failure::new(
            Kind::Argument,
            format_args!(
                "this node is already in the room {name:?}, or is entering it; share that Room, or \
                 leave it first. In a React effect, also pass a `signal` that the cleanup aborts"
            ),
        )),
        Err(error) => Err(error.into()),
    }
}

impl Object for Room {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "members" => value(self.members().iter().map(fields).collect::<Value>()),
                "is_complete" => value(self.is_complete()),
                "order" => value(self.order()),
                "next_joined" => value(fields(&self.next_joined().await?)),
                "next" => value(event_fields(self.next().await?)),
                "events" => value(call.export(self.events())),
                "channel" => {
                    let channel =
                        self.channel(call.argument(0, "channel")?, call.argument(1, "reliable")?)?;
                    value(call.export(channel))
                }
                "leave" => {
                    self.leave();
                    value(())
                }
                _ => Err(call.unknown_method()),
            }
        })
    }
}

impl Object for RoomEvents {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "next" => value(event_fields(self.next().await?)),
                _ => Err(call.unknown_method()),
            }
        })
    }
}

fn event_fields((has_joined, member): (bool, RoomMember)) -> Value {
    let change = if has_joined { "joined" } else { "left" };
    json!({
        "type": change,
        "member": fields(&member),
        "returned": member.has_returned(),
        "mayReturn": member.may_return(),
    })
}

pub(super) fn fields(member: &RoomMember) -> Value {
    json!({
        "id": member.id.to_string(),
        "name": member.name,
        "owner": member.owner,
        "tags": member.tags,
        "metadata": member.metadata,
        "order": member.order,
    })
}
