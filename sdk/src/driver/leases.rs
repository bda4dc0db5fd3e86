//! The driver's side of leases (distributed locks).
//!
//! This module forwards requests and results between the application and the agent. It also
//! releases a lease when the application drops its handle.

use std::collections::HashMap;

use meetpoint_agent::{Input, LeaseNews, LeaseWish};
use tokio::sync::{mpsc, watch};

use super::Driver;
use crate::api::command::{DecisionReply, Granted, Hold, LeaseReply, WriteReply};
use crate::api::lease::LeaseError;

/// The channels to the application, for each lease.
pub(super) struct Leases {
    ends: HashMap<u32, End>,
    dropped: mpsc::UnboundedReceiver<u32>,
    drops: mpsc::UnboundedSender<u32>,
}

#[derive(Default)]
struct End {
    decided: Option<DecisionReply>,
    taken: Option<LeaseReply>,
    written: Option<WriteReply>,
    lost: watch::Sender<bool>,
}

impl Leases {
    pub(super) fn new() -> Self {
        let (drops, dropped) = mpsc::unbounded_channel();
        Self { ends: HashMap::new(), dropped, drops }
    }

    /// The next lease that the application no longer holds.
    pub(super) async fn dropped(&mut self) -> u32 {
        match self.dropped.recv().await {
            Some(lease) => lease,
            // This has a sender itself.
            None => std::future::pending().await,
        }
    }
}

impl Driver {
    pub(super) fn take_lease(&mut self, lease: u32, request: LeaseWish, reply: LeaseReply) {
        let end = End { taken: Some(reply), ..End::default() };
        self.leases.ends.insert(lease, end);
        self.feed(Input::Lease { lease, wish: request });
    }

    pub(super) fn decide(&mut self, lease: u32, request: LeaseWish, reply: DecisionReply) {
        self.leases.ends.insert(lease, End { decided: Some(reply), ..End::default() });
        self.feed(Input::Lease { lease, wish: request });
    }

    pub(super) fn write_lease(&mut self, lease: u32, state: Vec<u8>, reply: WriteReply) {
        if let Some(end) = self.leases.ends.get_mut(&lease) {
            end.written = Some(reply);
            self.feed(Input::Lease { lease, wish: LeaseWish::Write(state) });
        }
    }

    pub(super) fn end_lease(&mut self, lease: u32) {
        self.feed(Input::Lease { lease, wish: LeaseWish::End });
    }

    /// Releases what the application has dropped, before the node leaves.
    pub(super) fn end_dropped_leases(&mut self) {
        while let Ok(lease) = self.leases.dropped.try_recv() {
            self.end_lease(lease);
        }
    }

    pub(super) fn on_lease_update(&mut self, lease: u32, update: LeaseNews) {
        let Some(end) = self.leases.ends.get_mut(&lease) else { return };
        let refusal = match update {
            LeaseNews::Taken { token, state } => {
                let hold = Hold { lease, dropped: self.leases.drops.clone() };
                let granted = Granted { token, state, lost: end.lost.subscribe(), hold };
                if let Some(reply) = end.taken.take() {
                    // If the application no longer waits the lease is dropped here, and so released.
                    let _ = reply.send(Ok(granted));
                }
                return;
            }
            LeaseNews::Written(result) => {
                if let Some(reply) = end.written.take() {
                    let _ = reply.send(result);
                }
                return;
            }
            LeaseNews::Lost => {
                end.lost.send_replace(true);
                return;
            }
            LeaseNews::Decided(value) => {
                if let Some(reply) = self.leases.ends.remove(&lease).and_then(|end| end.decided) {
                    let _ = reply.send(Ok(value));
                }
                return;
            }
            LeaseNews::Held { id, name } => Some(LeaseError::Held { id, name }),
            LeaseNews::Refused(refusal) => Some(refusal.into()),
            LeaseNews::Ended => None,
        };
        let (Some(end), Some(refusal)) = (self.leases.ends.remove(&lease), refusal) else { return };
        match (end.taken, end.decided) {
            (Some(reply), _) => drop(reply.send(Err(refusal))),
            (None, Some(reply)) => drop(reply.send(Err(refusal))),
            (None, None) => {}
        }
    }
}
