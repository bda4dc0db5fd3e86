//! Leases: names that at most one node of a cluster holds at a time.

use std::time::Duration;

use meetpoint_agent::LeaseWish;
use meetpoint_proto::name::NameError;
use meetpoint_proto::wire::{
    LEASE_TTL_MS, MAX_DECISION_BYTES, MAX_FORGOTTEN, MAX_LEASE_STATE_BYTES, Refusal,
};
use meetpoint_proto::{Code, LeaseName, NodeId};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot, watch};

use super::command::{Command, Granted, Hold};
use super::protocol::Dialer;
use crate::clock::millis;

/// A name that this node holds, and no other node of the cluster. Made by [`Node::lease`](crate::Node::lease).
///
/// The lease is renewed automatically, also after a reconnect, and released when it is dropped. If the server can't be reached for too
/// long, the lease is [lost](Self::lost).
///
/// A program that was paused (by its system, a debugger, a machine that sleeps) may go on before it notices that its lease is lost. So
/// give the [token](Self::token) along with everything that the lease protects, and refuse what comes with a smaller token than the
/// largest one so far. The server does so for [`Lease::write`].
#[derive(Debug)]
pub struct Lease {
    name: LeaseName,
    token: u64,
    state: Vec<u8>,
    lost: watch::Receiver<bool>,
    commands: mpsc::Sender<Command>,
    hold: Hold,
}

/// Why a lease is not taken, or its state not stored.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LeaseError {
    /// The lease's name is invalid.
    #[error("invalid lease name: {0}")]
    Name(NameError),
    /// The TTL is out of bounds.
    #[error("invalid lease TTL: must be between 1 second and 1 hour")]
    Ttl,
    /// The state is too long.
    #[error("lease state is too large: {len} bytes (limit {MAX_LEASE_STATE_BYTES})")]
    State {
        /// The state's length in bytes.
        len: usize,
    },
    /// The value of a decision is too long, or too many are to be forgotten at once.
    #[error(
        "the decision value is too large (limit {MAX_DECISION_BYTES} bytes), or the list of decisions to \
         forget is too long (limit {MAX_FORGOTTEN})"
    )]
    Decision,
    /// Another node holds the lease, or this node by another [`Lease`].
    #[error("the lease is held by node {name}")]
    Held {
        /// The holder's key.
        id: NodeId,
        /// The holder's name.
        name: String,
    },
    /// The lease has ended, and nothing was stored.
    #[error("this node no longer holds the lease")]
    Lost,
    /// The server refuses it.
    #[error("{}: {}", .0.code, .0.hint)]
    Refused(Refusal),
    /// This node has left, or was rejected.
    #[error("this node has shut down; start a new one")]
    NodeEnded,
}

impl From<NameError> for LeaseError {
    fn from(error: NameError) -> Self {
        Self::Name(error)
    }
}

impl From<Refusal> for LeaseError {
    fn from(refusal: Refusal) -> Self {
        if refusal.code == Code::LeaseLost { Self::Lost } else { Self::Refused(refusal) }
    }
}

/// Stops waiting for a lease when its future is dropped.
struct Waiting<'a> {
    commands: &'a mpsc::Sender<Command>,
    lease: u32,
    is_answered: bool,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if !self.is_answered {
            // If the queue is full the lease is released as soon as it is taken.
            let _ = self.commands.try_send(Command::EndLease { lease: self.lease });
        }
    }
}

/// Takes a lease, and waits until it is free if that is wanted.
pub(crate) async fn take(
    dialer: &Dialer,
    name: &str,
    ttl: Duration,
    wait: bool,
) -> Result<Lease, LeaseError> {
    let name: LeaseName = name.parse()?;
    if !LEASE_TTL_MS.contains(&millis(ttl)) {
        return Err(LeaseError::Ttl);
    }
    let (lease, commands) = (dialer.number(), &dialer.commands);
    let (reply, answer) = oneshot::channel();
    let wish = LeaseWish::Take { name: name.clone(), ttl, wait };
    commands.send(Command::TakeLease { lease, wish, reply }).await.map_err(|_| LeaseError::NodeEnded)?;
    let mut waiting = Waiting { commands, lease, is_answered: false };
    let answer = answer.await;
    waiting.is_answered = true;
    let Granted { token, state, lost, hold } = answer.map_err(|_| LeaseError::NodeEnded)??;
    Ok(Lease { name, token, state, lost, commands: commands.clone(), hold })
}

/// Proposes a value for a name, and returns the first value that was written under it.
pub(crate) fn decide(
    dialer: Dialer,
    name: &str,
    value: &[u8],
    forget: &[&str],
) -> impl Future<Output = Result<Vec<u8>, LeaseError>> + Send + use<> {
    let wish = decision(name, value, forget);
    async move {
        let (reply, answer) = oneshot::channel();
        let command = Command::Decide { lease: dialer.number(), wish: wish?, reply };
        dialer.commands.send(command).await.map_err(|_| LeaseError::NodeEnded)?;
        answer.await.map_err(|_| LeaseError::NodeEnded)?
    }
}

fn decision(name: &str, value: &[u8], forget: &[&str]) -> Result<LeaseWish, LeaseError> {
    if value.len() > MAX_DECISION_BYTES || forget.len() > MAX_FORGOTTEN {
        return Err(LeaseError::Decision);
    }
    let forget = forget.iter().map(|name| name.parse()).collect::<Result<_, _>>()?;
    Ok(LeaseWish::Decide { name: name.parse()?, value: value.to_vec(), forget })
}

impl Lease {
    /// The lease's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// The fencing token. It is larger than that of every earlier holder.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.token
    }

    /// The state that was stored with the lease last, by this holder or an earlier one. Empty if none was.
    #[must_use]
    pub fn state(&self) -> &[u8] {
        &self.state
    }

    /// Waits until the lease is lost: it could not be renewed, the operator has broken it, or the node has ended. From the moment that
    /// this returns, a tenth of the TTL is left until another node can have the lease, unless the operator has broken it. Cancelling loses
    /// nothing.
    pub async fn lost(&self) {
        // The other end is gone when the node has ended.
        let _ = self.lost.clone().wait_for(|is_lost| *is_lost).await;
    }

    /// Stores something with the lease, for the next holder: at most 4 KiB, which replace the earlier state. The server takes it only from
    /// the present holder. While there is no server, this waits. The state of a cancelled call may be stored.
    ///
    /// # Errors
    /// [`LeaseError::Lost`] if the lease has ended: nothing was stored. After [`LeaseError::Refused`] it may have been.
    pub async fn write(&mut self, state: impl Into<Vec<u8>>) -> Result<(), LeaseError> {
        let state = state.into();
        if state.len() > MAX_LEASE_STATE_BYTES {
            return Err(LeaseError::State { len: state.len() });
        }
        let (reply, answer) = oneshot::channel();
        let command = Command::WriteLease { lease: self.hold.lease, state: state.clone(), reply };
        self.commands.send(command).await.map_err(|_| LeaseError::NodeEnded)?;
        answer.await.map_err(|_| LeaseError::NodeEnded)??;
        self.state = state;
        Ok(())
    }

    /// Releases the lease, and waits until the server has done so, or the lease has ended by itself. Cancelling ends only the wait.
    pub async fn release(self) {
        let Self { mut lost, hold, .. } = self;
        drop(hold);
        while lost.changed().await.is_ok() {}
    }
}
