//! Configures TLS for the collector connection, using the files specified in the OpenTelemetry
//! environment variables.

use std::sync::Arc;

use meetpoint_io::ByteStream;
use meetpoint_io::tls::client_config_trusting;
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::TlsConnector;

/// Reads the files. `setting` gives a variable's value by the end of its name.
pub(super) fn config(setting: impl Fn(&str) -> Option<String>) -> Result<Arc<ClientConfig>, String> {
    let read = |name| setting(name).map(|path| certificates(name, &path)).transpose();
    let mut config = client_config_trusting(read("CERTIFICATE")?.unwrap_or_default())
        .map_err(|error| error.to_string())?;
    match (read("CLIENT_CERTIFICATE")?, setting("CLIENT_KEY")) {
        (None, None) => {}
        (Some(chain), Some(path)) => {
            // The parser's errors may quote the file.
            let key = PrivateKeyDer::from_pem_file(path).map_err(|_| {
                "OTEL_EXPORTER_OTLP_CLIENT_KEY: expected a readable PEM file containing an \
                     unencrypted private key"
            })?;
            let identity = CertifiedKey::from_der(chain, key, config.crypto_provider()).map_err(|error| {
                format!("OTEL_EXPORTER_OTLP_CLIENT_KEY: {error}; the key must match the client certificate")
            })?;
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(identity));
        }
        _ => {
            return Err(
                "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY must be set \
                 together"
                    .to_owned(),
            );
        }
    }
    Ok(Arc::new(config))
}

fn certificates(name: &str, path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Option<Vec<_>> = CertificateDer::pem_file_iter(path).and_then(Iterator::collect).ok();
    found.filter(|found| !found.is_empty()).ok_or_else(|| {
        format!(
            "OTEL_EXPORTER_OTLP_{name}: expected a readable PEM file containing at least one \
             certificate"
        )
    })
}

pub(super) async fn handshake(
    config: &Arc<ClientConfig>,
    host: &str,
    tcp: Box<dyn ByteStream>,
) -> Result<Box<dyn ByteStream>, String> {
    let name = ServerName::try_from(host.to_owned())
        .map_err(|error| format!("invalid TLS server name {host:?}: {error}"))?;
    let stream = TlsConnector::from(Arc::clone(config)).connect(name, tcp).await.map_err(|error| {
        format!(
            "TLS handshake with {host} failed: {error}; check the port, and set \
             OTEL_EXPORTER_OTLP_CERTIFICATE if the collector uses a private CA"
        )
    })?;
    Ok(Box::new(stream))
}
