//! Handles the input that the application sends through the node's handles.

use meetpoint_agent::Input;

use super::Driver;
use crate::api::command::Command;
use crate::sources::SourceEvent;

/// The maximum number of `connect` calls that wait for a head start. Further calls get none.
const MAX_HEAD_START_CALLERS: usize = 64;

impl Driver {
    pub(super) fn command(&mut self, command: Command) {
        match command {
            Command::Connect { peer, wait, reply, head_start } => {
                self.head_starts.retain(|(_, caller)| !caller.is_closed());
                if self.head_starts.len() < MAX_HEAD_START_CALLERS {
                    self.head_starts.push((peer.clone(), head_start));
                }
                self.connect(peer, wait, vec![reply]);
            }
            Command::Secrets(secrets) => {
                self.parts.servers.set_secrets(&secrets);
                self.feed(Input::Secrets(secrets));
            }
            Command::ProbeServer => self.feed(Input::ProbeServer),
            Command::ForgetCluster => self.feed(Input::ForgetCluster),
            Command::Server(url) => self.heard_of(&SourceEvent::of_seed(url)),
            Command::Members(report) => self.feed(Input::Members(report)),
            Command::Offers(offers) => self.feed(Input::Offers(offers)),
            // An error means that the application no longer waits.
            Command::ObservedAddrs(reply) => drop(reply.send(self.parts.agent.observed_addrs())),
            Command::IsDormant(reply) => _ = reply.send(self.parts.agent.is_dormant()),
            Command::Power(power) => self.power(power),
            Command::TakeLease { lease, wish, reply } => self.take_lease(lease, wish, reply),
            Command::Decide { lease, wish, reply } => self.decide(lease, wish, reply),
            Command::WriteLease { lease, state, reply } => self.write_lease(lease, state, reply),
            Command::EndLease { lease } => self.end_lease(lease),
            Command::EnterRoom { writer, metadata } => self.enter_room(writer, metadata),
            Command::Leave => {
                self.end_dropped_leases();
                self.feed(Input::Leave);
            }
        }
    }
}
