//! Decides how the node reacts when a server rejects it.
//!
//! Depending on the error code, the node retries later, tries another server or stops permanently.

use meetpoint_proto::Code;
use meetpoint_proto::wire::Refusal;
use web_time::Instant;

use super::{Control, Step, passes};
use crate::api::Ended;
use crate::env::Env;

/// Permanent errors, which retrying cannot fix. The type of message that carries the error makes no
/// difference.
///
/// All other errors are retried. These include a server being full, restarting or out of disk
/// space, as well as unrecognized codes from a newer server.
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
    Code::OriginNotAllowed,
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

/// Permanent errors that are specific to one server. Another server may still accept the node.
///
/// For example, the server might not host this cluster, might require a certificate that the node
/// does not have yet, or might use a different protocol version.
const SERVER_REFUSALS: &[Code] = &[Code::NotHome, Code::UnknownCluster, Code::ProtocolVersion];
/// Permanent errors that are specific to the node's source address. The node may still be accepted
/// if it reaches the cluster through another server address.
const ADDRESS_REFUSALS: &[Code] = &[Code::LoopbackInPublicCluster, Code::PublicNodeInPrivateCluster];

impl Control {
    /// Disconnects from a server that has violated the protocol or failed to authenticate. The node
    /// itself is not at fault, so it tries again.
    pub(super) fn reject_server(&mut self, env: &mut Env, now: Instant, refusal: Refusal) -> Step {
        env.counters.control_refused += 1;
        self.handle_disconnect(env, now, Some(refusal))
    }

    /// Handles an attempt that an overloaded server has closed before the handshake.
    pub(crate) fn on_shed(&mut self, env: &mut Env, now: Instant) -> Step {
        self.servers.mark_overloaded();
        self.on_closed(env, now)
    }

    /// Handles a rejection from the server.
    pub(super) fn handle_refusal(&mut self, env: &mut Env, now: Instant, refusal: Refusal) -> Step {
        // A server that ignores the pass (JWT) and requires a token is too old to support passes.
        if env.pass.is_some() && refusal.code == Code::TokenRequired {
            return self.handle_refusal(env, now, passes::unsupported());
        }
        if env.pass.is_some() && self.needs_other_pass(&refusal) {
            if refusal.code == Code::PassExpired {
                self.passes.note_expired(env);
            }
            self.withdraw_pass();
            self.fetch_pass(env);
            return self.handle_disconnect(env, now, Some(refusal));
        }

        if refusal.code == Code::SessionRevoked {
            self.servers.forget_session();
        }

        let is_server_specific = SERVER_REFUSALS.contains(&refusal.code);
        if (is_server_specific || ADDRESS_REFUSALS.contains(&refusal.code)) && self.servers.others() > 0 {
            self.servers.mark_unusable(is_server_specific);
            return self.handle_disconnect(env, now, Some(refusal));
        }

        if FINAL_REFUSALS.contains(&refusal.code) {
            return self.terminate(env, Ended::Rejected(refusal));
        }
        self.handle_disconnect(env, now, Some(refusal))
    }

    /// Stops the node after a change to the cluster has made it ineligible for membership.
    pub(crate) fn quit(&mut self, env: &mut Env, refusal: Refusal) -> Step {
        self.terminate(env, Ended::Rejected(refusal))
    }
}
