//! Confirms this server's public address when the server is behind a router that does not support
//! hairpinning.
//!
//! Without hairpinning, the server cannot connect to its own public address, so it cannot probe
//! that seed address as it normally would. However, if a node on the internet sends a request to
//! the address and the request arrives here, the address must point to this server.
//!
//! Because the `Host` header can be forged, this evidence is never used to pin a key. It is only
//! used for seeds whose key has never been verified. The verifier keeps probing such a seed, and a
//! successful probe takes precedence.

use std::net::IpAddr;

use meetpoint_proto::{SeedAddr, addr};
use tracing::info;

use super::linker::Linker;
use crate::store::seeds::SeedRow;
use crate::types::seed_host::Checked;

const HTTPS_PORT: u16 = 443;

impl Linker {
    /// Records that a node at `source` has reached this server with this `Host` header.
    pub(crate) async fn note_arrival(&self, source: IpAddr, host: &str) {
        if !addr::is_public(source) || self.service.is_leaderless() {
            return;
        }

        let clusters = self.service.cache().clusters();
        for cluster in clusters.values() {
            // The verifier needs no help with an address that the server knows as its own.
            let is_news = |seed: &&SeedRow| {
                seed.awaits_arrival() && is_host_of(&seed.addr, host) && !self.sites.is_here(seed)
            };
            let seeds: Vec<SeedRow> = cluster.seeds.iter().filter(is_news).cloned().collect();
            for seed in seeds {
                info!(
                    cluster = %cluster.name,
                    seed = %seed.addr,
                    "seed address confirmed by an incoming node connection"
                );
                self.note(&cluster.name, seed, Checked::Arrived).await;
            }
        }
    }
}

fn is_host_of(seed: &SeedAddr, host: &str) -> bool {
    let name = seed.host.to_string();
    host.eq_ignore_ascii_case(&format!("{name}:{}", seed.port))
        || (seed.port == HTTPS_PORT && host.eq_ignore_ascii_case(&name))
}
