//! The methods of nodes, protocols, listeners, and subscriptions to events and states.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint::Events;
use meetpoint_bindings::{Endpoint, Failure, Listener, States, events};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::connection::{export_connection, export_stream};
use super::{in_background, room};
use crate::call::{Call, Object, Outcome, error_fields, value};

/// Longer timeouts are shortened to a year, so that their deadlines cannot overflow.
const MAX_TIMEOUT_MS: f64 = 365.0 * 24.0 * 3600.0 * 1000.0;

impl Object for Endpoint {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            let node = &self.node;
            match call.method.as_str() {
                "peers" => value(events::peers(&node.peers())),
                "undelivered" => value(node.undelivered().iter().map(ToString::to_string).collect::<Value>()),
                "limits_reached" => value(events::limits(&node.limits_reached())),
                "membership" => value(node.membership()),
                "explain" => value(node.explain(call.argument::<&str>(0, "peer")?)),
                "events" => value(call.export(Subscription(Mutex::new(node.events())))),
                "state" => value(self.state()),
                "states" => value(call.export(self.states())),
                "wait_until_upgraded" => value(self.wait_until_upgraded().await?),
                "protocol" => value(call.export(self.protocol(call.argument(0, "protocol")?)?)),
                "connect" => connect(&self, &call).await,
                "accept" => {
                    value(self.accept().await?.map(|accepted| export_connection(&call, &self, &accepted)))
                }
                "dial" => dial(&self, &call).await,
                "listen" => {
                    let listener = self.listen(call.argument(0, "service")?)?;
                    value(call.export(Service { listener, endpoint: self }))
                }
                "room" => room::enter(&self, &call).await,
                _ => lifecycle(&self, &call).await,
            }
        })
    }

    fn endpoint(&self) -> Option<Endpoint> {
        Some(self.clone())
    }
}

async fn lifecycle(endpoint: &Endpoint, call: &Call) -> Outcome {
    match call.method.as_str() {
        "suspend" => endpoint.node.suspend().await,
        "resume" => endpoint.node.resume().await,
        "network_changed" => endpoint.node.network_changed().await,
        "leave" => endpoint.leave().await,
        "closed" => {
            // `ended` only reports that the shutdown has begun.
            endpoint.node.ended().await;
            endpoint.leave().await;
            return value(endpoint.ending.check().err().as_ref().map(error_fields));
        }
        _ => return Err(call.unknown_method()),
    }
    value(())
}

/// The arguments that `connect` and `dial` have in common.
struct Attempt {
    peer: String,
    wait: bool,
    limit: Option<Duration>,
}

impl Attempt {
    fn parse(call: &Call) -> Result<Self, Failure> {
        let timeout_ms: Option<f64> = call.argument(2, "timeout")?;
        Ok(Self {
            peer: call.argument(0, "peer")?,
            wait: call.argument(1, "wait")?,
            limit: timeout_ms.map(|ms| Duration::from_secs_f64(ms.clamp(0.0, MAX_TIMEOUT_MS) / 1000.0)),
        })
    }
}

async fn connect(endpoint: &Endpoint, call: &Call) -> Outcome {
    let Attempt { peer, wait, limit } = Attempt::parse(call)?;
    let dialer = endpoint.clone();

    let connecting = Box::pin(async move { dialer.within(limit, &peer, dialer.connect(&peer, wait)).await });
    value(export_connection(call, endpoint, &in_background(connecting).await?))
}

async fn dial(endpoint: &Endpoint, call: &Call) -> Outcome {
    let Attempt { peer, wait, limit } = Attempt::parse(call)?;
    let service: String = call.argument(3, "service")?;
    let dialer = endpoint.clone();

    let dialing =
        Box::pin(async move { dialer.within(limit, &peer, dialer.dial(&peer, &service, wait)).await });
    value(export_stream(call, endpoint, in_background(dialing).await?))
}

struct Service {
    listener: Listener,
    endpoint: Arc<Endpoint>,
}

impl Object for Service {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "accept" => value(export_stream(&call, &self.endpoint, self.listener.accept().await?)),
                _ => Err(call.unknown_method()),
            }
        })
    }
}

impl Object for States {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "next" => value(self.next().await),
                _ => Err(call.unknown_method()),
            }
        })
    }
}

struct Subscription(Mutex<Events>);

impl Object for Subscription {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "next" => value(self.0.lock().await.next().await.map(|event| json!(events::named(&event)))),
                _ => Err(call.unknown_method()),
            }
        })
    }
}
