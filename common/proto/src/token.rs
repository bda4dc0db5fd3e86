//! Join tokens, the credentials that allow a node to become a member of a cluster.
//!
//! The secret part of a token is the seed of an Ed25519 key. The node signs the join transcript
//! with this key, and the server stores only the public key. As a result, the secret is never
//! transmitted, and an attacker who reads the server's database cannot use it to join. An HMAC
//! would not provide this protection, because the server would have to store the key itself.

use std::fmt;
use std::str::FromStr;

use ed25519_dalek::SigningKey;
use hkdf::Hkdf;
use sha2::{Digest, Sha256};
use thiserror::Error;

use crate::id::{BASE32, Fingerprint, PublicKey, TokenId};
use crate::text::copied_code;

/// Marks a minted token, and its layout.
pub const PREFIX: &str = "mpj1";
const SECRET_LEN: usize = 16;
/// The last bytes of the secret of a token that requires a host proof.
///
/// Released nodes accept only one layout, so the mark has to be part of the secret. This leaves 112
/// random bits, and marks one in 65,536 older tokens by chance.
const HOST_PROOF_MARK: [u8; 2] = [0x6d, 0x02];
/// Catches typing errors before they become "unknown token".
const CHECKSUM_LEN: usize = 3;
const MINTED_LEN: usize = SECRET_LEN + Fingerprint::LEN + CHECKSUM_LEN;
/// Characters of a minted token, which has 8 bits in each byte and 5 in each character.
pub const MINTED_TEXT_LEN: usize = PREFIX.len() + (MINTED_LEN * 8).div_ceil(5);
/// Length of the mark that identifies the server in a short token. Only a holder of the secret can check
/// which certificates match, so an attacker gets one guess for each use of the token.
const MARK_LEN: usize = 4;
/// The shortest token that an operator may choose; shorter ones could be guessed.
pub const MIN_GIVEN_LEN: usize = 16;
/// The longest token that an operator may choose. It bounds the text that is kept and hashed.
pub const MAX_GIVEN_LEN: usize = 256;

/// A join token, either minted by a server (with the server's fingerprint inside) or given by the operator as a free text. Never
/// logged: `Debug` and `Display` hide it.
#[derive(Clone)]
pub struct JoinToken {
    text: String,
    secret: Vec<u8>,
    fingerprint: Option<Fingerprint>,
}

/// The kind of member that a join token admits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TokenScope {
    /// Nodes.
    Node,
    /// Seeds, which register themselves.
    Seed,
}

impl TokenScope {
    /// The word in flags, requests and the registry.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Seed => "seed",
        }
    }
}

impl fmt::Display for TokenScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The text is no scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected `node` or `seed`")]
pub struct ParseScopeError;

impl FromStr for TokenScope {
    type Err = ParseScopeError;

    fn from_str(text: &str) -> Result<Self, ParseScopeError> {
        match text {
            "node" => Ok(Self::Node),
            "seed" => Ok(Self::Seed),
            _ => Err(ParseScopeError),
        }
    }
}

/// Why a text is not a join token.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseTokenError {
    /// Too short to be safe.
    #[error("the token is too short: {len} characters (minimum {MIN_GIVEN_LEN})")]
    TooShort {
        /// The text's length in bytes.
        len: usize,
    },
    /// Longer than any token.
    #[error("the token is too long: {len} characters (limit {MAX_GIVEN_LEN})")]
    TooLong {
        /// The text's length in bytes.
        len: usize,
    },
    /// White space or control characters.
    #[error(
        "the token contains a space, line break or other invalid character; only visible ASCII characters \
         are allowed"
    )]
    BadCharacter,
    /// The text begins like a minted token, and a part is missing or wrong.
    #[error("the token is incomplete or mistyped; copy the entire token again")]
    Damaged,
}

impl JoinToken {
    /// Makes a token of 16 random bytes that carries the server's fingerprint.
    #[must_use]
    pub fn mint(secret: [u8; SECRET_LEN], fingerprint: Fingerprint) -> Self {
        let mut bytes = Vec::with_capacity(MINTED_LEN);
        bytes.extend_from_slice(&secret);
        bytes.extend_from_slice(fingerprint.as_bytes());
        let sum = checksum(&bytes);
        bytes.extend_from_slice(&sum);
        Self {
            text: format!("{PREFIX}{}", BASE32.encode(&bytes)),
            secret: secret.to_vec(),
            fingerprint: Some(fingerprint),
        }
    }

    /// Like [`Self::mint`], for a server that provides [host proofs](crate::host_proof).
    #[must_use]
    pub fn mint_requiring_host_proof(mut secret: [u8; SECRET_LEN], fingerprint: Fingerprint) -> Self {
        secret[SECRET_LEN - HOST_PROOF_MARK.len()..].copy_from_slice(&HOST_PROOF_MARK);
        Self::mint(secret, fingerprint)
    }

    /// Returns whether the token's server is known to provide [host proofs](crate::host_proof). If
    /// so, a host that has neither the pinned key nor a proof is not that server.
    #[must_use]
    pub fn requires_host_proof(&self) -> bool {
        self.fingerprint.is_some() && self.secret.ends_with(&HOST_PROOF_MARK)
    }

    /// The server's TLS fingerprint, in minted tokens.
    #[must_use]
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        self.fingerprint
    }

    /// This token, bound to another server certificate.
    #[must_use]
    pub fn with_fingerprint(&self, fingerprint: Fingerprint) -> Self {
        match <[u8; SECRET_LEN]>::try_from(self.secret.as_slice()) {
            Ok(secret) if self.fingerprint.is_some() => Self::mint(secret, fingerprint),
            _ => self.clone(),
        }
    }

    /// The form for people to type. `None` for a token that an operator has chosen.
    #[must_use]
    pub fn short(&self) -> Option<ShortToken> {
        let secret = <[u8; SECRET_LEN]>::try_from(self.secret.as_slice()).ok()?;
        Some(ShortToken { secret, mark: mark(&secret, &self.fingerprint?) })
    }

    /// Names the token without revealing it.
    #[must_use]
    pub fn id(&self) -> TokenId {
        TokenId::from_bytes(self.derive(b"id"))
    }

    /// The key that signs joins.
    #[must_use]
    pub fn signing_key(&self) -> SigningKey {
        SigningKey::from_bytes(&self.derive(b"key"))
    }

    /// The public key, which the server keeps to check joins.
    #[must_use]
    pub fn public_key(&self) -> PublicKey {
        PublicKey::from(&self.signing_key())
    }

    /// The secret text, to hand to its owner. The only way to get at it.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.text
    }

    fn derive<const N: usize>(&self, label: &[u8]) -> [u8; N] {
        derive(&self.secret, &[label])
    }
}

fn derive<const N: usize>(secret: &[u8], label: &[&[u8]]) -> [u8; N] {
    let mut out = [0; N];
    let hkdf = Hkdf::<Sha256>::new(Some(b"meetpoint/v1/join-token"), secret);
    #[allow(clippy::expect_used, reason = "HKDF-SHA256 can produce up to 8160 bytes")]
    hkdf.expand_multi_info(label, &mut out).expect("N is a valid HKDF output length");
    out
}

/// A minted token in 32 characters, for people to type.
///
/// In place of the server's fingerprint it has a mark that follows from the secret and the fingerprint. So it has to be completed by the
/// fingerprint that the server shows.
#[derive(Clone)]
pub struct ShortToken {
    secret: [u8; SECRET_LEN],
    mark: [u8; MARK_LEN],
}

fn mark(secret: &[u8], fingerprint: &Fingerprint) -> [u8; MARK_LEN] {
    derive(secret, &[b"server", fingerprint.as_bytes()])
}

impl ShortToken {
    /// Whether the token is for the server with this certificate.
    #[must_use]
    pub fn is_for(&self, fingerprint: &Fingerprint) -> bool {
        self.mark == mark(&self.secret, fingerprint)
    }

    /// The whole token, with this fingerprint in it.
    #[must_use]
    pub fn complete(&self, fingerprint: Fingerprint) -> JoinToken {
        JoinToken::mint(self.secret, fingerprint)
    }

    /// The secret text, to hand to its owner.
    #[must_use]
    pub fn reveal(&self) -> String {
        BASE32.encode(&[&self.secret[..], &self.mark].concat())
    }
}

/// The text is no short token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected 32 letters and digits")]
pub struct ParseShortTokenError;

impl FromStr for ShortToken {
    type Err = ParseShortTokenError;

    /// People who type a token may leave gaps, and confuse letters with digits that look alike.
    fn from_str(text: &str) -> Result<Self, ParseShortTokenError> {
        let seen = text.chars().filter(|c| !c.is_whitespace() && *c != '-');
        let alike = |c| match c {
            '0' => 'o',
            '1' => 'l',
            '8' => 'b',
            c => c,
        };
        let bytes = BASE32.decode(seen.map(alike).collect::<String>().as_bytes());
        let bytes = bytes.map_err(|_| ParseShortTokenError)?;
        let (secret, mark) = bytes.split_at_checked(SECRET_LEN).ok_or(ParseShortTokenError)?;
        let parts = <[u8; SECRET_LEN]>::try_from(secret).ok().zip(<[u8; MARK_LEN]>::try_from(mark).ok());
        parts.map(|(secret, mark)| Self { secret, mark }).ok_or(ParseShortTokenError)
    }
}

impl fmt::Debug for ShortToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ShortToken(..)")
    }
}

fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_LEN] {
    let digest = Sha256::new().chain_update(b"meetpoint/v1/join-token").chain_update(bytes).finalize();
    [digest[0], digest[1], digest[2]]
}

impl FromStr for JoinToken {
    type Err = ParseTokenError;

    fn from_str(text: &str) -> Result<Self, ParseTokenError> {
        let len = text.len();
        if len > MAX_GIVEN_LEN {
            return Err(ParseTokenError::TooLong { len });
        }
        let code = copied_code(text, PREFIX);
        if let Some(token) = code.and_then(|code| minted(code.strip_prefix(PREFIX)?)) {
            return Ok(token);
        }
        if text.starts_with(PREFIX) {
            return Err(ParseTokenError::Damaged);
        }
        if len < MIN_GIVEN_LEN {
            return Err(ParseTokenError::TooShort { len });
        }
        if !text.bytes().all(|b| b.is_ascii_graphic()) {
            return Err(ParseTokenError::BadCharacter);
        }
        Ok(Self { text: text.to_owned(), secret: text.as_bytes().to_vec(), fingerprint: None })
    }
}

fn minted(body: &str) -> Option<JoinToken> {
    let bytes = BASE32.decode(body.as_bytes()).ok()?;
    let (payload, sum) = bytes.split_at_checked(MINTED_LEN - CHECKSUM_LEN)?;
    if sum != checksum(payload) {
        return None;
    }
    let (secret, fingerprint) = payload.split_at(SECRET_LEN);
    let fingerprint = Fingerprint::from_bytes(fingerprint.try_into().ok()?);
    Some(JoinToken::mint(secret.try_into().ok()?, fingerprint))
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinToken(id: {}, ..)", self.id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minted_round_trips_and_hides() {
        let token = JoinToken::mint([3; 16], Fingerprint::from_bytes([9; 32]));
        let back: JoinToken = token.reveal().parse().unwrap();
        assert_eq!(back.fingerprint(), Some(Fingerprint::from_bytes([9; 32])));
        assert_eq!(back.id(), token.id());
        assert_eq!(back.public_key(), token.public_key());
        assert!(!format!("{token:?}").contains(token.reveal()));
        let capitals: JoinToken = token.reveal().to_uppercase().parse().unwrap();
        assert_eq!(capitals.reveal(), token.reveal());
        let (head, tail) = token.reveal().split_at(40);
        for text in
            [format!("{head}\r\n  {tail}"), format!("\"{head}{tail}\""), format!("JOIN_TOKEN={head}{tail}")]
        {
            assert_eq!(text.parse::<JoinToken>().unwrap().reveal(), token.reveal(), "{text:?}");
        }
        let given: JoinToken = "MPJ1 is not this".replace(' ', "-").parse().unwrap();
        assert_eq!(given.reveal(), "MPJ1-is-not-this");
    }

    #[test]
    fn a_short_token_is_completed_by_the_right_certificate() {
        let [own, other] = [9, 1].map(|byte| Fingerprint::from_bytes([byte; 32]));
        let token = JoinToken::mint([3; 16], own);
        let short = token.short().expect("it was minted");
        let text = short.reveal();
        assert_eq!((text.len(), token.reveal().len()), (32, MINTED_TEXT_LEN));
        assert!(!format!("{short:?}").contains(&text));
        let typed = text.to_uppercase().replace('O', "0").replace('L', "1").replace('B', "8");
        for text in [text.clone(), format!("{}-{}", &text[..7], &text[7..]), format!(" {typed}\n")] {
            let back: ShortToken = text.parse().unwrap();
            assert!(back.is_for(&own) && !back.is_for(&other), "{text}");
            assert_eq!(back.complete(own).reveal(), token.reveal());
        }
        for wrong in ["", &text[1..], token.reveal(), "a b c", &format!("{text}aaaaaaaa")] {
            assert_eq!(wrong.parse::<ShortToken>().err(), Some(ParseShortTokenError), "{wrong}");
        }
        let given: JoinToken = "correct-horse-battery".parse().unwrap();
        assert!(given.short().is_none());
    }

    #[test]
    fn the_right_survives_a_new_certificate() {
        let token = JoinToken::mint([3; 16], Fingerprint::from_bytes([9; 32]));
        let renewed = token.with_fingerprint(Fingerprint::from_bytes([1; 32]));
        assert_eq!(renewed.id(), token.id());
        assert_ne!(renewed.reveal(), token.reveal());
    }

    #[test]
    fn malformed_texts_are_refused() {
        let good = JoinToken::mint([3; 16], Fingerprint::from_bytes([9; 32]));
        let damaged = good.reveal().replace("mpj1a", "mpj1b");
        let cases = [
            ("short", ParseTokenError::TooShort { len: 5 }),
            ("mpj1", ParseTokenError::Damaged),
            (&good.reveal()[..60], ParseTokenError::Damaged),
            (damaged.as_str(), ParseTokenError::Damaged),
            ("with white space in it", ParseTokenError::BadCharacter),
        ];
        for (text, expect) in cases {
            assert_eq!(text.parse::<JoinToken>().unwrap_err(), expect, "{text}");
        }
        let given: JoinToken = "correct-horse-battery".parse().unwrap();
        assert_eq!(given.fingerprint(), None);
    }
}
