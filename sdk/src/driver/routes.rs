//! Runs traceroute-style probes ([`crate::network::route`]) in the background on behalf of the
//! agent.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use tokio::sync::mpsc;

use crate::network::egress::Egress;
use crate::network::route;

/// Answers waiting for the driver: there is one question in each network.
const ANSWER_QUEUE: usize = 4;

/// The number of the agent's question, and which routers have answered.
type Traced = (u32, Vec<Option<IpAddr>>);

/// Traces routes for the agent, one in each network.
#[derive(Debug)]
pub(super) struct Routes {
    sender: mpsc::Sender<Traced>,
    receiver: mpsc::Receiver<Traced>,
}

impl Routes {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(ANSWER_QUEUE);
        Self { sender, receiver }
    }

    /// Returns a future that traces the route. The caller runs it.
    pub(super) fn trace(
        &self,
        number: u32,
        to: SocketAddr,
        payload: Vec<u8>,
        most: u8,
        egress: &Arc<Egress>,
    ) -> impl Future<Output = ()> + Send + 'static {
        let egress = Arc::clone(egress);
        let sender = self.sender.clone();
        async move {
            let hops = route::trace(&egress, to, &payload, most).await;
            // The driver may be gone.
            let _ = sender.send((number, hops)).await;
        }
    }

    /// The next answer. Cancelling loses nothing.
    pub(super) async fn traced(&mut self) -> Traced {
        match self.receiver.recv().await {
            Some(traced) => traced,
            // This holds a sender itself.
            None => std::future::pending().await,
        }
    }
}
