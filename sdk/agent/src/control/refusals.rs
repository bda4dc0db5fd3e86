//! Classifies refusals: the node tries again, tries another server, or ends.

use std::time::Instant;

use meetpoint_proto::Code;
use meetpoint_proto::wire::Refusal;

use super::{Control, Step, passes};
use crate::api::Ended;
use crate::env::Env;

/// Refusals after which trying again can't help, whatever message brings them. All others (a
/// server that is full, restarting, out of disk, or newer than this node) are retried.
const FINAL_REFUSALS: &[Code] = &[
    Code::BadMessage,
    Code::FrameTooLarge,
    Code::OutOfOrder,
    Code::ProtocolVersion,
    Code::BadName,
    Code::UnknownCluster,
    Code::NameTaken,
    Code::BadSignature,
    Code::TokenRequired,
    Code::BadToken,
    Code::TokenScope,
    Code::NameNotAllowed,
    Code::BadSecret,
    Code::BadPass,
    Code::LockedOut,
    Code::NotHome,
    Code::Replaced,
    Code::KeyInUse,
    Code::Removed,
    Code::PublicNodeInPrivateCluster,
    Code::PrivateNodeInPublicCluster,
    Code::DeclaredPrivateInPublicCluster,
    Code::DeclaredPublicButPrivate,
    Code::DeclaredPrivateButPublic,
    Code::LoopbackInPublicCluster,
    Code::Unreachable,
    Code::NodeAddrMismatch,
    Code::ClusterTypeMismatch,
];

/// Final refusals that concern only the server that says so, if the node knows others: it does not serve this cluster,
/// or only its members and the node has no certificate yet, or it is of another version.
const LOCAL_REFUSALS: &[Code] = &[Code::NotHome, Code::UnknownCluster, Code::ProtocolVersion];
/// Final refusals that concern only the address by which the node has come, if it knows others.
const ADDRESS_REFUSALS: &[Code] = &[Code::LoopbackInPublicCluster, Code::PublicNodeInPrivateCluster];

impl Control {
    /// The server broke the protocol or could not prove itself: not a verdict on this node.
    pub(super) fn distrust(&mut self, env: &mut Env, now: Instant, refusal: Refusal) -> Step {
        env.counters.control_refused += 1;
        self.lose(env, now, Some(refusal))
    }

    pub(super) fn refused(&mut self, env: &mut Env, now: Instant, refusal: Refusal) -> Step {
        if env.pass.is_some() && refusal.code == Code::TokenRequired {
            return self.refused(env, now, passes::unsupported());
        }
        if env.pass.is_some() && self.needs_other_pass(&refusal) {
            self.withdraw_pass();
            self.fetch_pass(env);
            return self.lose(env, now, Some(refusal));
        }
        if refusal.code == Code::SessionRevoked {
            self.servers.forget_session();
        }
        let is_foreign = LOCAL_REFUSALS.contains(&refusal.code);
        if (is_foreign || ADDRESS_REFUSALS.contains(&refusal.code)) && self.servers.others() > 0 {
            self.servers.note_unfit(is_foreign);
            return self.lose(env, now, Some(refusal));
        }
        if FINAL_REFUSALS.contains(&refusal.code) {
            return self.end(env, Ended::Rejected(refusal));
        }
        self.lose(env, now, Some(refusal))
    }

    /// Ends the node, because it can't be a member of the cluster after the cluster's change.
    pub(crate) fn quit(&mut self, env: &mut Env, refusal: Refusal) -> Step {
        self.end(env, Ended::Rejected(refusal))
    }
}
