//! Pre-issued nonces, which let a node skip the authentication challenge on its first request over
//! TCP or TLS.
//!
//! On a stream, a challenge costs a round trip and only yields a nonce that is bound to the source
//! address. A node that has just joined has already provided stronger proof of its identity on its
//! control channel. The welcome message therefore includes a nonce that is bound to the username,
//! with the same lifetime as other nonces.
//!
//! Because this nonce is not bound to an address, an eavesdropper could replay the request from
//! elsewhere. To prevent that, the nonce is restricted to stream transports and to one username,
//! and it cannot be used for an Allocate request once the user has an allocation
//! ([`crate::relay::AllocationTable::has_allocation`]). Replaying other requests is harmless,
//! because they only affect the allocation on the connection they arrive on.
//!
//! Over UDP, the nonce is only accepted in a Binding request. That request gets no response and is
//! reported as [`crate::Output::Claimed`], which the broker checks against the control connection.
//!
//! The nonce and the password are both MACs keyed with the credential secret, so their inputs must
//! never collide. The input for a password is a username, in which the expiry time comes either
//! first or right after the first colon. The input for a nonce can never have that form: it starts
//! with a letter, and its first colon is followed by a zero byte.

use hmac::Mac;
use subtle::ConstantTimeEq;

use crate::credentials::{Secret, Secrets};
use crate::nonce::{self, EPOCH_S, Features, MAC_LEN};

const DOMAIN: &[u8] = b"stream nonce:";

impl Secrets {
    /// The nonce that a node gets with the credentials of this username, at this time in seconds since 1970: 24
    /// characters.
    #[must_use]
    pub fn stream_nonce(&self, username: &str, unix_s: u64) -> String {
        let epoch = unix_s / EPOCH_S;
        let mac = mac(self.current(), username.as_bytes(), epoch);
        let nonce = nonce::write(Features::PasswordAlgorithms, mac);
        nonce.iter().copied().map(char::from).collect()
    }

    /// True if this is the nonce of that username in this epoch or the one before, under any accepted secret.
    pub(crate) fn is_stream_nonce(&self, nonce: &[u8], username: &[u8], unix_s: u64) -> bool {
        let Some(read) = nonce::read(nonce, unix_s) else { return false };
        read.features == Features::PasswordAlgorithms
            && self.iter().any(|secret| mac(secret, username, read.epoch).ct_eq(&read.mac).into())
    }
}

fn mac(secret: &Secret, username: &[u8], epoch: u64) -> [u8; MAC_LEN] {
    let mac = secret.mac().chain_update(DOMAIN).chain_update(epoch.to_be_bytes()).chain_update(username);
    nonce::cut(&mac.finalize().into_bytes(), epoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000;

    #[test]
    fn a_stream_nonce_is_bound_to_user_secret_and_time() {
        let secrets = |names: &[&str]| {
            Secrets::new(names.iter().map(|name| Secret::new(name.as_bytes()).unwrap()).collect()).unwrap()
        };
        let ours = secrets(&["the current secret"]);
        let start = NOW - NOW % EPOCH_S;
        let nonce = ours.stream_nonce("9:node:a", start);
        assert_eq!(nonce.len(), nonce::NONCE_LEN);
        let check = |secrets: &Secrets, username: &str, at: u64, valid: bool| {
            assert_eq!(
                secrets.is_stream_nonce(nonce.as_bytes(), username.as_bytes(), at),
                valid,
                "{username} {at}"
            );
        };
        check(&ours, "9:node:a", start, true);
        check(&ours, "9:node:a", start + 2 * EPOCH_S - 1, true);
        check(&ours, "9:node:a", start + 2 * EPOCH_S, false);
        check(&ours, "9:node:a", start - 1, false);
        check(&ours, "9:node:b", start, false);
        check(&ours, "8:node:a", start, false);
        check(&ours, "", start, false);
        check(&secrets(&["the other secret.."]), "9:node:a", start, false);
        check(&secrets(&["the next secret...", "the current secret"]), "9:node:a", start, true);
        for at in 0..nonce.len() {
            let mut forged = nonce.clone().into_bytes();
            forged[at] ^= 1;
            assert!(!ours.is_stream_nonce(&forged, b"9:node:a", start), "byte {at}");
        }
        assert!(!ours.is_stream_nonce(b"", b"9:node:a", start));
    }
}
