//! TLS to a service with the option `https`. The service is not authenticated, so its certificate is not even parsed: old devices have
//! versions and key sizes that the library refuses.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use meetpoint_io::tls::crypto_provider;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::io::{AsyncRead, ReadBuf, join, split};
use tokio_rustls::TlsConnector;

use crate::wire::{Wire, boxed};

const REMEDY: &str = "the `https` option requires TLS 1.3, or TLS 1.2 with ECDHE and either AES-GCM or \
                      ChaCha20. If the service supports neither, publish its plain HTTP port or use \
                      `passthrough`";

pub(super) async fn connect(wire: Wire, name: ServerName<'static>, protocol: &[u8]) -> io::Result<Wire> {
    let builder = ClientConfig::builder_with_provider(Arc::new(crypto_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(io::Error::other)?;
    let mut config =
        builder.dangerous().with_custom_certificate_verifier(Arc::new(Unchecked)).with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    let tls = TlsConnector::from(Arc::new(config)).connect(name, wire).await;
    let (reader, writer) = split(tls.map_err(|error| io::Error::other(format!("{error}; {REMEDY}")))?);
    Ok(boxed(join(OptionalAlert(reader), writer)))
}

/// Takes the regular end of TCP for the end of TLS, also without the closing alert, as browsers do.
struct OptionalAlert<R>(R);

impl<R: AsyncRead + Unpin> AsyncRead for OptionalAlert<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.0).poll_read(cx, buf) {
            Poll::Ready(Err(error)) if error.kind() == ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            other => other,
        }
    }
}

#[derive(Debug)]
struct Unchecked;

impl ServerCertVerifier for Unchecked {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = crypto_provider().signature_verification_algorithms.supported_schemes();
        schemes.extend([SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::RSA_PKCS1_SHA1]);
        schemes
    }
}
