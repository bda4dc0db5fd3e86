//! Decides which peers a node accepts if it does not rely on the server for their identity.
//!
//! Nothing that a server sends may influence this decision. The keys come from the application,
//! and the time comes from the local clock. The server only transports the passes (JWTs).

use ed25519_dalek::VerifyingKey;
use meetpoint_proto::access::{Attributes, PassTerms};
use meetpoint_proto::name::folded_name;
use meetpoint_proto::pass::{Jwt, PassError, PeerClaims, pem_sections};
use meetpoint_proto::wire::Pass;
use meetpoint_proto::{ClusterName, NodeId, NodeName, SortedMap};
use web_time::{Duration, Instant};

/// The bytes that precede an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410, section 4).
const ED25519_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// Later expiries are checked again after this time, which keeps the deadline representable.
const MAX_REVIEW_DELAY: Duration = Duration::from_secs(24 * 3_600);

/// The issuers and the pinned keys that a node trusts.
#[derive(Debug, Clone, Default)]
pub struct TrustAnchors {
    issuers: Vec<VerifyingKey>,
    names: SortedMap<NodeId, NodeName>,
    /// The pinned IDs by folded name.
    ids: SortedMap<String, NodeId>,
}

impl TrustAnchors {
    /// Trusts passes that are signed by any of the Ed25519 public keys in a PEM text.
    ///
    /// # Errors
    ///
    /// Returns the reason if the text contains no key, or one that cannot be used. The reason never
    /// includes the text, which may be a private key.
    pub fn add_issuer(&mut self, pem: &str) -> Result<(), &'static str> {
        if pem.contains("PRIVATE KEY") {
            return Err("do not include the private key; extract the public key with \
                        `openssl pkey -in FILE -pubout`");
        }

        let parse = |der: Option<Vec<u8>>| VerifyingKey::try_from(der?.strip_prefix(ED25519_PREFIX)?).ok();
        let keys: Option<Vec<_>> = pem_sections(pem, "PUBLIC KEY").map(parse).collect();
        let keys = keys.ok_or("peers can only verify passes that are signed with Ed25519 keys")?;
        if keys.is_empty() {
            return Err("expected PEM text that starts with -----BEGIN PUBLIC KEY-----");
        }

        self.issuers.extend(keys);
        Ok(())
    }

    /// Trusts one key under the given name.
    ///
    /// # Errors
    ///
    /// Returns the reason if the name or the key is already pinned in another way.
    pub fn add_peer(&mut self, name: NodeName, id: NodeId) -> Result<(), &'static str> {
        let folded = folded_name(name.as_str());
        if folded.parse::<NodeId>().is_ok() {
            return Err("the name must not be a node ID");
        }
        if self.ids.get(&folded).is_some_and(|pinned| *pinned != id) {
            return Err("this name is already pinned to another key");
        }
        if self.names.get(&id).is_some_and(|pinned| *pinned != name) {
            return Err("this key is already pinned under another name");
        }

        self.ids.insert(folded, id);
        self.names.insert(id, name);
        Ok(())
    }

    /// Returns `true` if there is neither an issuer nor a pinned key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.issuers.is_empty() && self.names.is_empty()
    }
}

/// Verifies peers, and tracks when the first of their passes expires.
#[derive(Debug)]
pub(crate) struct Verifier {
    anchors: TrustAnchors,
    cluster: ClusterName,
    /// A reading of the monotonic clock, and of the local wall clock at the same moment.
    clock: (Instant, Duration),
    /// No accepted pass expires before this time.
    next_expiry_unix_s: Option<u64>,
}

impl Verifier {
    pub(crate) fn new(anchors: TrustAnchors, cluster: ClusterName, now: Instant, unix_ms: u64) -> Self {
        Self { anchors, cluster, clock: (now, Duration::from_millis(unix_ms)), next_expiry_unix_s: None }
    }

    pub(crate) fn set_clock(&mut self, now: Instant, unix_ms: u64) {
        self.clock = (now, Duration::from_millis(unix_ms));
    }

    pub(crate) fn pinned_id(&self, name: &str) -> Option<NodeId> {
        self.anchors.ids.get(&folded_name(name)).copied()
    }

    /// Returns the identity of a peer, or the reason why it is not trusted. A pinned peer has no
    /// owner or tags, may be in any room, and never expires.
    pub(crate) fn verify(&self, now: Instant, id: NodeId, pass: Option<&Pass>) -> Result<PeerClaims, String> {
        if let Some(name) = self.anchors.names.get(&id) {
            let terms = PassTerms {
                rooms: vec!["*".to_owned()],
                until_unix_s: u64::MAX,
                issued_unix_s: None,
                for_peers: None,
            };
            return Ok(PeerClaims { name: name.clone(), attributes: Attributes::default(), terms });
        }
        if self.anchors.issuers.is_empty() {
            return Err("its key is not pinned with `trust_peer`".to_owned());
        }

        let pass = pass.ok_or(
            "the server presented no pass (JWT) for it; it needs an Ed25519 pass with the claim \
             `\"peers\": true`, and an up-to-date server",
        )?;
        let claims =
            self.verify_pass(now, id, pass).map_err(|error| format!("its pass (JWT) is invalid: {error}"))?;

        if self.pinned_id(claims.name.as_str()).is_some() {
            return Err(format!("the name {} is pinned to another key", claims.name));
        }
        Ok(claims)
    }

    /// Returns whether a pass with this expiry is still valid. If so, [`Self::poll_timeout`] fires
    /// no later than that expiry.
    pub(crate) fn watch(&mut self, now: Instant, until_unix_s: u64) -> bool {
        let is_valid = self.unix_time(now).as_secs() < until_unix_s;
        if is_valid && until_unix_s < self.next_expiry_unix_s.unwrap_or(u64::MAX) {
            self.next_expiry_unix_s = Some(until_unix_s);
        }
        is_valid
    }

    /// Forgets the deadline. The caller must then call [`Self::watch`] for each accepted pass.
    pub(crate) fn begin_review(&mut self) {
        self.next_expiry_unix_s = None;
    }

    pub(crate) fn poll_timeout(&self, now: Instant) -> Option<Instant> {
        let delay = Duration::from_secs(self.next_expiry_unix_s?).saturating_sub(self.unix_time(now));
        Some(now + delay.min(MAX_REVIEW_DELAY))
    }

    fn verify_pass(&self, now: Instant, id: NodeId, pass: &Pass) -> Result<PeerClaims, PassError> {
        let jwt = Jwt::parse(&pass.0)?;
        if !self.anchors.issuers.iter().any(|key| jwt.is_signed_by(key)) {
            return Err(PassError::Invalid("it is not signed by a key in `trust_issuer`".to_owned()));
        }

        jwt.claims.check_period(self.unix_time(now).as_secs())?;
        jwt.peer_claims(&self.cluster, id)
    }

    fn unix_time(&self, now: Instant) -> Duration {
        let (at, unix_time) = self.clock;
        unix_time + now.saturating_duration_since(at)
    }
}
