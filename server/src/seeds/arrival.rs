//! Recognises this server's own public address behind a router without hairpinning.
//!
//! The server cannot connect to such an address, so it cannot verify the seed. A node from the
//! internet that requests this address and arrives here shows where the address leads. Because a
//! `Host` header can be forged, this evidence pins no key: it applies only to a seed that has never
//! proven one, and the verifier continues, so that a real proof replaces it.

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
