//! Computes the channel binding of an unbuffered TLS connection.
//!
//! The unbuffered API of rustls 0.23 does not provide `export_keying_material`. This module obtains
//! the exporter secret from the rustls key log instead, and derives the same value using the cipher
//! suite's HKDF (RFC 8446, section 7.5). The exporter secret cannot be used to decrypt traffic, and
//! it is erased after the handshake.

use std::fmt;

use meetpoint_proto::secret::channel::{ChannelBinding, EXPORTER_LABEL};
use parking_lot::Mutex;
use rustls::crypto::tls13::OkmBlock;
use rustls::{KeyLog, SupportedCipherSuite, Tls13CipherSuite};

/// Receives the exporter secret of one handshake.
#[derive(Default)]
pub(super) struct Exporter(Mutex<Option<OkmBlock>>);

impl Exporter {
    /// Takes the binding of the finished handshake. `None` unless it was TLS 1.3.
    pub(super) fn take_binding(&self, suite: SupportedCipherSuite) -> Option<ChannelBinding> {
        let secret = self.0.lock().take()?;
        let suite = suite.tls13()?;
        let derived = expand_label(suite, &secret, EXPORTER_LABEL, suite.common.hash_provider.output_len())?;
        let exported = expand_label(suite, &derived, b"exporter", ChannelBinding::LEN)?;
        let bytes = exported.as_ref().first_chunk()?;
        Some(ChannelBinding::from_bytes(*bytes))
    }
}

/// HKDF-Expand-Label (RFC 8446, section 7.1) over the hash of an empty context. The output is the first `len` bytes of the block.
fn expand_label(suite: &Tls13CipherSuite, secret: &OkmBlock, label: &[u8], len: usize) -> Option<OkmBlock> {
    const PREFIX: &[u8] = b"tls13 ";
    let context = suite.common.hash_provider.hash(&[]);
    let output_len = u16::try_from(len).ok()?.to_be_bytes();
    let label_len = [u8::try_from(PREFIX.len() + label.len()).ok()?];
    let context_len = [u8::try_from(context.as_ref().len()).ok()?];
    let info: [&[u8]; 6] = [&output_len, &label_len, PREFIX, label, &context_len, context.as_ref()];
    Some(suite.hkdf_provider.expander_for_okm(secret).expand_block(&info))
}

impl KeyLog for Exporter {
    fn will_log(&self, label: &str) -> bool {
        label == "EXPORTER_SECRET"
    }

    fn log(&self, label: &str, _client_random: &[u8], secret: &[u8]) {
        if self.will_log(label) {
            *self.0.lock() = Some(OkmBlock::new(secret));
        }
    }
}

impl fmt::Debug for Exporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Exporter(..)")
    }
}
