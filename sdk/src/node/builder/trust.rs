//! Builder methods that protect a node's connections from a compromised server, and from later
//! decryption.

use meetpoint_agent::TrustAnchors;
use meetpoint_proto::text::trim;
use meetpoint_proto::{NodeId, NodeName};

use super::Builder;
use crate::node::start_error::StartError;
use crate::quic::PostQuantum;

impl Builder {
    /// Accepts only peers that have a valid [pass](Builder::pass) from this issuer, or that are
    /// [pinned](Builder::trust_peer).
    ///
    /// By default, the server decides which key has a name. With this setting, the node takes each
    /// peer's name, owner, tags and rooms from its pass, and checks the expiry using the local clock.
    /// Connections to and from other peers fail with
    /// [`Code::UntrustedPeer`](crate::Code::UntrustedPeer), and those peers are hidden from rooms
    /// and from [`Node::peers`](crate::Node::peers).
    ///
    /// `public_key` is an Ed25519 public key in PEM format. To rotate keys, call this method once
    /// for each of them. The passes must contain the claim `"peers": true`.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(builder: meetpoint::Builder) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = builder.trust_issuer(std::fs::read_to_string("issuer.pub")?).start().await?;
    ///
    /// let connection = node.connect("bob").await?;
    /// println!("the issuer has confirmed the owner {:?}", connection.peer_owner());
    /// # Ok(())
    /// # }
    /// ```
    pub fn trust_issuer(mut self, public_key: impl Into<String>) -> Self {
        self.trusted_issuers.push(public_key.into());
        self
    }

    /// Pins a peer's key, and accepts only pinned peers and those of a [trusted
    /// issuer](Builder::trust_issuer).
    ///
    /// The node knows the peer by `name`, regardless of the name that the server reports. A pinned
    /// peer has no owner and no tags. It needs a [key file](Builder::key_file) to keep its ID.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(builder: meetpoint::Builder, id: &str)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let node = builder.trust_peer("nas", id.parse()?).start().await?;
    /// let stream = node.dial("nas", "backup").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn trust_peer(mut self, name: impl Into<String>, id: NodeId) -> Self {
        self.trusted_peers.push((name.into(), id));
        self
    }

    /// Sets whether connections to peers use the post-quantum key exchange X25519MLKEM768.
    ///
    /// It keeps recorded traffic secret even from a future quantum computer. The default is
    /// [`PostQuantum::Prefer`], which falls back to X25519 for older peers. A compromised server can
    /// sometimes cause that fallback, so use [`PostQuantum::Require`] if you depend on the protection.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(builder: meetpoint::Builder) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = builder.post_quantum(meetpoint::config::PostQuantum::Require).start().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn post_quantum(mut self, mode: PostQuantum) -> Self {
        self.quic.post_quantum = mode;
        self
    }

    pub(super) fn trust_anchors(&self) -> Result<TrustAnchors, StartError> {
        let mut anchors = TrustAnchors::default();

        for pem in &self.trusted_issuers {
            anchors.add_issuer(pem).map_err(|reason| StartError::Trust(format!("trust_issuer: {reason}")))?;
        }
        for (name, id) in &self.trusted_peers {
            let invalid = |reason: &str| StartError::Trust(format!("trust_peer {name:?}: {reason}"));
            let name = trim(name).parse::<NodeName>().map_err(|error| invalid(&error.to_string()))?;
            anchors.add_peer(name, *id).map_err(invalid)?;
        }
        Ok(anchors)
    }
}
