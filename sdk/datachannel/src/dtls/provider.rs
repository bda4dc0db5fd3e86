//! Cryptography for dimpl, using ring. dimpl's own providers would add a second crypto library.
//!
//! DTLS 1.3 uses ChaCha20-Poly1305. Its AES suites need a whole AES block to pass dimpl's self-test
//! of record number encryption, and ring only exposes five bytes. DTLS 1.2 uses the suite that all
//! browsers must support (RFC 8827, section 6.5).

use std::fmt;

use dimpl::crypto::{
    Aad, ActiveKeyExchange, Buf, Cipher, CryptoProvider, Dtls12CipherSuite, Dtls13CipherSuite, HashAlgorithm,
    HashContext, HashProvider, HmacProvider, KeyProvider, NamedGroup, Nonce, SecureRandom,
    SignatureAlgorithm, SignatureVerifier, SigningKey, SupportedDtls12CipherSuite,
    SupportedDtls13CipherSuite, SupportedKxGroup, TmpBuf,
};
use dimpl::{CryptoError, CryptoOperation};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use ring::{aead, agreement, digest, hmac};

pub(super) static PROVIDER: CryptoProvider = CryptoProvider {
    kx_groups: &[
        &Group { name: NamedGroup::X25519, algorithm: &agreement::X25519 },
        &Group { name: NamedGroup::Secp256r1, algorithm: &agreement::ECDH_P256 },
    ],
    signature_verification: &Ring,
    key_provider: &Ring,
    secure_random: &Ring,
    hash_provider: &Ring,
    hmac_provider: &Ring,
    cipher_suites: &[&Aes128Gcm],
    dtls13_cipher_suites: &[&ChaCha20Poly1305],
};

fn failed<E>(operation: CryptoOperation) -> impl FnOnce(E) -> CryptoError {
    move |_| CryptoError::OperationFailed(operation)
}

fn overwrite(out: &mut Buf, bytes: &[u8]) {
    out.clear();
    out.extend_from_slice(bytes);
}

/// The operations that have no state.
#[derive(Debug)]
struct Ring;

impl SecureRandom for Ring {
    fn fill(&self, out: &mut [u8]) -> Result<(), CryptoError> {
        ring::rand::SecureRandom::fill(&SystemRandom::new(), out).map_err(failed(CryptoOperation::FillRandom))
    }
}

impl HashProvider for Ring {
    /// dimpl only requests the hash of the cipher suite, which is SHA-256 in both of ours.
    fn create_hash(&self, _algorithm: HashAlgorithm) -> Box<dyn HashContext> {
        Box::new(Sha256(digest::Context::new(&digest::SHA256)))
    }
}

impl HmacProvider for Ring {
    fn hmac(
        &self,
        hash: HashAlgorithm,
        key: &[u8],
        data: &[u8],
        out: &mut [u8],
    ) -> Result<usize, CryptoError> {
        if hash != HashAlgorithm::SHA256 {
            return Err(CryptoError::UnsupportedHmacHash(hash));
        }

        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data);
        let too_short = CryptoError::OperationFailed(CryptoOperation::ComputeHmac);
        out.get_mut(..digest::SHA256_OUTPUT_LEN).ok_or(too_short)?.copy_from_slice(tag.as_ref());
        Ok(digest::SHA256_OUTPUT_LEN)
    }
}

impl KeyProvider for Ring {
    fn load_private_key(&self, der: &[u8]) -> Result<Box<dyn SigningKey>, CryptoError> {
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, der, &SystemRandom::new())
            .map_err(|_| CryptoError::InvalidPrivateKey)?;
        Ok(Box::new(EcdsaKey(key)))
    }
}

impl SignatureVerifier for Ring {
    fn verify_signature(
        &self,
        certificate: &[u8],
        data: &[u8],
        signature: &[u8],
        hash: HashAlgorithm,
        algorithm: SignatureAlgorithm,
    ) -> Result<(), CryptoError> {
        let scheme = match (algorithm, hash) {
            (SignatureAlgorithm::ECDSA, HashAlgorithm::SHA256) => webpki::ring::ECDSA_P256_SHA256,
            (SignatureAlgorithm::ECDSA, HashAlgorithm::SHA384) => webpki::ring::ECDSA_P256_SHA384,
            _ => return Err(CryptoError::UnsupportedSignaturePair { signature: algorithm, hash }),
        };

        webpki::EndEntityCert::try_from(&certificate.into())
            .map_err(|_| CryptoError::CertificateParseFailed)?
            .verify_signature(scheme, data, signature)
            .map_err(failed(CryptoOperation::VerifySignature))
    }
}

struct Sha256(digest::Context);

impl fmt::Debug for Sha256 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sha256")
    }
}

impl HashContext for Sha256 {
    fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    fn clone_and_finalize(&self, out: &mut Buf) {
        overwrite(out, self.0.clone().finish().as_ref());
    }
}

#[derive(Debug)]
struct EcdsaKey(EcdsaKeyPair);

impl SigningKey for EcdsaKey {
    fn sign(&mut self, data: &[u8], hash: HashAlgorithm, out: &mut Buf) -> Result<(), CryptoError> {
        if hash != HashAlgorithm::SHA256 {
            return Err(CryptoError::SigningKeyUnsupportedHash { group: NamedGroup::Secp256r1, hash });
        }

        let signature = self.0.sign(&SystemRandom::new(), data).map_err(failed(CryptoOperation::Sign))?;
        overwrite(out, signature.as_ref());
        Ok(())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }

    fn hash_algorithm(&self) -> HashAlgorithm {
        HashAlgorithm::SHA256
    }

    fn supported_hash_algorithms(&self) -> &[HashAlgorithm] {
        &[HashAlgorithm::SHA256]
    }
}

#[derive(Debug)]
struct Group {
    name: NamedGroup,
    algorithm: &'static agreement::Algorithm,
}

impl SupportedKxGroup for Group {
    fn name(&self) -> NamedGroup {
        self.name
    }

    fn start_exchange(&self, _buffer: Buf) -> Result<Box<dyn ActiveKeyExchange>, CryptoError> {
        let private = agreement::EphemeralPrivateKey::generate(self.algorithm, &SystemRandom::new())
            .map_err(failed(CryptoOperation::GenerateEphemeralKey))?;
        let public = private.compute_public_key().map_err(failed(CryptoOperation::ComputePublicKey))?;
        Ok(Box::new(KeyExchange { group: self.name, private, public }))
    }
}

#[derive(Debug)]
struct KeyExchange {
    group: NamedGroup,
    private: agreement::EphemeralPrivateKey,
    public: agreement::PublicKey,
}

impl ActiveKeyExchange for KeyExchange {
    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn complete(self: Box<Self>, peer: &[u8], out: &mut Buf) -> Result<(), CryptoError> {
        let peer = agreement::UnparsedPublicKey::new(self.private.algorithm(), peer);
        agreement::agree_ephemeral(self.private, &peer, |secret| overwrite(out, secret))
            .map_err(failed(CryptoOperation::CompleteKeyExchange))
    }

    fn group(&self) -> NamedGroup {
        self.group
    }
}

#[derive(Debug)]
struct AeadKey(aead::LessSafeKey);

fn cipher(algorithm: &'static aead::Algorithm, key: &[u8]) -> Result<Box<dyn Cipher>, CryptoError> {
    let key = aead::UnboundKey::new(algorithm, key).map_err(failed(CryptoOperation::CreateCipher))?;
    Ok(Box::new(AeadKey(aead::LessSafeKey::new(key))))
}

impl Cipher for AeadKey {
    fn encrypt(&mut self, record: &mut Buf, aad: Aad, nonce: Nonce) -> Result<(), CryptoError> {
        let nonce = aead::Nonce::try_assume_unique_for_key(&nonce).map_err(|_| CryptoError::InvalidNonce)?;
        let sealed = self.0.seal_in_place_append_tag(nonce, aead::Aad::from(&*aad), record);
        sealed.map_err(failed(CryptoOperation::Encrypt))
    }

    fn decrypt(&mut self, record: &mut TmpBuf, aad: Aad, nonce: Nonce) -> Result<(), CryptoError> {
        let nonce = aead::Nonce::try_assume_unique_for_key(&nonce).map_err(|_| CryptoError::InvalidNonce)?;
        let opened = self.0.open_in_place(nonce, aead::Aad::from(&*aad), record.as_mut());
        let len = opened.map_err(failed(CryptoOperation::Decrypt))?.len();

        record.truncate(len);
        Ok(())
    }
}

/// The cipher suite for DTLS 1.2. Its lengths are defined in RFC 5288, section 3.
#[derive(Debug)]
struct Aes128Gcm;

impl SupportedDtls12CipherSuite for Aes128Gcm {
    fn suite(&self) -> Dtls12CipherSuite {
        Dtls12CipherSuite::ECDHE_ECDSA_AES128_GCM_SHA256
    }

    fn hash_algorithm(&self) -> HashAlgorithm {
        HashAlgorithm::SHA256
    }

    fn key_lengths(&self) -> (usize, usize, usize) {
        (0, aead::AES_128_GCM.key_len(), aead::NONCE_LEN - self.explicit_nonce_len())
    }

    fn explicit_nonce_len(&self) -> usize {
        8
    }

    fn tag_len(&self) -> usize {
        aead::AES_128_GCM.tag_len()
    }

    fn create_cipher(&self, key: &[u8]) -> Result<Box<dyn Cipher>, CryptoError> {
        cipher(&aead::AES_128_GCM, key)
    }
}

/// The cipher suite for DTLS 1.3.
#[derive(Debug)]
struct ChaCha20Poly1305;

impl SupportedDtls13CipherSuite for ChaCha20Poly1305 {
    fn suite(&self) -> Dtls13CipherSuite {
        Dtls13CipherSuite::CHACHA20_POLY1305_SHA256
    }

    fn hash_algorithm(&self) -> HashAlgorithm {
        HashAlgorithm::SHA256
    }

    fn key_len(&self) -> usize {
        aead::CHACHA20_POLY1305.key_len()
    }

    fn iv_len(&self) -> usize {
        aead::NONCE_LEN
    }

    fn tag_len(&self) -> usize {
        aead::CHACHA20_POLY1305.tag_len()
    }

    fn create_cipher(&self, key: &[u8]) -> Result<Box<dyn Cipher>, CryptoError> {
        cipher(&aead::CHACHA20_POLY1305, key)
    }

    /// The mask is the same as that of QUIC's header protection. Only two bytes of it are used.
    fn encrypt_sn(&self, key: &[u8], sample: &[u8; 16]) -> [u8; 16] {
        let start = aead::quic::HeaderProtectionKey::new(&aead::quic::CHACHA20, key)
            .and_then(|key| key.new_mask(sample))
            .expect("dimpl derives a key of `key_len` bytes");

        let mut mask = [0; 16];
        mask[..start.len()].copy_from_slice(&start);
        mask
    }
}
