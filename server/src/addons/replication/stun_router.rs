//! Routes messages between the STUN and TURN servers of all servers and the leader's broker.
//!
//! A node uses the STUN server and the relay of the server to which it has connected. That server's observations go to the leader's broker,
//! and the broker's requests come back, on one connection. If it breaks, messages may be lost, and nodes retry as they do after lost
//! datagrams.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, OnceLock};

use futures_util::future::join;
use meetpoint_io::tasks::Tasks;
use meetpoint_raft::{Address, Channel, Consensus, RETRY_INTERVAL};
use meetpoint_relay::{STUN_QUEUE, StunChannels, StunObservation, StunRequest};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tracing::debug;

use crate::http::control::link::HeldConnections;

/// Connects the STUN servers of all servers with the broker of the leading one. Clones share their state.
#[derive(Clone)]
pub(crate) struct StunRouter(Arc<Inner>);

struct Inner {
    /// The queue for the requests of the broker, while this server leads.
    requests: mpsc::Sender<StunRequest>,
    /// The queue to this server's STUN server.
    own: mpsc::Sender<StunRequest>,
    /// The queues to the STUN servers of other servers, while this one leads.
    others: Mutex<HashMap<u64, mpsc::Sender<StunRequest>>>,
    /// The receiver of observations.
    broker: Mutex<Option<(Destination, mpsc::Sender<StunObservation>)>>,
    /// Knows which observations the broker does not need.
    held: OnceLock<HeldConnections>,
}

/// Where observations are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Destination {
    LocalBroker,
    Leader,
}

impl StunRouter {
    /// Starts routing, with the channels of this server's STUN server.
    pub(super) fn new(StunChannels { mut observations, requests: own }: StunChannels, tasks: &Tasks) -> Self {
        let (requests, mut asked) = mpsc::channel(STUN_QUEUE);
        let stun_router = Self(Arc::new(Inner {
            requests,
            own,
            others: Mutex::default(),
            broker: Mutex::default(),
            held: OnceLock::new(),
        }));
        let (router, stop) = (stun_router.clone(), tasks.stop());
        tasks.spawn_essential("STUN router", async move {
            let to_broker = async {
                while let Some(observation) = observations.recv().await {
                    if !router.0.held.get().is_some_and(|held| held.is_muted(&observation)) {
                        router.forward_observation(observation);
                    }
                }
            };
            let from_broker = async {
                while let Some(request) = asked.recv().await {
                    router.forward_request(request).await;
                }
            };
            stop.run_until_cancelled(join(to_broker, from_broker)).await;
        });
        stun_router
    }

    /// Drops the repeated observations of the nodes whose connections this server holds.
    pub(super) fn filter_by(&self, held: &HeldConnections) {
        self.0.held.get_or_init(|| held.clone());
    }

    /// The channels for this server's broker, when it begins to lead.
    pub(crate) fn lead(&self) -> StunChannels {
        StunChannels {
            observations: self.listen(Destination::LocalBroker),
            requests: self.0.requests.clone(),
        }
    }

    fn listen(&self, destination: Destination) -> mpsc::Receiver<StunObservation> {
        let (broker, observations) = mpsc::channel(STUN_QUEUE);
        *self.0.broker.lock() = Some((destination, broker));
        observations
    }

    fn forward_observation(&self, observation: StunObservation) {
        let is_claim = matches!(observation, StunObservation::Claimed { .. });
        if let Some((destination, broker)) = &*self.0.broker.lock()
            && !(is_claim && *destination == Destination::Leader)
        {
            // If the queue is full, nodes retry.
            let _ = broker.try_send(observation);
        }
    }

    async fn forward_request(&self, request: StunRequest) {
        if let StunRequest::DialBack { server: Some(server), .. } = request {
            if let Some(other) = self.0.others.lock().get(&server) {
                let _ = other.try_send(request);
            }
            return;
        }
        if !matches!(request, StunRequest::DialBack { .. }) {
            // A server whose queue is full is dropped, and connects anew.
            self.0.others.lock().retain(|_, other| other.try_send(request).is_ok());
        }
        // Sending fails only if the STUN server has ended, and then this server ends too.
        let _ = self.0.own.send(request).await;
    }

    /// Serves the STUN server of another server.
    pub(super) async fn serve(&self, channel: Channel, server: u64) -> io::Result<()> {
        let (requests, asked) = mpsc::channel(STUN_QUEUE);
        self.0.others.lock().insert(server, requests);
        exchange(channel, asked, |observation| self.forward_observation(observation)).await
    }

    /// Keeps this server's STUN server connected to the broker of whichever server leads. Never returns.
    pub(super) async fn follow(&self, consensus: &Consensus) {
        consensus
            .follow_leader(
                RETRY_INTERVAL,
                async |leader| self.link(consensus, leader).await,
                |error| debug!(%error, "STUN link to the leader is down; retrying"),
            )
            .await;
    }

    async fn link(&self, consensus: &Consensus, leader: &Address) -> io::Result<()> {
        let channel = consensus.connect_stun(leader).await?;
        exchange(channel, self.listen(Destination::Leader), |request: StunRequest| {
            let _ = self.0.own.try_send(request);
        })
        .await
    }
}

/// Sends the messages of `outgoing`, and passes received ones to `on_message`, until the connection ends.
async fn exchange<T: serde::Serialize, U: serde::de::DeserializeOwned>(
    channel: Channel,
    mut outgoing: mpsc::Receiver<T>,
    on_message: impl Fn(U),
) -> io::Result<()> {
    let (mut reader, mut writer) = channel.split();
    let read = async {
        loop {
            on_message(reader.receive().await?);
        }
    };
    let write = async {
        while let Some(message) = outgoing.recv().await {
            writer.send(&message).await?;
        }
        Err(io::ErrorKind::ConnectionAborted.into())
    };
    tokio::select! {
        ended = read => ended,
        ended = write => ended,
    }
}
