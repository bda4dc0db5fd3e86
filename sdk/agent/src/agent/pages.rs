//! Runs the agent in a *page* (a node in a web browser), and connects any node to the member relay.
//!
//! A page has no UDP socket, and can only connect to the server whose URL it was given. It
//! allocates immediately after joining, and does not measure or select other relays.
//!
//! On a private network without another relay, a page and its peer both use the *member relay*. It
//! is reached at the address of the control channel, so its traffic stays in that network.

use meetpoint_proto::wire::{MEMBER_RELAY_IP, MEMBER_RELAY_NAME, StunAccess};
use web_time::Instant;

use super::Agent;
use super::sites::Sites;

impl Agent {
    /// Declares that this node is a page. Call this before the first input.
    pub fn set_page(&mut self) {
        self.env.is_page = true;
    }

    /// Handles a credential for the member relay by creating or renewing an allocation there.
    pub(super) fn on_member_relay(&mut self, now: Instant, access: StunAccess) {
        let Some(membership) = &self.membership else { return };

        // Ignore any addresses, so that a server cannot direct a private node to another host.
        let StunAccess { username, password, stream_nonce, .. } = access;
        self.relay_list.members = Some(StunAccess {
            username,
            password,
            stream_nonce,
            relay: vec![MEMBER_RELAY_IP],
            seed: Some(MEMBER_RELAY_NAME.to_owned()),
            ..StunAccess::default()
        });
        self.sites = Sites::new(membership, &self.network, &self.relay_list, self.env.is_page);

        self.choose_relay();
        self.relays.renew();
        self.relays.home.skip_udp();
        self.ensure_relay(now);
    }
}
