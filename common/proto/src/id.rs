//! Fixed-size identifiers and their text encoding.
//!
//! All identifiers are formatted as lowercase base32 without padding (RFC 4648), and parsing is
//! case-insensitive. The encoding uses no characters that have a special meaning in a shell, a URL
//! or a DNS name.

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use data_encoding::{Encoding, Specification};
use thiserror::Error;

/// The one text form of every identifier.
pub(crate) static BASE32: LazyLock<Encoding> = LazyLock::new(|| {
    let mut spec = Specification::new();
    spec.symbols.push_str("abcdefghijklmnopqrstuvwxyz234567");
    spec.translate.from.push_str("ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    spec.translate.to.push_str("abcdefghijklmnopqrstuvwxyz");
    #[allow(clippy::expect_used, reason = "the specification is a constant")]
    spec.encoding().expect("the specification is valid")
});

/// An error returned when parsing an identifier fails.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseIdError {
    /// The string is not valid base32, or has the wrong length.
    #[error("expected {expected} lowercase base32 characters (a-z, 2-7)")]
    Malformed {
        /// The expected length, in characters.
        expected: usize,
    },
    /// The identifier is well-formed, but is not a valid point on the Ed25519 curve.
    #[error("not a valid Ed25519 public key")]
    NotAKey,
}

macro_rules! byte_id {
    ($(#[$doc:meta])* $name:ident, $len:literal, $show:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; $len]);

        impl $name {
            /// The length of the value in bytes.
            pub const LEN: usize = $len;

            /// Creates a value from its raw bytes, without validating them.
            #[must_use]
            pub const fn from_bytes(bytes: [u8; $len]) -> Self {
                Self(bytes)
            }

            /// Returns a reference to the raw bytes.
            #[must_use]
            pub const fn as_bytes(&self) -> &[u8; $len] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                BASE32.encode_display(&self.0).fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                if $show {
                    write!(f, concat!(stringify!($name), "({})"), self)
                } else {
                    f.write_str(concat!(stringify!($name), "(..)"))
                }
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                let malformed = ParseIdError::Malformed { expected: ($len * 8usize).div_ceil(5) };
                let bytes = BASE32.decode(text.as_bytes()).map_err(|_| malformed.clone())?;
                Ok(Self(bytes.try_into().map_err(|_| malformed)?))
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
                let text = std::borrow::Cow::<'de, str>::deserialize(de)?;
                text.parse().map_err(|error| {
                    serde::de::Error::custom(format_args!("{}: {error}", stringify!($name)))
                })
            }
        }
    };
}

byte_id!(
    /// The unique identifier of a node, which is its Ed25519 public key.
    ///
    /// A node ID is formatted as 52 lowercase base32 characters. Parsing is case-insensitive.
    NodeId,
    32,
    true
);
byte_id!(
    /// An Ed25519 public key that is not a node's (a cluster's, a token's).
    PublicKey,
    32,
    true
);
byte_id!(
    /// An Ed25519 signature.
    Signature,
    64,
    true
);
byte_id!(
    /// A random value used once in a join.
    Nonce,
    32,
    true
);
byte_id!(
    /// A presence: a node's stay at one server, from welcome to disconnect.
    PresenceId,
    16,
    true
);
byte_id!(
    /// A process of a node: made anew at each start, and sent with each join.
    InstanceId,
    16,
    true
);
byte_id!(
    /// Identifies the single-use ticket of one introduction.
    TicketId,
    16,
    true
);
byte_id!(
    /// Names a join token without revealing it; derived from its secret.
    TokenId,
    10,
    true
);
byte_id!(
    /// Names a cluster secret without revealing it; derived from it and the cluster's name.
    SecretId,
    10,
    true
);
byte_id!(
    /// HMAC-SHA256 over a join's transcript.
    Mac,
    32,
    true
);
byte_id!(
    /// Lets a node come back without join token or secret. It names the membership and proves nothing: that is done by the
    /// node's fresh signature. So it may be sent, and goes on from one presence to the next. Never logged.
    ResumeToken,
    32,
    false
);
byte_id!(
    /// The SHA-256 fingerprint of the public key in a server's TLS certificate.
    ///
    /// The hash covers the certificate's `SubjectPublicKeyInfo`, so the fingerprint stays the same
    /// if the certificate is renewed with the same key. It is formatted as 52 lowercase base32
    /// characters.
    Fingerprint,
    32,
    true
);
byte_id!(
    /// Keys the checks of one direction of one ticket. Never logged.
    TicketKey,
    32,
    false
);
byte_id!(
    /// An X25519 public key, made for one introduction.
    AgreementKey,
    32,
    true
);
byte_id!(
    /// The content of a dial-back: a node that can repeat it has received it.
    DialBackNonce,
    16,
    false
);

impl NodeId {
    /// Returns the Ed25519 public key that verifies this node's signatures.
    ///
    /// # Errors
    ///
    /// Returns [`ParseIdError::NotAKey`] if the ID is not a valid point on the curve.
    pub fn key(&self) -> Result<ed25519_dalek::VerifyingKey, ParseIdError> {
        verifying_key(&self.0)
    }
}

impl PublicKey {
    /// The verifying key behind the bytes.
    ///
    /// # Errors
    /// [`ParseIdError::NotAKey`] if the bytes are not a point of the curve.
    pub fn key(&self) -> Result<ed25519_dalek::VerifyingKey, ParseIdError> {
        verifying_key(&self.0)
    }
}

fn verifying_key(bytes: &[u8; 32]) -> Result<ed25519_dalek::VerifyingKey, ParseIdError> {
    ed25519_dalek::VerifyingKey::from_bytes(bytes).map_err(|_| ParseIdError::NotAKey)
}

impl From<&ed25519_dalek::SigningKey> for NodeId {
    fn from(key: &ed25519_dalek::SigningKey) -> Self {
        Self(key.verifying_key().to_bytes())
    }
}

impl From<&ed25519_dalek::SigningKey> for PublicKey {
    fn from(key: &ed25519_dalek::SigningKey) -> Self {
        Self(key.verifying_key().to_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_round_trips_and_folds_case() {
        let id = TicketId::from_bytes([0xA5; 16]);
        assert_eq!(id.to_string().len(), 26);
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!(id.to_string().to_uppercase().parse(), Ok(id));
    }

    #[test]
    fn wrong_texts_say_what_is_expected() {
        for text in ["", "a", "aaaaaaaaaaaaaaaaaaaaaaaaaa=", "!!!!!!!!!!!!!!!!!!!!!!!!!!", "é"] {
            let error = text.parse::<TicketId>().unwrap_err();
            assert_eq!(error, ParseIdError::Malformed { expected: 26 }, "{text:?}");
        }
    }

    #[test]
    fn secrets_do_not_print() {
        assert_eq!(format!("{:?}", TicketKey::from_bytes([7; 32])), "TicketKey(..)");
    }
}
