//! Creates keys, starts nodes, and forwards their requests for passes to JavaScript.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint::NodeId;
use meetpoint_bindings::{Endpoint, new_key};
use serde_json::json;
use tokio::sync::{Mutex, mpsc};

use super::in_background;
use crate::call::{Call, Object, Outcome, value};

/// A node fetches one pass at a time.
const MAX_PASS_REQUESTS: usize = 1;

/// The receiver of calls that need no other object.
pub(crate) struct Library;

impl Object for Library {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "new_key" => value(new_key()?),
                "starter" => value(call.export(Starter::new())),
                // The remaining methods are for tests.
                "count_objects" => value(call.table.lock().objects.len()),
                #[cfg(debug_assertions)]
                "panic" => panic!("requested by a test"),
                #[cfg(debug_assertions)]
                "panic_in_task" => in_background(Box::pin(async { panic!("requested by a test") })).await,
                _ => Err(call.unknown_method()),
            }
        })
    }
}

/// Starts one node, and provides its requests for passes for as long as it runs.
struct Starter {
    sender: mpsc::Sender<PassRequest>,
    requests: Mutex<mpsc::Receiver<PassRequest>>,
}

impl Starter {
    fn new() -> Self {
        let (sender, requests) = mpsc::channel(MAX_PASS_REQUESTS);
        Self { sender, requests: Mutex::new(requests) }
    }

    async fn join(&self, call: &Call) -> Outcome {
        let settings: Vec<(String, String)> = call.argument(0, "options")?;
        let uses_pass: bool = call.argument(1, "pass")?;
        let requests = self.sender.clone();

        let starting = async move {
            let settings: Vec<_> =
                settings.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
            Endpoint::start(&settings, |builder| {
                if uses_pass { builder.pass(move |id| fetch_pass(requests, id)) } else { builder }
            })
            .await
        };
        let endpoint = in_background(Box::pin(starting)).await?;

        let node = Arc::clone(&endpoint.node);
        value(json!({
            "handle": call.export(endpoint),
            "id": node.id().to_string(),
            "name": node.name(),
            "cluster": node.cluster(),
        }))
    }
}

impl Object for Starter {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "join" => self.join(&call).await,
                "next_pass_request" => value(self.requests.lock().await.recv().await.map(|request| {
                    let id = request.id.to_string();
                    json!([call.export(request), id])
                })),
                _ => Err(call.unknown_method()),
            }
        })
    }
}

struct PassRequest {
    id: NodeId,
    response: mpsc::Sender<Result<String, String>>,
}

impl Object for PassRequest {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            // Sending only fails if the node has stopped waiting.
            match call.method.as_str() {
                "resolve" => _ = self.response.try_send(Ok(call.argument(0, "pass")?)),
                "reject" => _ = self.response.try_send(Err(call.argument(0, "error")?)),
                "finished" => self.response.closed().await,
                _ => return Err(call.unknown_method()),
            }
            value(())
        })
    }
}

async fn fetch_pass(requests: mpsc::Sender<PassRequest>, id: NodeId) -> Result<String, String> {
    let (response, mut responses) = mpsc::channel(1);

    // If sending fails, the request is dropped, which closes `responses`.
    let _ = requests.send(PassRequest { id, response }).await;
    responses.recv().await.ok_or("the thread that started the node has stopped")?
}
