//! The leader side of a control link, which passes messages between the link and the broker.
//!
//! Node connections carried by a link do not get their own task or queue on the leader.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::iter::{from_fn, once};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use meetpoint_broker::{
    Broker, ConnId, Disconnect, HolderOrder, HolderReport, Input, KeepaliveTiming, Limit, Site,
};
use meetpoint_proto::NodeId;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{DecodeError, ServerMessage, encode};
use meetpoint_raft::Channel;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::ControlLink;
use super::frames::{
    self, Down, FrameWriter, HEARTBEAT_INTERVAL, HeldLimit, MAX_BATCH, SHARED_SLOTS, TAKES_ORDERS,
    TAKES_REPORTS, Up,
};
use crate::http::App;
use crate::http::control::join_limiter::JoinPermit;
use crate::http::control::{Inbox as _, admit, secret_proof};
use crate::service::broker_channel::{Gone, Linked, Outbox, Outgoing, Via};

/// Outputs that wait for one link: some 32 MB. A server with more is not reading, and its link
/// ends.
const MAX_WAITING_OUTPUTS: usize = 1 << 20;
/// The nodes that join at once in a crowd.
const MIN_CROWD: usize = 32;

/// The sites of the other servers that have a link, by their ids. The lock keeps the broker's inputs in order.
type LinkedSites = Arc<tokio::sync::Mutex<BTreeMap<u64, Arc<Site>>>>;

/// Serves the links of all servers until the shutdown begins. Their connections stay open then, for the next leader.
pub(crate) async fn accept(app: App) {
    let mut links = app.raft_group.control_links.listen();
    let mut running: HashMap<Option<u64>, (CancellationToken, JoinHandle<()>)> = HashMap::new();
    let sites = LinkedSites::default();
    publish_sites(&app, &BTreeMap::new()).await;
    let shutdown = &app.lifecycle.shutdown;
    while let Some(Some(link)) = shutdown.run_until_cancelled(links.recv()).await {
        let server = link.via.as_ref().map(|via| via.server);
        let (app, older, end) = (app.clone(), running.remove(&server), shutdown.child_token());
        let (tasks, ends) = (app.lifecycle.tasks.clone(), end.clone());
        let sites = Arc::clone(&sites);
        let task = tasks.spawn(async move {
            // End the server's older link and its presences first, because a resumption does not replace a
            // presence.
            if let Some((end, task)) = older {
                end.cancel();
                let _ = task.await;
            }
            serve(app, link, ends, sites).await;
        });
        running.insert(server, (end, task));
    }
}

/// Tells the broker the sites of the other servers, and the ids of all.
async fn publish_sites(app: &App, sites: &BTreeMap<u64, Arc<Site>>) {
    let own = app.raft_group.servers.as_ref().map(|servers| servers.own());
    let numbers = Input::ServerNumbers { own, others: sites.keys().copied().collect() };
    let servers = Input::Servers(sites.values().cloned().collect());
    // This fails only if the broker's task has ended.
    let _ = app.broker.tell(vec![numbers, servers]).await;
}

async fn serve(
    app: App,
    ControlLink { stream, via }: ControlLink,
    end: CancellationToken,
    sites: LinkedSites,
) {
    let (read, write) = tokio::io::split(stream);
    let (outputs, queued) = mpsc::channel(MAX_WAITING_OUTPUTS);
    let (verdicts, checked) = mpsc::channel(MAX_BATCH);
    let link = Link {
        app,
        via,
        end,
        outputs,
        verdicts,
        joining: Mutex::default(),
        takes_orders: AtomicBool::new(false),
    };
    link.publish_site(&sites, true).await;
    let mut conns = HashMap::new();
    tokio::select! {
        biased;
        () = link.end.cancelled() => {}
        Err(error) = link.write(FrameWriter::new(write), queued, checked) => debug!(
            %error,
            "control link closed"
        ),
        Err(error) = link.read(Channel::on(read), &mut conns) => debug!(%error, "control link closed"),
    }
    link.publish_site(&sites, false).await;
    for conn in conns.into_values() {
        // This fails only if the broker's task has ended.
        let _ = link.app.broker.closed(conn, Disconnect::CutOff).await;
    }
}

struct Link {
    app: App,
    via: Option<Via>,
    end: CancellationToken,
    outputs: mpsc::Sender<(u64, Linked)>,
    verdicts: mpsc::Sender<Down>,
    /// The permits of the connections whose nodes have not joined yet.
    joining: Mutex<HashMap<u64, JoinPermit>>,
    /// The holding server has sent [`TAKES_ORDERS`].
    takes_orders: AtomicBool,
}

impl Link {
    /// Tells the broker that the server at the other end is up, or no longer.
    async fn publish_site(&self, sites: &LinkedSites, is_up: bool) {
        let Some(via) = self.via.as_ref().filter(|_| !self.app.lifecycle.shutdown.is_cancelled()) else {
            return;
        };
        let mut sites = sites.lock().await;
        if is_up {
            sites.insert(via.server, Arc::clone(&via.site));
        } else {
            sites.remove(&via.server);
        }
        publish_sites(&self.app, &sites).await;
    }

    /// Passes the holding server's messages on to the broker. `conns` has the broker's number of each open connection.
    async fn read(
        &self,
        mut channel: Channel<impl AsyncRead + Unpin>,
        conns: &mut HashMap<u64, ConnId>,
    ) -> io::Result<()> {
        loop {
            for message in frames::receive(&mut channel, frames::SILENT_HOLDER_TIMEOUT).await? {
                self.take(message, conns).await.map_err(broker_ended)?;
            }
        }
    }

    async fn take(&self, message: Up, conns: &mut HashMap<u64, ConnId>) -> Result<(), Gone> {
        let broker = &self.app.broker;
        match message {
            Up::Prove { id, source, binding, proofs } => {
                self.prove(id, source, binding.map(ChannelBinding::from_bytes), proofs);
            }
            Up::Open { id, source, is_exposed } => {
                if is_exposed {
                    self.app.diagnostics.plain.note(Instant::now(), source.ip());
                }
                if self.admit(id, source) {
                    self.open(id, source, conns).await?;
                }
            }
            Up::Resume { id, source, record } => match serde_json::from_str(&record) {
                Ok(record) => {
                    let conn = self.open(id, source, conns).await?;
                    broker.tell(vec![Input::Resume { conn, record }]).await?;
                }
                Err(_) => self.push(id, Linked::Close),
            },
            Up::Text { id, text } if let Some(conn) = conns.get(&id) => broker.text(*conn, &text).await?,
            Up::TooLarge { id, len } if let Some(conn) = conns.get(&id) => {
                broker.malformed(*conn, DecodeError::TooLarge { len }).await?;
            }
            Up::Malformed { id, reason } if let Some(conn) = conns.get(&id) => {
                broker.malformed(*conn, DecodeError::Malformed(reason)).await?;
            }
            Up::RoundTrip { id, rtt } if let Some(conn) = conns.get(&id) => {
                self.report(*conn, HolderReport::RoundTrip(rtt)).await?;
            }
            Up::Silent { id } if let Some(conn) = conns.get(&id) => {
                self.report(*conn, HolderReport::Silent).await?;
            }
            Up::Arrived { source, host } => self.app.links.linker.note_arrival(source, &host).await,
            Up::LimitReached { id, limit } if let Some(conn) = conns.get(&id) => {
                let limit = match limit {
                    HeldLimit::MessageRate => Limit::MessageRate,
                    HeldLimit::SendQueue => Limit::SendQueue,
                };
                broker.report_limit(*conn, limit).await?;
            }
            Up::Closed { id: TAKES_ORDERS } => self.takes_orders.store(true, Ordering::Relaxed),
            Up::Closed { id } if let Some(conn) = conns.get(&id).copied() => {
                self.joining.lock().remove(&id);
                broker.closed(conn, Disconnect::Exited).await?;
                conns.remove(&id);
            }
            Up::Moving { id } if let Some(conn) = conns.get(&id).copied() => {
                self.joining.lock().remove(&id);
                broker.closed(conn, Disconnect::CutOff).await?;
                conns.remove(&id);
            }
            // The connection was refused.
            Up::Text { .. }
            | Up::TooLarge { .. }
            | Up::Malformed { .. }
            | Up::Closed { .. }
            | Up::RoundTrip { .. }
            | Up::Silent { .. }
            | Up::LimitReached { .. }
            | Up::Moving { .. } => {}
        }
        Ok(())
    }

    /// Checks proofs in a task of its own, because that reads the registry.
    fn prove(&self, id: u64, source: SocketAddr, binding: Option<ChannelBinding>, proofs: String) {
        let (app, verdicts) = (self.app.clone(), self.verdicts.clone());
        self.app.lifecycle.tasks.spawn(async move {
            let verdict = secret_proof::check(&app, source, binding, &proofs).await;
            // The link may have ended.
            let _ = verdicts
                .send(Down::Verdict { id, verdict: verdict.map_err(|error| error.to_string()) })
                .await;
        });
    }

    /// Takes a permit for a new connection, or refuses it.
    fn admit(&self, id: u64, source: SocketAddr) -> bool {
        match admit(&self.app, source, self.via.as_ref()) {
            Ok(permit) => {
                self.joining.lock().insert(id, permit);
                true
            }
            Err(refusal) => {
                self.push(id, Linked::Send(Outgoing::Message(Box::new(ServerMessage::Rejected(refusal)))));
                self.push(id, Linked::Close);
                false
            }
        }
    }

    async fn open(
        &self,
        id: u64,
        source: SocketAddr,
        conns: &mut HashMap<u64, ConnId>,
    ) -> Result<ConnId, Gone> {
        let outbox = Outbox::Link(self.outputs.clone(), id);
        let conn = self.app.broker.open_with(source, self.via.clone(), outbox, self.end.clone()).await?;
        conns.insert(id, conn);
        if self.takes_orders.load(Ordering::Relaxed) {
            self.report(conn, HolderReport::TakesOrders).await?;
        }
        Ok(conn)
    }

    async fn report(&self, conn: ConnId, report: HolderReport) -> Result<(), Gone> {
        self.app.broker.tell(vec![Input::Holder { conn, report }]).await
    }

    fn push(&self, id: u64, output: Linked) {
        if self.outputs.try_send((id, output)).is_err() {
            self.end.cancel();
        }
    }

    /// Sends the broker's outputs, as many in a frame as wait.
    async fn write(
        &self,
        mut writer: FrameWriter<impl AsyncWrite + Unpin>,
        mut queued: mpsc::Receiver<(u64, Linked)>,
        mut checked: mpsc::Receiver<Down>,
    ) -> io::Result<()> {
        let (mut outputs, mut batch, mut shared) = (Vec::new(), Vec::new(), SharedTexts::default());
        let (mut awaited, mut is_crowded) = (self.app.broker.awaited(), false);
        batch.push(Down::Close { id: TAKES_REPORTS });
        batch.extend(all_awaited(&self.app).await?);
        writer.send(&mut batch).await?;
        loop {
            tokio::select! {
                _ = queued.recv_many(&mut outputs, MAX_BATCH) => {}
                _ = checked.recv_many(&mut batch, MAX_BATCH) => {}
                node = awaited.recv() => batch.extend(awaited_from(&self.app, node.ok(), &mut awaited).await?),
                // The other end answers pings while it gets heartbeats, so these have to show that the broker runs.
                () = sleep(HEARTBEAT_INTERVAL) => self.app.broker.query(|_| ()).await.map_err(broker_ended)?,
            }
            // Add the messages that wait in the other queues to the same frame.
            outputs.extend(from_fn(|| queued.try_recv().ok()).take(MAX_BATCH - outputs.len()));
            batch.extend(from_fn(|| checked.try_recv().ok()).take(MAX_BATCH));
            // The broker closes all connections at shutdown. These closes are not forwarded: the connections
            // outlast the link.
            if self.app.lifecycle.shutdown.is_cancelled() {
                return Ok(());
            }
            for (id, output) in outputs.drain(..) {
                let message = self.encode(id, output, &mut shared, &mut batch);
                batch.push(message);
            }
            if is_crowded != (self.app.access.joining_connections.count() >= MIN_CROWD) {
                is_crowded = !is_crowded;
                batch.push(Down::Crowded(is_crowded));
            }
            writer.send(&mut batch).await?;
        }
    }

    /// The message for an output. A text that the other end does not have yet is added to `batch`.
    fn encode(&self, id: u64, output: Linked, shared: &mut SharedTexts, batch: &mut Vec<Down>) -> Down {
        match output {
            Linked::Send(Outgoing::Message(message)) => {
                if matches!(*message, ServerMessage::Welcome(_))
                    && let Some(permit) = self.joining.lock().remove(&id)
                {
                    permit.complete();
                }
                Down::Text { id, text: encode(&message) }
            }
            Linked::Send(Outgoing::Frame(text)) => Down::Shared { id, slot: shared.slot(text, batch) },
            Linked::Record(record) => {
                Down::Record { id, node: record.certificate.node_id, record: encode(&record) }
            }
            Linked::Order(order) => match *order {
                HolderOrder::KeepAlive { timing: KeepaliveTiming { ping_after_ms, close_after_ms }, rtt } => {
                    Down::KeepAlive { id, ping_after_ms, close_after_ms, rtt }
                }
                HolderOrder::Mute { presence, source } => Down::Mute { id, presence, source },
                HolderOrder::Unmute => Down::Unmute { id },
                HolderOrder::Report => Down::Report { id },
            },
            Linked::Close => Down::Close { id },
        }
    }
}

/// The awaited nodes in the queue, from `first` on. If the queue has overflowed, the broker names all again.
async fn awaited_from(
    app: &App,
    first: Option<NodeId>,
    queue: &mut broadcast::Receiver<NodeId>,
) -> io::Result<Vec<Down>> {
    let rest = (0..queue.len()).map(|_| queue.try_recv().ok());
    if let Some(all) = once(first).chain(rest).map(|node| Some(Down::Awaited { node: node? })).collect() {
        return Ok(all);
    }
    *queue = queue.resubscribe();
    all_awaited(app).await
}

async fn all_awaited(app: &App) -> io::Result<Vec<Down>> {
    let nodes = app.broker.query(Broker::awaited).await.map_err(broker_ended)?;
    Ok(nodes.into_iter().map(|node| Down::Awaited { node }).collect())
}

fn broker_ended(_: Gone) -> io::Error {
    io::Error::other("broker has stopped")
}

/// The texts in the other end's slots. The oldest is replaced first.
#[derive(Default)]
struct SharedTexts {
    texts: Vec<Arc<str>>,
    shared: usize,
}

impl SharedTexts {
    fn slot(&mut self, text: Arc<str>, batch: &mut Vec<Down>) -> usize {
        if let Some(slot) = self.texts.iter().position(|known| Arc::ptr_eq(known, &text)) {
            return slot;
        }
        let slot = self.shared % SHARED_SLOTS;
        self.shared += 1;
        batch.push(Down::Share { slot, text: text.to_string() });
        match self.texts.get_mut(slot) {
            Some(oldest) => *oldest = text,
            None => self.texts.push(text),
        }
        slot
    }
}

#[cfg(test)]
mod tests;
