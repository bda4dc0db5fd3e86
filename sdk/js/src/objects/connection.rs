//! The methods of connections, including the connection below each byte stream.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint::{
    CloseReason, Connection, ConnectionError, ConnectionStats, PathInfo, PathKind, RecvStream, RelayLimit,
    SendStream,
};
use meetpoint_bindings::{ByteStream, Endpoint, Failure, Receiver, Sender};
use serde_json::{Value, json};
use tokio::sync::{Mutex, watch};

use super::halves::Half;
use crate::call::{Call, Object, Outcome, Output, error_fields, value};

/// Returns the `LinkFields` of a new connection.
pub(super) fn export_connection(call: &Call, endpoint: &Endpoint, connection: &Connection) -> Value {
    let link = Link { connection: connection.clone(), endpoint: endpoint.without_protocol() };
    json!({
        "handle": call.export(link),
        "peer": {
            "id": connection.peer().to_string(),
            "name": connection.peer_name(),
            "owner": connection.peer_owner(),
            "tags": connection.peer_tags(),
            "capabilities": connection.peer_capabilities(),
        },
    })
}

/// Returns the `StreamFields` of a new byte stream.
pub(super) fn export_stream(call: &Call, endpoint: &Endpoint, stream: ByteStream) -> Value {
    let mut fields = export_connection(call, endpoint, stream.connection());

    let stream = Arc::new(stream);
    fields["reader"] = call.export(Half::new(Arc::clone(&stream))).into();
    fields["writer"] = call.export(Half::new(stream)).into();
    fields
}

struct Link {
    connection: Connection,
    endpoint: Endpoint,
}

impl Object for Link {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            let connection = &self.connection;
            let lost = |error: ConnectionError| Failure::on(error, connection);
            let sender = |stream: SendStream| call.export(Sender::new(stream, connection));
            let receiver = |stream: RecvStream| call.export(Receiver::new(stream, connection));
            let pair = |(send, recv)| value([receiver(recv), sender(send)]);

            match call.method.as_str() {
                "path" => value(path_fields(*connection.path().borrow())),
                "paths" => value(call.export(Paths::new(connection))),
                "stats" => value(stats_fields(&connection.stats())),
                "open_bi" => pair(connection.open_bi().await.map_err(lost)?),
                "accept_bi" => pair(connection.accept_bi().await.map_err(lost)?),
                "open_uni" => value(sender(connection.open_uni().await.map_err(lost)?)),
                "accept_uni" => value(receiver(connection.accept_uni().await.map_err(lost)?)),
                "max_datagram_size" => value(connection.max_datagram_size()),
                "read_datagram" => Ok(Output::Data(connection.read_datagram().await.map_err(lost)?)),
                "send_datagram" => {
                    connection
                        .send_datagram(call.data.clone())
                        .map_err(|error| Failure::on(error, connection))?;
                    value(())
                }
                "close_reason" => value(connection.reason().as_ref().map(CloseReason::as_str)),
                "closed" => value(error_fields(&lost(connection.closed().await))),
                _ => self.close(&call).await,
            }
        })
    }
}

impl Link {
    async fn close(&self, call: &Call) -> Outcome {
        match call.method.as_str() {
            "close" => self.connection.close(call.argument(0, "code")?, call.argument(1, "message")?),
            "close_gracefully" => self.connection.close_gracefully().await,
            "close_when_stalled" => self.endpoint.close_when_stalled(&self.connection).await,
            _ => return Err(call.unknown_method()),
        }
        value(())
    }
}

/// The current path of a connection, followed by its changes.
struct Paths {
    connection: Connection,
    path: Mutex<watch::Receiver<PathInfo>>,
}

impl Paths {
    fn new(connection: &Connection) -> Self {
        let mut path = connection.path();
        path.mark_changed();
        Self { connection: connection.clone(), path: Mutex::new(path) }
    }

    async fn next(&self) -> Option<PathInfo> {
        let mut path = self.path.lock().await;

        // The channel belongs to the peer, so it can outlive this connection.
        tokio::select! {
            biased;
            changed = path.changed() => changed.ok()?,
            _ = self.connection.closed() => return None,
        }
        Some(*path.borrow_and_update())
    }
}

impl Object for Paths {
    fn call(self: Arc<Self>, call: Call) -> BoxFuture<'static, Outcome> {
        Box::pin(async move {
            match call.method.as_str() {
                "next" => value(self.next().await.map(path_fields)),
                _ => Err(call.unknown_method()),
            }
        })
    }
}

fn path_fields(path: PathInfo) -> Value {
    json!({
        "kind": path.kind.as_str(),
        "direct": path.kind == PathKind::Direct,
        "rtt": milliseconds(path.rtt),
        "remote": path.remote.to_string(),
        "elapsed": milliseconds(path.elapsed),
    })
}

fn stats_fields(stats: &ConnectionStats) -> Value {
    json!({
        "rtt": milliseconds(stats.rtt),
        "sentPackets": stats.sent_packets,
        "lostPackets": stats.lost_packets,
        "sentBytes": stats.sent_bytes,
        "receivedBytes": stats.received_bytes,
        "droppedDatagrams": stats.dropped_datagrams,
        "relayLimit": stats.relay_limit.map(RelayLimit::flag),
    })
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}
