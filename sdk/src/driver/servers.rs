//! Keeps the agent's list of servers up to date.

use meetpoint_agent::Input;
use meetpoint_proto::SeedAddr;
use meetpoint_proto::host_proof::HostTrust;
use meetpoint_proto::secret::channel::MAX_SEEDS;

use super::Driver;
use crate::ServerUrl;
use crate::sources::SourceEvent;
use crate::sources::pool::PoolChange;

impl Driver {
    /// Replaces the known seeds with those of a verified welcome. Foreign servers and older
    /// releases list none, in which case the known seeds are kept.
    pub(super) fn learn_servers(&mut self) {
        let (seeds, trust) = self.link.take_welcome_seeds();
        if self.parts.agent.is_at_home() {
            self.update_trust(&seeds, trust.as_ref());
        }
        if !seeds.is_empty() {
            self.replace_servers(&seeds);
        }
    }

    /// Applies what the home server has said about the hosts of its seeds.
    pub(super) fn update_trust(&self, seeds: &[String], trust: Option<&HostTrust>) {
        if let Some(trust) = trust {
            self.parts.servers.pins().update(trust, parse(seeds));
        }
    }

    /// Replaces the seeds that the server has listed before.
    pub(super) fn replace_servers(&mut self, seeds: &[String]) {
        let Some(current) = self.parts.servers.get(self.link.server()) else { return };
        let urls: Vec<String> = parse(seeds).map(|seed| current.server.sibling(&seed).to_string()).collect();

        let former = self.parts.shared.replace_known_servers(urls.clone());
        for url in former.into_iter().filter(|url| !urls.contains(url)) {
            self.on_source_event(&SourceEvent::left_out_of_welcome(url));
        }
        for url in urls {
            self.on_source_event(&SourceEvent::of_welcome(url));
        }
    }

    /// Adds the addresses that the server offers instead of its loopback address.
    ///
    /// The server also sees a loopback address when a reverse proxy is not configured as trusted. A
    /// node behind that proxy ignores the redirect, so that the user gets an error about the proxy.
    pub(super) fn follow_redirect(&mut self, seeds: &[String]) {
        let Some(current) = self.parts.servers.get(self.link.server()) else { return };
        if !current.server.is_loopback() {
            return;
        }

        // Another port is another listener, which may not accept plain HTTP.
        let url_of = |seed: SeedAddr| {
            if seed.port == current.server.port {
                current.server.sibling(&seed)
            } else {
                ServerUrl::of_seed(&seed, false)
            }
        };
        let urls: Vec<ServerUrl> = parse(seeds).map(url_of).collect();
        for url in urls {
            self.on_source_event(&SourceEvent::of_seed(url.to_string()));
        }
    }

    /// Applies a change that a source has reported.
    pub(super) fn on_source_event(&mut self, event: &SourceEvent) {
        let Some(PoolChange { server, rank, label }) = self.parts.servers.apply(event, self.link.server())
        else {
            return;
        };

        if let Some(label) = label {
            self.parts.failures.add(server, label);
        }
        self.feed(Input::Server { server, rank });
    }
}

fn parse(seeds: &[String]) -> impl Iterator<Item = SeedAddr> {
    // A page only uses the URLs that it was given, because it cannot pin a seed's certificate.
    let limit = if cfg!(target_family = "wasm") { 0 } else { MAX_SEEDS };
    seeds.iter().take(limit).filter_map(|seed| seed.parse().ok())
}
