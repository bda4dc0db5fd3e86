//! Starts the [member relay](crate::relay::members) on demand, and sends its credentials to nodes.

use std::collections::BTreeSet;

use meetpoint_broker::ConnId;
use meetpoint_proto::wire::{MEMBER_RELAY_NAME, ServerMessage, StunAccess};
use meetpoint_proto::{ClusterName, PresenceId};
use meetpoint_relay::{StunObservation, StunRequest};
use tokio::sync::mpsc;
use tracing::error;

use super::BrokerTask;
use super::stun::StunQueue;
use crate::relay::members::MemberRelayContext;
use crate::service::broker_channel::Outgoing;
use crate::util::clock::UnixMs;

/// The broker's channels to the member relay. Both are closed while the relay is not running.
pub(super) struct MemberRelayLink {
    context: Option<MemberRelayContext>,
    pub(super) requests: StunQueue,
    pub(super) observations: mpsc::Receiver<StunObservation>,
    /// The public clusters whose members may all use the relay.
    shared_with: BTreeSet<ClusterName>,
}

impl MemberRelayLink {
    pub(super) fn new(context: Option<MemberRelayContext>) -> Self {
        Self {
            context,
            requests: StunQueue::new(mpsc::channel(1).0, 0),
            observations: mpsc::channel(1).1,
            shared_with: BTreeSet::new(),
        }
    }
}

impl BrokerTask {
    /// Sends its credential to a page on a private network, or to the peer of such a page.
    pub(super) fn offer_member_relay(&mut self, conn: ConnId, presence: PresenceId, until_unix_s: u64) {
        self.start_member_relay();

        if let Some(access) = self.sites.member_relay.issue(UnixMs::now(), &presence, until_unix_s) {
            let message = ServerMessage::MemberRelay(Box::new(access));
            self.deliver(conn, Outgoing::Message(Box::new(message)));
        }
    }

    /// Adds the password to the member relay's entry, if a member's sites include it.
    pub(super) fn authorize_member_relay(&mut self, access: &mut StunAccess) {
        let is_member_relay = |site: &&mut StunAccess| site.seed.as_deref() == Some(MEMBER_RELAY_NAME);
        if let Some(site) = access.others.iter_mut().find(is_member_relay) {
            self.start_member_relay();
            self.sites.member_relay.add_password(UnixMs::now(), site);
        }
    }

    /// Records whether all members of a public cluster may use the member relay.
    pub(super) fn share_member_relay(&mut self, cluster: &ClusterName, is_shared: bool) {
        let link = &mut self.member_relay;
        if is_shared {
            link.shared_with.insert(cluster.clone());
        } else if link.shared_with.remove(cluster) {
            // Credentials stay valid, but the relay only forwards between introduced pairs.
            for presence in self.broker.sessions_of(cluster) {
                link.requests.tell(StunRequest::Ended { presence });
            }
        }
    }

    /// Passes an event on to the member relay, unless it introduces nodes that may not use it.
    pub(super) fn notify_member_relay(&mut self, cluster: &ClusterName, request: StunRequest) {
        let is_allowed = match request {
            StunRequest::Introduced { a, b, lifetime } if !lifetime.is_zero() => {
                self.member_relay.shared_with.contains(cluster)
                    || self.broker.sessions_need_member_relay(a, b)
            }
            _ => true,
        };

        if is_allowed {
            self.member_relay.requests.tell(request);
        }
    }

    /// Starts the relay, unless it is running.
    fn start_member_relay(&mut self) {
        let link = &mut self.member_relay;
        let Some(context) = link.context.as_ref().filter(|_| link.observations.is_closed()) else { return };

        match self.sites.member_relay.start(context) {
            Ok(channels) => {
                link.requests = StunQueue::new(channels.requests, self.broker.limits().nodes);
                link.observations = channels.observations;
            }
            Err(error) => error!(%error, "failed to start the member relay"),
        }
    }
}
