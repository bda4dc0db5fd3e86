//! The methods of a room's message channels.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use meetpoint::messages::{Message, Missed, Payload};
use meetpoint_bindings::{Channel, Failure};
use serde_json::{Value, json};

use super::room::fields;
use crate::call::{Call, Object, Outcome, Output, value};

impl Object for Channel {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "send" => {
                    self.send(Some(call.argument(1, "member")?), &payload(&call)?)?.await;
                    value(())
                }
                "broadcast" => {
                    self.send(None, &payload(&call)?)?.await;
                    value(())
                }
                "receive" => Ok(Output::Data(encode(&self.recv().await?))),
                "missed" => value(self.missed().await.as_ref().map(missed_fields)),
                "next_gap" => value(self.next_gap().await.as_deref().map(fields)),
                "flush" => value(self.flush().await.iter().map(Arc::as_ref).map(fields).collect::<Value>()),
                _ => Err(call.unknown_method()),
            }
        })
    }
}

fn payload(call: &Call) -> Result<Payload, Failure> {
    let is_text: bool = call.argument(0, "data")?;
    Ok(if is_text {
        String::from_utf8_lossy(&call.data).into_owned().into()
    } else {
        call.data.clone().into()
    })
}

/// Returns a line of JSON, followed by the content. `ts/message.ts` decodes this.
fn encode(message: &Message) -> Bytes {
    let header = json!({ "from": fields(&message.from), "isText": message.data.as_text().is_some() });

    let mut encoded = format!("{header}\n").into_bytes();
    encoded.extend_from_slice(&message.data);
    encoded.into()
}

fn missed_fields(missed: &Missed) -> Value {
    json!({
        "member": fields(&missed.member),
        "count": missed.count,
        "reason": missed.reason.as_str(),
        "message": missed.to_string(),
    })
}
