//! The server keys that a node trusts. A page leaves TLS to the browser.

use std::collections::VecDeque;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use meetpoint_proto::host_proof::HostTrust;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{JoinToken, SeedAddr};
use parking_lot::Mutex;
use thiserror::Error;

use crate::server::url::MAX_SERVERS;

/// A set of pinned public key fingerprints.
///
/// A server is trusted if its key matches any of them.
#[derive(Debug, Clone, Default)]
pub struct Pins {
    pub(crate) keys: Arc<[Fingerprint]>,
    /// The hosts that may show another key. `None` means that a trusted certificate is enough.
    pub(crate) hosts: Option<Arc<Mutex<Hosts>>>,
    /// Why a host was rejected although its certificate is trusted.
    pub(crate) unproven: Option<UnprovenHost>,
    /// The issuer of the certificate that was refused. `OpenError::PinMismatch` is released, and can get no field for it.
    pub(crate) refused_issuer: Option<Arc<UnknownIssuer>>,
}

/// What a client knows about the hosts that belong to its server. All its connections share this.
#[derive(Debug, Default)]
pub(crate) struct Hosts {
    /// The server provides [host proofs](meetpoint_proto::host_proof), so a host without one is
    /// rejected.
    pub(crate) requires_proof: bool,
    /// The hosts of the seeds that the server has vouched for on the control channel.
    listed: Vec<Host>,
    /// The hosts that were accepted, each with the only key that it may show, if it is restricted.
    accepted: VecDeque<(Host, Option<Fingerprint>)>,
}

#[cfg_attr(target_family = "wasm", allow(dead_code, reason = "a page leaves TLS to the browser"))]
impl Hosts {
    pub(crate) fn accepts(&self, host: &Host, key: Fingerprint) -> bool {
        self.listed.contains(host)
            || self.accepted.iter().any(|(known, only)| known == host && only.is_none_or(|only| only == key))
    }

    /// Remembers a host. If that displaces another one, it is checked again when it is next used.
    pub(crate) fn accept(&mut self, host: Host, only: Option<Fingerprint>) {
        if self.accepted.len() >= MAX_SERVERS {
            self.accepted.pop_front();
        }
        self.accepted.push_back((host, only));
    }
}

/// Why a host with a trusted certificate is not accepted as the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[cfg_attr(target_family = "wasm", allow(dead_code, reason = "a page leaves TLS to the browser"))]
pub(crate) enum UnprovenHost {
    #[error(
        "this host is a seed, which must forward connections without decrypting them; the seed may have \
         been compromised, or a proxy may be inspecting the connection"
    )]
    Seed,
    #[error(
        "the server does not recognize this host; if it is the server's proxy, ask the operator to name \
         it in --public or to register it as a seed"
    )]
    Unknown,
    #[error(
        "the host has a trusted certificate, but did not prove that it belongs to this server, so it may \
         be a compromised seed. If it is a proxy or the key has changed, upgrade the server, and get a \
         new token or fingerprint from the operator"
    )]
    NoProof,
}

// A panic cannot leave `Hosts` inconsistent, and released programs rely on these traits.
impl UnwindSafe for Pins {}
impl RefUnwindSafe for Pins {}

impl Eq for Pins {}

impl PartialEq for Pins {
    fn eq(&self, other: &Self) -> bool {
        self.keys == other.keys
    }
}

/// The name of an authority that this machine does not trust.
#[derive(Debug, PartialEq, Eq, Error)]
#[error(
    "the certificate was issued by \"{0}\", which this machine does not trust. If this is a TLS-inspecting \
     proxy, add its CA certificate to the system trust store, or set SSL_CERT_FILE to that certificate's \
     path. If the node has its own root certificates, add it to those instead"
)]
pub(crate) struct UnknownIssuer(pub(super) String);

impl Pins {
    /// Returns the pins for a Meetpoint server, which are `fingerprints` and the one in `token`.
    ///
    /// A host that has a trusted certificate for another key must prove that it belongs to the
    /// server. The exception is a token from an older server, which may not provide such proofs.
    #[must_use]
    pub fn of_server(fingerprints: &[Fingerprint], token: Option<&JoinToken>) -> Self {
        let token = token.filter(|token| token.fingerprint().is_some());
        let keys = fingerprints.iter().copied().chain(token.and_then(JoinToken::fingerprint));
        let pins: Self = keys.collect();

        let requires_proof = token.is_none_or(JoinToken::requires_host_proof);
        let hosts = Hosts { requires_proof, ..Hosts::default() };
        Self { hosts: (!pins.is_empty()).then(|| Arc::new(Mutex::new(hosts))), ..pins }
    }

    /// Applies what the home server has said about its seeds.
    pub(crate) fn update(&self, trust: &HostTrust, seeds: impl Iterator<Item = SeedAddr>) {
        let Some(hosts) = &self.hosts else { return };
        let mut hosts = hosts.lock();

        hosts.requires_proof |= trust.required_for.is_some_and(|key| self.keys.contains(&key));
        hosts.listed.clear();
        if trust.trusts_seeds {
            hosts.listed.extend(seeds.map(|seed| seed.host));
        }
    }

    /// Returns `true` if the set contains no fingerprints.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// These pins with one more.
    #[must_use]
    pub(crate) fn with(&self, fingerprint: Fingerprint) -> Self {
        Self { keys: self.keys.iter().copied().chain([fingerprint]).collect(), ..self.clone() }
    }
}

impl FromIterator<Fingerprint> for Pins {
    fn from_iter<I: IntoIterator<Item = Fingerprint>>(pins: I) -> Self {
        Self { keys: pins.into_iter().collect(), ..Self::default() }
    }
}

impl fmt::Display for Pins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, pin) in self.keys.iter().enumerate() {
            write!(f, "{}{pin}", if at > 0 { " or " } else { "" })?;
        }
        Ok(())
    }
}
