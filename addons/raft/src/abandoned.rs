//! Protects a recovered server from the servers that the recovery has left behind.
//!
//! Raft covers an ordinary removal. A recovery bypasses Raft: the abandoned servers may still form
//! a majority of the old membership and elect a leader. The recovered server therefore stores their
//! ids and rejects their requests. It is the only server that they can address, because all later
//! members have new ids.

use std::collections::BTreeSet;
use std::io;

use openraft::type_config::alias::LeaderIdOf;

use crate::ABANDONED;
use crate::log::Log;
use crate::rpc::{Request, Response};
use crate::types::{Confirmed, LogId, Membership, Metrics, Types};

/// The servers that `meetpoint servers recover` has left behind.
#[derive(Debug, Clone, Default)]
pub(crate) struct Abandoned(pub(crate) BTreeSet<u64>);

impl Abandoned {
    pub(crate) async fn load(log: &Log) -> io::Result<Self> {
        Ok(Self(log.note(ABANDONED).await?.unwrap_or_default()))
    }

    /// The response to a request from an abandoned server. `None` for any other sender.
    pub(crate) fn reject(&self, request: &Request, own: &Metrics) -> Option<Response> {
        request.sender().filter(|sender| self.0.contains(sender))?;
        if !matches!(request, Request::Confirmed(_)) {
            return Some(Response::Failed(
                "this server was removed by `meetpoint servers recover`".to_owned(),
            ));
        }

        // The sender's log may be ahead of this one, but a recovery is final. The highest possible
        // id makes the sender accept this membership, also if it runs an earlier release.
        let final_id = LogId::new(LeaderIdOf::<Types> { term: u64::MAX, node_id: own.id }, 0);
        let members = Membership::new(Some(final_id), own.membership_config.membership().clone());
        Some(Response::Confirmed(Confirmed::default(), members))
    }
}

/// Whether a candidate can only be stale: this server is the only voter and does not know it.
pub(crate) fn is_stranger(candidate: u64, now: &Metrics) -> bool {
    now.membership_config.voter_ids().eq([now.id]) && now.membership_config.get_node(&candidate).is_none()
}
