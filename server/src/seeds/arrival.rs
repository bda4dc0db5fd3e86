//! Confirms this server's public address when the server is behind a router that does not support
//! hairpinning.
//!
//! Normally, the server verifies a seed by connecting to it. Without hairpinning, this fails when
//! the seed's address is the server's own public address. However, if a node on the internet sends
//! a request to the address and the request arrives here, the address must point to this server.
//!
//! Because the `Host` header can be forged, this evidence is never used to pin a key. It applies
//! only to seeds that have no verified key yet. The verifier keeps probing these seeds, and a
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
                seed.needs_inbound_confirmation()
                    && is_host_of(&seed.addr, host)
                    && !self.sites.has_local_address(seed)
            };
            let seeds: Vec<SeedRow> = cluster.seeds.iter().filter(is_news).cloned().collect();
            for seed in seeds {
                info!(
                    cluster = %cluster.name,
                    seed = %seed.addr,
                    "seed address confirmed by an incoming node connection"
                );
                self.save_verification(&cluster.name, seed, Checked::Arrived).await;
            }
        }
    }
}

fn is_host_of(seed: &SeedAddr, host: &str) -> bool {
    let name = seed.host.to_string();
    host.eq_ignore_ascii_case(&format!("{name}:{}", seed.port))
        || (seed.port == HTTPS_PORT && host.eq_ignore_ascii_case(&name))
}
