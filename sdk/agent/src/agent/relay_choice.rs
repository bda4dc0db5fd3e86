//! Schedules relay latency measurements and reports the results to help the server choose a relay.

use std::net::IpAddr;

use meetpoint_proto::wire::{ClientMessage, MAX_OTHER_SITES, MAX_RELAYS, StunAccess, TAKES_RELAY_CHOICE};
use web_time::Instant;

use super::Agent;
use super::sites::{RelayList, Sites};
use crate::path;

impl Agent {
    pub(super) fn server_chooses_relays(&self) -> bool {
        self.control.is_member()
            && !self.env.is_page
            && self.membership.as_ref().is_some_and(|server| server.revision >= TAKES_RELAY_CHOICE)
    }

    pub(super) fn has_relay_choice(&self) -> bool {
        self.server_chooses_relays() && self.sites.has_several_relays()
    }

    pub(super) fn relays_listed(
        &mut self,
        now: Instant,
        mut servers: Vec<StunAccess>,
        mut closed: Vec<IpAddr>,
    ) {
        let Some(membership) = &self.membership else { return };
        servers.truncate(MAX_OTHER_SITES);
        closed.truncate(MAX_RELAYS);
        let has_other_servers = servers != self.relay_list.servers;
        self.relay_list = RelayList { servers, closed, members: self.relay_list.members.take() };
        if has_other_servers {
            self.sites = Sites::new(membership, &self.network, &self.relay_list, self.env.is_page);
        }
        self.choose_relay();
        self.replace_relays(now);
        if has_other_servers {
            self.feed_paths(now, || path::Input::NewRelays);
        }
    }

    /// Starts a round of measurements if one is due, unless its mappings would spoil a prediction of ports.
    pub(super) fn survey_relays(&mut self, now: Instant) {
        if !self.nat.is_settled()
            || !self.has_relay_choice()
            || !self.survey.is_due(self.env.keepalive.last_beat().unwrap_or(now), &self.sites.relays)
        {
            return;
        }
        let is_sequential = self.nat.is_sequential();
        if self.budget.is_guessing(now) || (is_sequential && self.tickets.has_active()) {
            return;
        }
        let has_socket = self.network.has_uplink(false) || self.network.has_uplink(true);
        let over_streams = !has_socket || self.relays.is_udp_blocked();
        self.survey.start(now, &mut self.env, &self.network, &self.sites.relays, over_streams);
        if is_sequential {
            self.nat.start(&mut self.env, &self.network, now);
        }
    }

    pub(super) fn run_survey(&mut self, now: Instant) {
        if self.survey.advance(now, &mut self.env) {
            self.send_relay_rtts();
        }
    }

    /// Repeats the round trips and the relayed paths, for a server that may not know them.
    pub(super) fn report_relays(&mut self, now: Instant) {
        self.send_relay_rtts();
        self.feed_paths(now, || path::Input::NewRelays);
    }

    fn send_relay_rtts(&mut self) {
        let rtts = self.survey.report();
        if self.server_chooses_relays() && !rtts.is_empty() {
            self.env.send(ClientMessage::RelayRtts { rtts });
        }
    }
}
