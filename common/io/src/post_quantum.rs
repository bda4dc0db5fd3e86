//! The hybrid key exchange X25519MLKEM768 for TLS 1.3 (draft-ietf-tls-ecdhe-mlkem).
//!
//! The result stays secret as long as either X25519 or ML-KEM-768 is unbroken. This module only
//! combines the two: each key share and the secret consist of the ML-KEM part, followed by the
//! X25519 part.

use libcrux_ml_kem::mlkem768::{self, MlKem768Ciphertext, MlKem768PrivateKey, MlKem768PublicKey};
use rustls::crypto::ring::kx_group::X25519;
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::ffdhe_groups::FfdheGroup;
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};

/// The sizes from FIPS 203, table 3.
const ENCAPSULATION_KEY_LEN: usize = 1_184;
const CIPHERTEXT_LEN: usize = 1_088;

/// The key exchange group, for use in a `CryptoProvider`.
pub static X25519MLKEM768: &dyn SupportedKxGroup = &Hybrid;

#[derive(Debug)]
struct Hybrid;

/// A client that is waiting for the server's key share.
struct ClientExchange {
    classical: Box<dyn ActiveKeyExchange>,
    decapsulation_key: MlKem768PrivateKey,
    share: Vec<u8>,
}

impl SupportedKxGroup for Hybrid {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let classical = X25519.start()?;
        let (decapsulation_key, encapsulation_key) = mlkem768::generate_key_pair(random()?).into_parts();

        let share = [&encapsulation_key.as_slice()[..], classical.pub_key()].concat();
        Ok(Box::new(ClientExchange { classical, decapsulation_key, share }))
    }

    fn start_and_complete(&self, client_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, classical_share) = client_share
            .split_first_chunk::<ENCAPSULATION_KEY_LEN>()
            .ok_or(PeerMisbehaved::InvalidKeyShare)?;
        let key = MlKem768PublicKey::from(*key);
        if !mlkem768::validate_public_key(&key) {
            return Err(PeerMisbehaved::InvalidKeyShare.into());
        }

        let classical = X25519.start_and_complete(classical_share)?;
        let (ciphertext, secret) = mlkem768::encapsulate(&key, random()?);

        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [&ciphertext.as_slice()[..], &classical.pub_key].concat(),
            secret: combine(&secret, &classical.secret),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

impl ActiveKeyExchange for ClientExchange {
    fn complete(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, classical_share) =
            server_share.split_first_chunk::<CIPHERTEXT_LEN>().ok_or(PeerMisbehaved::InvalidKeyShare)?;

        let secret = mlkem768::decapsulate(&self.decapsulation_key, &MlKem768Ciphertext::from(*ciphertext));
        Ok(combine(&secret, &self.classical.complete(classical_share)?))
    }

    /// Offers the X25519 part separately, so that an older server needs no additional round trip.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((self.classical.group(), self.classical.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        self.classical.complete(server_share)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

fn combine(post_quantum: &[u8], classical: &SharedSecret) -> SharedSecret {
    [post_quantum, classical.secret_bytes()].concat().into()
}

fn random<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|_| Error::FailedToGetRandomBytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sides_derive_the_same_secret() {
        let client = X25519MLKEM768.start().unwrap();
        let server = X25519MLKEM768.start_and_complete(client.pub_key()).unwrap();
        assert_eq!([client.pub_key().len(), server.pub_key.len()], [1_216, 1_120]);

        let secret = client.complete(&server.pub_key).unwrap();
        assert_eq!(secret.secret_bytes(), server.secret.secret_bytes());
        assert_eq!(secret.secret_bytes().len(), 64);
    }

    #[test]
    fn malformed_shares_are_rejected() {
        let share = X25519MLKEM768.start().unwrap().pub_key().to_vec();
        let unreduced = [&[0xFF; 3], &share[3..]].concat();
        let low_order = [&share[..ENCAPSULATION_KEY_LEN], &[0; 32]].concat();

        for share in [&[][..], &share[1..], &[&share[..], &[0]].concat(), &unreduced, &low_order] {
            assert!(X25519MLKEM768.start_and_complete(share).is_err());
        }
        for len in [0, 32, 1_119, 1_121] {
            assert!(X25519MLKEM768.start().unwrap().complete(&vec![9; len]).is_err());
        }
    }
}
