//! The STUN and TURN servers of all servers, and the broker of the one that leads.
//!
//! A node uses the STUN server and the relay of the server to which it has connected. What that server observes goes to the leading
//! server's broker, and what the broker asks for comes back, on one connection. If it breaks, something may be lost, and nodes repeat
//! it as they repeat lost datagrams.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use meetpoint_relay::{STUN_QUEUE, StunChannels, StunObservation, StunRequest};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tracing::debug;

use super::RETRY_INTERVAL;
use super::channel::Channel;
use super::peer::Network;
use super::rpc::Request;
use super::types::{Address, Raft, follow_leader};

/// Connects the STUN servers of all servers with the broker of the leading one. Clones share their state.
#[derive(Clone)]
pub(crate) struct StunRouter(Arc<Inner>);

struct Inner {
    /// To this server's STUN server.
    own: mpsc::Sender<StunRequest>,
    /// To those of other servers, while this one leads.
    others: Mutex<HashMap<u64, mpsc::Sender<StunRequest>>>,
    /// Who is told what is observed: the broker here, or the leading server.
    broker: Mutex<Option<mpsc::Sender<StunObservation>>>,
}

impl StunRouter {
    /// With the ends of this server's STUN server.
    pub(super) fn new(StunChannels { mut observations, requests }: StunChannels) -> Self {
        let stun_router =
            Self(Arc::new(Inner { own: requests, others: Mutex::default(), broker: Mutex::default() }));
        let own = stun_router.clone();
        tokio::spawn(async move {
            while let Some(seen) = observations.recv().await {
                own.tell(seen);
            }
        });
        stun_router
    }

    /// The ends for the broker of this server, which leads.
    pub(crate) fn lead(&self) -> StunChannels {
        let (requests, mut asked) = mpsc::channel(STUN_QUEUE);
        let stun_router = self.clone();
        tokio::spawn(async move {
            while let Some(request) = asked.recv().await {
                stun_router.ask(request).await;
            }
        });
        StunChannels { observations: self.listen(), requests }
    }

    fn listen(&self) -> mpsc::Receiver<StunObservation> {
        let (broker, observations) = mpsc::channel(STUN_QUEUE);
        *self.0.broker.lock() = Some(broker);
        observations
    }

    fn tell(&self, seen: StunObservation) {
        if let Some(broker) = &*self.0.broker.lock() {
            // Nodes repeat it.
            let _ = broker.try_send(seen);
        }
    }

    async fn ask(&self, request: StunRequest) {
        if let StunRequest::DialBack { server: Some(server), .. } = request {
            if let Some(other) = self.0.others.lock().get(&server) {
                let _ = other.try_send(request);
            }
            return;
        }
        if !matches!(request, StunRequest::DialBack { .. }) {
            // A server that can't follow is dropped, and connects anew.
            self.0.others.lock().retain(|_, other| other.try_send(request).is_ok());
        }
        // Sending fails only if the STUN server has ended, and then this server ends too.
        let _ = self.0.own.send(request).await;
    }

    /// Serves the STUN server of another server.
    pub(super) async fn serve(&self, channel: Channel, server: u64) -> io::Result<()> {
        let (requests, asked) = mpsc::channel(STUN_QUEUE);
        self.0.others.lock().insert(server, requests);
        exchange(channel, asked, |seen| self.tell(seen)).await
    }

    /// Connects this server's STUN server to the broker of the leading server, again and again.
    pub(super) async fn follow(&self, raft: &Raft, network: &Network) {
        follow_leader(
            raft,
            RETRY_INTERVAL,
            async |leader, own| self.link(network, leader, own).await,
            |error| debug!(%error, "the STUN server here is not connected to the leading server"),
        )
        .await;
    }

    async fn link(&self, network: &Network, leader: &Address, own: u64) -> io::Result<()> {
        let mut channel = network.connect(leader).await?;
        channel.send(&Request::Stun(own)).await?;
        exchange(channel, self.listen(), |request: StunRequest| {
            let _ = self.0.own.try_send(request);
        })
        .await
    }
}

/// Sends what there is to tell, and takes what comes, until the connection ends.
async fn exchange<T: serde::Serialize, U: serde::de::DeserializeOwned>(
    channel: Channel,
    mut told: mpsc::Receiver<T>,
    hear: impl Fn(U),
) -> io::Result<()> {
    let (mut reader, mut writer) = channel.split();
    let read = async {
        loop {
            hear(reader.receive().await?);
        }
    };
    let write = async {
        while let Some(message) = told.recv().await {
            writer.send(&message).await?;
        }
        Err(io::ErrorKind::ConnectionAborted.into())
    };
    tokio::select! {
        ended = read => ended,
        ended = write => ended,
    }
}
