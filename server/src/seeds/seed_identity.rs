//! This server's identity as a seed: its key, its addresses, and the signed proofs that tie the key
//! to an address.

use std::net::SocketAddr;

use ed25519_dalek::SigningKey;
use meetpoint_proto::id::Nonce;
use meetpoint_proto::vouch::SeedProof;
use meetpoint_proto::{PublicKey, SeedAddr, addr};
use meetpoint_relay::machine_ips;

use crate::net::addresses::AddressWatch;
use crate::net::listen::listening_ips;

/// The key and the addresses of this server as a seed.
pub(crate) struct SeedIdentity {
    pub(crate) key: SigningKey,
    /// The listener of the control channel.
    pub(crate) http: SocketAddr,
    pub(crate) addresses: AddressWatch,
    /// The addresses of the configured seed that is this server.
    pub(crate) own_addrs: Vec<SocketAddr>,
    /// This server's own seed, if it is at a proxy's address, which may change.
    pub(crate) proxied: Option<SeedAddr>,
}

impl SeedIdentity {
    /// The public half of the seed key.
    pub(crate) fn public_key(&self) -> PublicKey {
        PublicKey::from(&self.key)
    }

    /// Whether `at` is one of this server's addresses, as far as the server knows without asking anybody.
    pub(crate) fn is_at(&self, at: SocketAddr) -> bool {
        let at = addr::unmap(at);
        let is_outside = self.addresses.now().external == Some(at.ip());
        // The seed's address may have changed with the external one, but not the port that leads here.
        let is_own = self
            .own_addrs
            .iter()
            .any(|own| addr::unmap(*own) == at || (is_outside && own.port() == at.port()));
        // Interfaces come and go while the server runs.
        let listens = || {
            at.port() == self.http.port()
                && (is_outside || listening_ips(self.http, &machine_ips()).contains(&at.ip()))
        };
        is_own || listens()
    }

    /// Proves that this server answers at the address `at`; `arrived_at` is the local address that received the request. The server
    /// signs only for its own addresses. Otherwise an attacker could forward requests here, and use this key as proof for the
    /// attacker's address.
    pub(crate) fn prove(&self, nonce: &Nonce, at: SocketAddr, arrived_at: SocketAddr) -> Option<SeedProof> {
        // A forwarded port may have another number outside.
        let is_outside = self.addresses.now().external == Some(at.ip());
        let is_here = addr::unmap(arrived_at) == addr::unmap(at) || is_outside || self.is_at(at);
        is_here.then(|| SeedProof::sign(&self.key, nonce, &at.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_own_addresses_are_signed_for() {
        let seed_identity = SeedIdentity {
            key: SigningKey::from_bytes(&[1; 32]),
            http: "10.0.0.5:8080".parse().unwrap(),
            addresses: AddressWatch::fixed(Some("20.0.0.9".parse().unwrap())),
            own_addrs: vec!["20.0.0.1:443".parse().unwrap()],
            proxied: None,
        };
        let nonce = Nonce::from_bytes([2; 32]);
        let check = |at: &str, arrived_at: &str, expect: bool| {
            let proof = seed_identity.prove(&nonce, at.parse().unwrap(), arrived_at.parse().unwrap());
            assert_eq!(proof.is_some_and(|proof| proof.answers(&nonce, at)), expect, "{at} {arrived_at}");
        };
        check("10.0.0.5:8080", "10.0.0.5:8080", true);
        check("10.0.0.5:8081", "10.0.0.5:8080", false);
        // Another of its addresses, as its listener or an interface has them.
        check("10.0.0.7:8080", "10.0.0.7:8080", true);
        check("10.0.0.7:8080", "[::ffff:10.0.0.7]:8080", true);
        check("10.0.0.7:8080", "10.0.0.5:8080", false);
        // Behind a NAT: the addresses that the operator configured.
        check("20.0.0.9:9000", "10.0.0.5:8080", true);
        check("20.0.0.1:443", "10.0.0.5:8080", true);
        check("20.0.0.1:444", "10.0.0.5:8080", false);
        // The address of an attacker who forwards the request.
        check("66.0.0.1:8080", "10.0.0.5:8080", false);
        assert!(seed_identity.is_at("20.0.0.9:8080".parse().unwrap()));
        assert!(!seed_identity.is_at("20.0.0.9:9000".parse().unwrap()), "it may be another server's");
    }
}
