//! Decides how the node reacts when a server rejects it.
//!
//! Only a decision about the node's identity or credentials is always final. Any other check can
//! fail because of a passing condition, such as a short loss of UDP or a server that was started
//! with the wrong settings. Failing such a check only stops a node that has never passed it, which
//! suggests a mistake in its configuration. All other errors are retried, including unrecognized
//! codes from a newer server.

use meetpoint_proto::rules::Found;
use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{Code, EffectiveNetwork};
use web_time::{Duration, Instant};

use super::{Control, Step, passes};
use crate::api::{Ended, Event};
use crate::env::Env;

/// Decisions about the node's identity or credentials. The type of message that carries the error
/// makes no difference.
const FINAL_REFUSALS: &[Code] = &[
    Code::BadName,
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
    Code::Replaced,
    Code::KeyInUse,
    Code::Removed,
];

/// The checks that the server speaks the node's protocol and hosts its cluster. A node has passed
/// them once it has joined.
const HANDSHAKE_CHECKS: &[Code] = &[
    Code::BadMessage,
    Code::FrameTooLarge,
    Code::OutOfOrder,
    Code::ProtocolVersion,
    Code::UnknownCluster,
    Code::NotHome,
    Code::ClusterTypeMismatch,
];

/// Errors that are specific to one server. Another server may still accept the node.
///
/// For example, the server might not host this cluster, might require a certificate that the node
/// does not have yet, or might use a different protocol version.
const SERVER_REFUSALS: &[Code] = &[Code::NotHome, Code::UnknownCluster, Code::ProtocolVersion];
/// Errors that are specific to the node's source address. The node may still be accepted if it
/// reaches the cluster through another server address.
const ADDRESS_REFUSALS: &[Code] = &[Code::LoopbackInPublicCluster, Code::PublicNodeInPrivateCluster];

/// How long a member that was offline during an upgrade has to pass its first check. This matches
/// the probation that the server grants to the members that were online.
const MISSED_PROBATION: Duration = Duration::from_secs(60);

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
    pub(crate) fn handle_refusal(&mut self, env: &mut Env, now: Instant, refusal: Refusal) -> Step {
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

        // Deleting a cluster also deletes the credentials of its members.
        let is_deleted = refusal.code == Code::UnknownCluster && self.is_at_home();
        if is_deleted || FINAL_REFUSALS.contains(&refusal.code) {
            return self.terminate(env, Ended::Rejected(refusal));
        }
        if !is_check(refusal.code) {
            return self.handle_disconnect(env, now, Some(refusal));
        }
        if self.has_passed(refusal.code) || self.is_owed_probation(now, refusal.code) {
            return self.retry_check(env, now, refusal);
        }

        let is_server_specific = SERVER_REFUSALS.contains(&refusal.code);
        if (is_server_specific || ADDRESS_REFUSALS.contains(&refusal.code)) && self.servers.others() > 0 {
            self.servers.mark_unusable(is_server_specific);
            return self.handle_disconnect(env, now, Some(refusal));
        }
        self.terminate(env, Ended::Rejected(refusal))
    }

    /// Records that the node satisfies the admission rules for this effective network.
    pub(crate) fn note_admission(&mut self, effective: EffectiveNetwork) {
        self.has_passed_public |= effective == EffectiveNetwork::Public;
        self.failing_since = None;
    }

    /// Returns whether the node has passed the check that it now fails with `code`.
    ///
    /// An upgrade of the cluster brings a new check. A downgrade does not, because a server is
    /// private whenever it is started without its public address.
    fn has_passed(&self, code: Code) -> bool {
        let is_public_check = code.is_network_check() && code != Code::PublicNodeInPrivateCluster;
        if is_public_check { self.has_passed_public } else { self.was_member }
    }

    /// Returns whether a member that has missed the upgrade may still wait for UDP.
    fn is_owed_probation(&self, now: Instant, code: Code) -> bool {
        code == Code::Unreachable
            && self.may_have_missed_upgrade
            && self.failing_since.is_none_or(|since| now < since + MISSED_PROBATION)
    }

    /// Reports what a failed check reveals, and tries again after the usual backoff.
    fn retry_check(&mut self, env: &mut Env, now: Instant, refusal: Refusal) -> Step {
        if refusal.code == Code::PublicNodeInPrivateCluster {
            env.report_network(EffectiveNetwork::Private);
        }
        if refusal.code.is_network_check() && self.failing_since.is_none() {
            let Found { class, evidence, relayed } = Found::without_udp(false);
            env.event(Event::Classified { class, evidence, observed: None, relayed });
            self.failing_since = Some(now);
        }

        self.servers.pass_over(SERVER_REFUSALS.contains(&refusal.code));
        self.handle_disconnect(env, now, Some(refusal))
    }
}

/// Returns whether `code` reports a check that depends on the network or the server's settings.
pub(super) fn is_check(code: Code) -> bool {
    code.is_network_check() || HANDSHAKE_CHECKS.contains(&code)
}
