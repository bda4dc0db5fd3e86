//! Starts the [member relay](crate::relay::members) on demand, and sends its credentials to nodes.

use meetpoint_broker::ConnId;
use meetpoint_proto::PresenceId;
use meetpoint_proto::wire::ServerMessage;
use meetpoint_relay::StunObservation;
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
}

impl MemberRelayLink {
    pub(super) fn new(context: Option<MemberRelayContext>) -> Self {
        Self { context, requests: StunQueue::new(mpsc::channel(1).0, 0), observations: mpsc::channel(1).1 }
    }
}

impl BrokerTask {
    /// Sends a member its credential, after starting the relay if necessary.
    pub(super) fn offer_member_relay(&mut self, conn: ConnId, presence: PresenceId, until_unix_s: u64) {
        let relay = &self.sites.member_relay;
        let link = &mut self.member_relay;
        if link.observations.is_closed()
            && let Some(context) = &link.context
        {
            match relay.start(context) {
                Ok(channels) => {
                    link.requests = StunQueue::new(channels.requests, self.broker.limits().nodes);
                    link.observations = channels.observations;
                }
                Err(error) => return error!(%error, "failed to start the member relay"),
            }
        }

        if let Some(access) = relay.issue(UnixMs::now(), &presence, until_unix_s) {
            let message = ServerMessage::MemberRelay(Box::new(access));
            self.deliver(conn, Outgoing::Message(Box::new(message)));
        }
    }
}
