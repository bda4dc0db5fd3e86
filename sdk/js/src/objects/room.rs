//! The methods of rooms. Releasing a room leaves it.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint::RoomMember;
use meetpoint_bindings::Room;
use serde_json::{Value, json};

use crate::call::{Call, Object, Outcome, value};

impl Object for Room {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "members" => value(self.members().iter().map(fields).collect::<Value>()),
                "next_joined" => value(fields(&self.next_joined().await?)),
                "next" => {
                    let (has_joined, member) = self.next().await?;
                    let change = if has_joined { "joined" } else { "left" };
                    value(json!({ "type": change, "member": fields(&member) }))
                }
                _ => Err(call.unknown_method()),
            }
        })
    }
}

fn fields(member: &RoomMember) -> Value {
    json!({
        "id": member.id.to_string(),
        "name": member.name,
        "owner": member.owner,
        "tags": member.tags,
        "metadata": member.metadata,
    })
}
