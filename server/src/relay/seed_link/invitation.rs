//! Encodes and decodes seed invitations.
//!
//! An invitation is a single string: the prefix `mpi1`, followed by the base32-encoded fields and
//! checksum.

use std::str::FromStr;

use data_encoding::BASE32_NOPAD;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::{ClusterName, JoinToken, PublicKey, SeedAddr, SeedName};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

const PREFIX: &str = "mpi1";
const CHECKSUM_LEN: usize = 3;

/// All that a new seed has to know. Its only secret is that of a token which enrols this one seed.
pub(crate) struct SeedInvitation {
    pub(crate) secret: [u8; 16],
    pub(crate) cluster: ClusterName,
    pub(crate) cluster_key: PublicKey,
    pub(crate) name: SeedName,
    /// The port at which the home server dials the seed; `None` if the operator has given no address.
    pub(crate) port: Option<u16>,
    /// The home server's public address, if it has one.
    pub(crate) home: Option<SeedAddr>,
}

#[derive(Serialize, Deserialize)]
struct Fields {
    secret: [u8; 16],
    cluster: String,
    cluster_key: [u8; 32],
    name: String,
    port: Option<u16>,
    home: Option<String>,
}

impl SeedInvitation {
    /// The token. It pins no certificate, because the link relies on the cluster's key.
    pub(crate) fn token(&self) -> JoinToken {
        JoinToken::mint(self.secret, Fingerprint::from_bytes([0; Fingerprint::LEN]))
    }

    /// The secret text.
    pub(crate) fn reveal(&self) -> String {
        let fields = Fields {
            secret: self.secret,
            cluster: self.cluster.to_string(),
            cluster_key: *self.cluster_key.as_bytes(),
            name: self.name.to_string(),
            port: self.port,
            home: self.home.as_ref().map(SeedAddr::to_string),
        };
        let mut bytes = postcard::to_vec(&fields).expect("arrays, strings and numbers always serialize");
        bytes.extend_from_slice(&Sha256::digest(&bytes)[..CHECKSUM_LEN]);
        format!("{PREFIX}{}", BASE32_NOPAD.encode(&bytes).to_ascii_lowercase())
    }

    fn decode(text: &str) -> Option<Self> {
        let bytes = BASE32_NOPAD.decode(text.to_ascii_uppercase().as_bytes()).ok()?;
        let (bytes, checksum) = bytes.split_last_chunk::<CHECKSUM_LEN>()?;
        let fields: Fields =
            postcard::from_bytes(bytes).ok().filter(|_| Sha256::digest(bytes).starts_with(checksum))?;
        Some(Self {
            secret: fields.secret,
            cluster: fields.cluster.parse().ok()?,
            cluster_key: PublicKey::from_bytes(fields.cluster_key),
            name: fields.name.parse().ok()?,
            port: fields.port,
            home: fields.home.map(|home| home.parse()).transpose().ok()?,
        })
    }
}

impl FromStr for SeedInvitation {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // A terminal may put line breaks into a copy.
        let text: String = text.split_whitespace().collect();
        let encoded = text.strip_prefix(PREFIX).ok_or("does not start with \"mpi1\"")?;
        Self::decode(encoded).ok_or("is truncated or contains a typo")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_invitation_is_read_and_a_damaged_one_is_not() {
        let invitation = SeedInvitation {
            secret: [7; 16],
            cluster: "default".parse().unwrap(),
            cluster_key: PublicKey::from_bytes([1; 32]),
            name: "cloud".parse().unwrap(),
            port: Some(443),
            home: Some("main@[2a00::1]:8080".parse().unwrap()),
        };
        let text = invitation.reveal();
        for at in 0..text.len() {
            let (head, tail) = text.split_at(at);
            assert_eq!(format!("{head}\r\n {tail}").parse::<SeedInvitation>().unwrap().reveal(), text);
            assert!(head.parse::<SeedInvitation>().is_err(), "{head}");
            let other = if tail.starts_with('a') { 'b' } else { 'a' };
            assert!(format!("{head}{other}{}", &tail[1..]).parse::<SeedInvitation>().is_err(), "{at}");
        }
    }
}
