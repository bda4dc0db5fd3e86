//! Leases, which are named locks that at most one node in a cluster holds at a time.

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
use super::dialer::Dialer;
use crate::clock::millis;

/// A named, cluster-wide lock that this node holds exclusively.
///
/// Acquire a lease with [`Node::lease`] or [`Node::try_lease`]. It is renewed automatically,
/// including after a reconnect, and is released when this value is dropped. If the server is
/// unreachable for too long, the lease is [lost](Self::lost).
///
/// # Fencing
///
/// A process can be paused, for example by a debugger or because the machine goes to sleep. When it
/// resumes, it may keep working for a moment before it notices that it has lost the lease. To guard
/// against this, send the [fencing token](Self::token) with every request to the protected
/// resource, and have the resource reject any token that is lower than the highest one it has seen.
/// The server does this automatically for [`Lease::write`].
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
///
/// let mut lease = node.lease("nightly-report", Duration::from_secs(10)).await?;
/// println!("resuming after {}", String::from_utf8_lossy(lease.state()));
///
/// // Save progress for the next holder.
/// lease.write("page 7").await?;
/// lease.release().await;
/// # Ok(())
/// # }
/// ```
///
/// [`Node::lease`]: crate::Node::lease
/// [`Node::try_lease`]: crate::Node::try_lease
#[derive(Debug)]
pub struct Lease {
    name: LeaseName,
    token: u64,
    state: Vec<u8>,
    lost: watch::Receiver<bool>,
    commands: mpsc::Sender<Command>,
    hold: Hold,
}

/// An error returned by an operation on a lease or by [`Node::decide`].
///
/// [`Node::decide`]: crate::Node::decide
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LeaseError {
    /// The name of the lease or decision is invalid.
    #[error("invalid lease name: {0}")]
    Name(NameError),
    /// The time to live (TTL) is not between one second and one hour.
    #[error("invalid lease TTL: must be between 1 second and 1 hour")]
    Ttl,
    /// The state passed to [`Lease::write`] is larger than 4 KiB.
    #[error("lease state is too large: {len} bytes (limit {MAX_LEASE_STATE_BYTES})")]
    State {
        /// The size of the state, in bytes.
        len: usize,
    },
    /// The value passed to [`Node::decide`] is longer than 255 bytes, or the list of decisions to
    /// forget contains more than 64 names.
    ///
    /// [`Node::decide`]: crate::Node::decide
    #[error(
        "invalid arguments to `decide`: `value` is limited to {MAX_DECISION_BYTES} bytes and \
         `forget` to {MAX_FORGOTTEN} names"
    )]
    Decision,
    /// The lease is already held, either by another node or by another [`Lease`] on this node.
    #[error("the lease is held by node {name}")]
    Held {
        /// The ID of the node that holds the lease.
        id: NodeId,
        /// The name of the node that holds the lease.
        name: String,
    },
    /// This node no longer holds the lease, so the operation had no effect.
    #[error("this node no longer holds the lease")]
    Lost,
    /// The request was rejected. The [`Refusal`] contains the reason.
    #[error("{}: {}", .0.code, .0.hint)]
    Refused(Refusal),
    /// This node has shut down.
    #[error("this node has shut down; start a new one")]
    NodeEnded,
}

impl LeaseError {
    /// Returns `true` if the same call may succeed later without a change of configuration.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Refused(refusal) => refusal.code.is_transient(),
            Self::Held { .. } => true,
            _ => false,
        }
    }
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

/// A guard that cancels a pending lease request when the future is dropped.
struct Waiting<'a> {
    commands: &'a mpsc::Sender<Command>,
    lease: u32,
    is_answered: bool,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if !self.is_answered {
            // If the command queue is full, the lease is instead released as soon as it is granted.
            let _ = self.commands.try_send(Command::EndLease { lease: self.lease });
        }
    }
}

/// Acquires a lease. If `wait` is `true`, waits until the lease is available.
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
    let request = LeaseWish::Take { name: name.clone(), ttl, wait };
    commands.send(Command::TakeLease { lease, request, reply }).await.map_err(|_| LeaseError::NodeEnded)?;
    let mut waiting = Waiting { commands, lease, is_answered: false };
    let answer = answer.await;
    waiting.is_answered = true;
    let Granted { token, state, lost, hold } = answer.map_err(|_| LeaseError::NodeEnded)??;
    Ok(Lease { name, token, state, lost, commands: commands.clone(), hold })
}

/// Proposes a value for a decision and returns the value that was chosen.
pub(crate) fn decide(
    dialer: Dialer,
    name: &str,
    value: &[u8],
    forget: &[&str],
) -> impl Future<Output = Result<Vec<u8>, LeaseError>> + Send + use<> {
    let request = decision(name, value, forget);
    async move {
        let (reply, answer) = oneshot::channel();
        let command = Command::Decide { lease: dialer.number(), request: request?, reply };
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
    /// Returns the name of the lease.
    #[must_use]
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// Returns the fencing token, which is higher than any previous holder's token.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Returns the state that was last stored with [`Lease::write`], by this holder or a previous
    /// one.
    ///
    /// The slice is empty if no state has been stored.
    #[must_use]
    pub fn state(&self) -> &[u8] {
        &self.state
    }

    /// Waits until this node loses the lease.
    ///
    /// This happens if the lease cannot be renewed, if the operator revokes it with
    /// `meetpoint leases remove`, or if the node shuts down. Other nodes must then wait one tenth of
    /// the TTL before they can acquire the lease, which gives you time to stop your work. This
    /// grace period does not apply if the operator revoked the lease.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(lease: meetpoint::Lease) -> Result<(), Box<dyn std::error::Error>> {
    /// # async fn run_job() {}
    /// tokio::select! {
    ///     () = run_job() => println!("the job is done"),
    ///     () = lease.lost() => println!("lost the lease, so the job was stopped"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn lost(&self) {
        // The sender is dropped when the node shuts down, which also means that the lease is lost.
        let _ = self.lost.clone().wait_for(|is_lost| *is_lost).await;
    }

    /// Stores state with the lease, replacing any previous state.
    ///
    /// The next holder can read it with [`Lease::state`]. The server accepts writes only from the
    /// current holder. If the node is disconnected from the server, this call waits until it
    /// reconnects.
    ///
    /// # Errors
    ///
    /// - [`LeaseError::State`] if the state is larger than 4 KiB.
    /// - [`LeaseError::Lost`] if this node no longer holds the lease. The state was not stored.
    /// - [`LeaseError::Refused`] if the server returned an error. The state may have been stored
    ///   anyway.
    /// - [`LeaseError::NodeEnded`] if this node has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If it is canceled, the server may still store the new state,
    /// while [`Lease::state`] continues to return the old one.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(mut lease: meetpoint::Lease) -> Result<(), Box<dyn std::error::Error>> {
    /// lease.write("page 7").await?;
    /// assert_eq!(lease.state(), b"page 7");
    /// # Ok(())
    /// # }
    /// ```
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

    /// Releases the lease and waits until the server confirms the release or the lease expires.
    ///
    /// Dropping the lease also releases it, but does not wait.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. The lease is released even if the future is dropped.
    pub async fn release(self) {
        let Self { mut lost, hold, .. } = self;
        drop(hold);
        while lost.changed().await.is_ok() {}
    }
}
