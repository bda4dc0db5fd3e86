//! Manages the server's TLS certificate and private key.
//!
//! The operator can supply a certificate. Otherwise, a self-signed one is generated and stored in
//! the data directory. Nodes that use a join token do not need a certificate authority, because the
//! token pins the fingerprint of the certificate's public key.
//!
//! All listeners share one [`Identity`], and every TLS handshake fetches the current certificate
//! from it. After [`Identity::reload`], new connections use the renewed certificate without a
//! restart, and open connections are not affected. A certificate with a different key is also
//! accepted, but the server logs a warning because nodes that pinned the old key will need a new
//! join token. The [`reload`] module decides when to reload the files.
//!
//! Certificates obtained using ACME ([`automatic`]) use the key of the self-signed certificate.

mod automatic;
mod certificate;
pub(crate) mod overdue;
mod pem;
mod reload;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use meetpoint_acme::{HostName, is_validation};
use meetpoint_io::file::Stamp;
use meetpoint_io::tls::Validity;
use meetpoint_io::tls::{crypto_provider, listener_provider};
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::seed::Host;
use meetpoint_raft_types::MoveAside;
use meetpoint_relay::{STUN_ALPN, TURN_ALPN};
use parking_lot::{Mutex, RwLock};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use sha2::{Digest, Sha256};
use thiserror::Error;
use tokio::sync::Notify;

use crate::config::data_dir::files::{TLS_CERT, TLS_FOLDER, TLS_KEY};
use crate::config::data_dir::{DataDir, DataError, details_of};
use crate::config::{ConfigError, TlsFiles};
use crate::types::warning::{CertificateWarning, Warning};
use crate::util::clock::UnixMs;

use automatic::Automatic;
pub(crate) use certificate::CertificateSummary;
pub(crate) use reload::{Watched, repin, watch};

/// The server's TLS identity: the current certificate and key, and their files.
pub(crate) struct Identity {
    files: TlsFiles,
    current: RwLock<LoadedCertificate>,
    /// The stamps of the files when they were last read.
    last_read: Mutex<[Option<Stamp>; 2]>,
    /// Why the present files are not in use, if they were refused.
    refused: Mutex<Option<String>>,
    /// The host by which clients reach the server. The operator's certificate should name it.
    host: OnceLock<Host>,
    automatic: Arc<Automatic>,
    /// Notified when a reload has replaced the key.
    rekeyed: Notify,
}

/// Certificate and key, ready for use.
struct LoadedCertificate {
    certified: Arc<CertifiedKey>,
    /// SHA-256 over the certificate's SubjectPublicKeyInfo.
    fingerprint: Fingerprint,
    /// `None` if the certificate is never valid.
    validity: Option<Validity>,
}

/// The result of reading the files again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reloaded {
    /// The certificate has not changed.
    Same,
    /// Another certificate for the same key. Nodes that pinned the key accept it.
    Renewed,
    /// Another key. Nodes that pinned the old one refuse this server.
    Rekeyed {
        /// The old fingerprint.
        before: Fingerprint,
        /// The new fingerprint.
        after: Fingerprint,
    },
}

/// The files can't be used. The certificate in use stays in use.
#[derive(Debug, Error)]
#[error("{}: {reason}", path.display())]
pub(crate) struct ReloadError {
    path: PathBuf,
    reason: String,
}

/// The self-signed certificate can't be generated or used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The data directory can't be used.
    #[error(transparent)]
    Data(#[from] DataError),
    /// Generating the certificate failed.
    #[error("failed to generate the server certificate: {0}")]
    Make(#[from] rcgen::Error),
    /// TLS can't be set up.
    #[error("failed to set up TLS: {0}")]
    Tls(#[from] rustls::Error),
    /// A stored file is unusable.
    #[error(
        "{}: {reason}. Restore the file if you can. To generate a new certificate instead, {}. Nodes will \
         then need new join tokens",
        path.display(),
        MoveAside("the directory that contains the file")
    )]
    Stored {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
}

/// The file at fault, with the cause.
enum FileFault {
    Cert(String),
    Key(String),
}

impl Identity {
    /// Loads the operator's certificate.
    pub(crate) fn load(files: &TlsFiles) -> Result<Self, ConfigError> {
        Self::load_for(["--tls-cert", "--tls-key"], files)
    }

    /// Loads the certificate and key that two flags name.
    pub(crate) fn load_for(
        [cert_flag, key_flag]: [&'static str; 2],
        files: &TlsFiles,
    ) -> Result<Self, ConfigError> {
        let last_read = stamps(files);
        let read = |flag, path: &Path| {
            pem::read(path).map_err(|source| ConfigError::File { flag, path: path.into(), source })
        };
        let (cert, key) = (read(cert_flag, &files.cert)?, read(key_flag, &files.key)?);
        let current = assemble(&cert, &key).map_err(|fault| match fault {
            FileFault::Cert(reason) => ConfigError::Tls { flag: cert_flag, path: files.cert.clone(), reason },
            FileFault::Key(reason) => ConfigError::Tls { flag: key_flag, path: files.key.clone(), reason },
        })?;
        Ok(Self::new(files.clone(), current, last_read))
    }

    /// Loads the self-signed certificate of the data directory, and generates it if there is none.
    pub(crate) fn load_or_make(data: &DataDir) -> Result<Self, IdentityError> {
        match (data.read(TLS_CERT)?, data.read(TLS_KEY)?) {
            (Some(_), Some(_)) => {}
            // The key is written last: a certificate without a key is left over from an interrupted first start.
            (_, None) => make(data)?,
            (None, Some(_)) => {
                return Err(stored(data, TLS_CERT, "found a private key but no certificate".to_owned()));
            }
        }
        let files = TlsFiles { cert: data.file(TLS_CERT), key: data.file(TLS_KEY) };
        let last_read = stamps(&files);
        let (cert, key) = (data.read(TLS_CERT)?.unwrap_or_default(), data.read(TLS_KEY)?.unwrap_or_default());
        let current = assemble(&cert, &key).map_err(|fault| match fault {
            FileFault::Cert(reason) => stored(data, TLS_CERT, reason),
            FileFault::Key(reason) => stored(data, TLS_KEY, reason),
        })?;
        Ok(Self::new(files, current, last_read))
    }

    fn new(files: TlsFiles, current: LoadedCertificate, last_read: [Option<Stamp>; 2]) -> Self {
        let (current, last_read) = (RwLock::new(current), Mutex::new(last_read));
        Self {
            files,
            current,
            last_read,
            refused: Mutex::default(),
            host: OnceLock::new(),
            automatic: Arc::default(),
            rekeyed: Notify::new(),
        }
    }

    /// TLS 1.2 and 1.3 with the certificate that is current at each handshake. A client whose ALPN list has none of
    /// these protocols is refused; a client without ALPN is accepted (RFC 7301, section 3.2).
    pub(crate) fn server_config(
        self: &Arc<Self>,
        protocols: &[&[u8]],
    ) -> Result<Arc<ServerConfig>, IdentityError> {
        let provider = Arc::new(listener_provider());
        let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let resolver = Arc::clone(self);
        let mut config = builder.with_no_client_auth().with_cert_resolver(resolver);
        config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        Ok(Arc::new(config))
    }

    /// SHA-256 over the SubjectPublicKeyInfo of the certificate in use.
    pub(crate) fn fingerprint(&self) -> Fingerprint {
        self.current.read().fingerprint
    }

    /// Signs a message. Returns the key's fingerprint, the public key in DER, and the signature.
    pub(crate) fn sign(&self, message: &[u8]) -> Option<(Fingerprint, Vec<u8>, Vec<u8>)> {
        let current = self.current.read();
        let key = &*current.certified.key;
        Some((current.fingerprint, key.public_key()?.to_vec(), meetpoint_io::tls::sign(key, message)?))
    }

    /// Waits until a reload has replaced the key. Only one task may wait for this.
    pub(crate) async fn rekeyed(&self) {
        self.rekeyed.notified().await;
    }

    /// SHA-256 over the certificate in use, as browsers show it: pairs of hexadecimal digits.
    pub(crate) fn certificate_sha256(&self) -> String {
        let current = self.current.read();
        let hash = current.certified.cert.first().map(Sha256::digest).unwrap_or_default();
        hash.iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
    }

    /// Reads the files again, and uses the new certificate and key if they match.
    pub(crate) fn reload(&self) -> Result<Reloaded, ReloadError> {
        // Stamped before reading: a file that changes meanwhile differs from its stamp at the next check.
        *self.last_read.lock() = stamps(&self.files);
        let next = self.read_again();
        let refusal = next.as_ref().err().map(ToString::to_string);
        *self.refused.lock() = refusal;
        let next = next?;
        let mut current = self.current.write();
        let (before, after) = (current.fingerprint, next.fingerprint);
        let reloaded = if before != after {
            self.rekeyed.notify_one();
            Reloaded::Rekeyed { before, after }
        } else if current.certified.cert != next.certified.cert {
            Reloaded::Renewed
        } else {
            Reloaded::Same
        };
        *current = next;
        Ok(reloaded)
    }

    /// Reloads if a file has changed since it was last read.
    pub(crate) fn reload_if_outdated(&self) -> Result<(), ReloadError> {
        if self.is_outdated() { self.reload().map(drop) } else { Ok(()) }
    }

    /// The certificate in use, if it is valid for this host.
    pub(crate) fn certificate_for(&self, host: &Host) -> Option<Arc<CertifiedKey>> {
        let certified = Arc::clone(&self.current.read().certified);
        certificate::is_for(certified.cert.first()?, host).then_some(certified)
    }

    /// The private key, for a request of a certificate.
    pub(crate) fn private_key_pem(&self) -> Result<String, ReloadError> {
        read(&self.files.key)
    }

    pub(crate) fn automatic(&self) -> &Automatic {
        &self.automatic
    }

    /// Makes this identity use the same automatic certificates and challenges as `other`.
    pub(crate) fn share_automatic(&mut self, other: &Self) {
        self.automatic = Arc::clone(&other.automatic);
    }

    /// Replaces the automatic certificates. Those that do not use the server's key are ignored.
    pub(crate) fn set_issued(&self, mut issued: HashMap<HostName, Arc<CertifiedKey>>) {
        let own = Arc::clone(&self.current.read().certified);
        issued.retain(|_, certified| certified.key.public_key() == own.key.public_key());
        *self.automatic.issued.write() = issued;
    }

    /// Returns true if the operator's certificate or an automatic one covers this name.
    pub(crate) fn is_certified(&self, name: &HostName) -> bool {
        self.automatic.certificate(name.as_str()).is_some()
            || self.certificate_for(&Host::Dns(name.to_string())).is_some()
    }

    /// Returns a host that the operator's certificate or an automatic one covers.
    pub(crate) fn certified_host(&self) -> Option<Host> {
        if let Some(host) = self.host().filter(|host| self.certificate_for(host).is_some()) {
            return Some(host.clone());
        }

        let listed = || certificate::first_name(self.current.read().certified.cert.first()?);
        self.automatic
            .name()
            .or_else(listed)
            .map(|name| name.ip().map_or_else(|| Host::Dns(name.to_string()), Host::Ip))
    }

    /// Describes the certificate that TURN clients receive when they connect to `name`.
    pub(crate) fn summary(&self, name: Option<&HostName>) -> Option<CertificateSummary> {
        let name = name.cloned().or_else(|| self.automatic.name());
        let issued = name.and_then(|name| self.automatic.certificate(name.as_str()));

        let certified = issued.unwrap_or_else(|| Arc::clone(&self.current.read().certified));
        CertificateSummary::of(certified.cert.first()?)
    }

    /// Sets the host by which clients reach the server.
    pub(crate) fn set_host(&self, host: Host) {
        // The host is set once, at the start.
        let _ = self.host.set(host);
    }

    /// When the certificate expires, in seconds since 1970.
    pub(crate) fn not_after_s(&self) -> Option<u64> {
        let of_file = self.current.read().validity.map(|validity| validity.not_after_s);
        self.automatic.not_after_s().or(of_file)
    }

    /// The host by which clients reach the server, if the certificate is the operator's.
    pub(crate) fn host(&self) -> Option<&Host> {
        self.host.get()
    }

    /// The end of the certificate if it is near or past, and why new files are not in use if they were refused.
    pub(crate) fn expiry(&self, now: UnixMs) -> Option<(UnixMs, Option<String>)> {
        let validity = self.current.read().validity?;
        let ends = matches!(
            certificate::warning(validity, now)?,
            CertificateWarning::Ends(_) | CertificateWarning::Ended(_)
        );
        let end = UnixMs(0).plus(Duration::from_secs(validity.not_after_s));
        ends.then(|| (end, self.refused.lock().clone()))
    }

    /// The current warnings about the certificate.
    pub(crate) fn warnings(&self, now: UnixMs) -> Vec<Warning> {
        let mut warnings = self.file_warnings(now);
        warnings.extend(self.automatic.warnings(now).into_iter().map(Warning::Certificate));
        warnings
    }

    fn file_warnings(&self, now: UnixMs) -> Vec<Warning> {
        let refused = self.refused.lock().clone();
        let current = self.current.read();
        let own = current.certified.cert.first();
        let is_for = |host: &&Host| own.is_some_and(|own| certificate::is_for(own, host));
        let other_name = self.host.get().filter(|host| !is_for(host)).cloned();
        let of_time = current.validity.and_then(|validity| certificate::warning(validity, now));
        let refused = refused.map(CertificateWarning::Unusable);
        let no_chain =
            certificate::lacks_issuer(&current.certified.cert).then_some(CertificateWarning::NoChain);
        of_time
            .into_iter()
            .chain(refused)
            .chain(no_chain)
            .chain(other_name.map(CertificateWarning::OtherName))
            .map(Warning::Certificate)
            .collect()
    }

    /// Checks that [`Self::reload`] would accept the files.
    pub(crate) fn check(&self) -> Result<(), ReloadError> {
        self.read_again().map(drop)
    }

    fn read_again(&self) -> Result<LoadedCertificate, ReloadError> {
        let cert = read(&self.files.cert)?;
        let key = read(&self.files.key)?;
        assemble(&cert, &key).map_err(|fault| match fault {
            FileFault::Cert(reason) => ReloadError { path: self.files.cert.clone(), reason },
            FileFault::Key(reason) => ReloadError { path: self.files.key.clone(), reason },
        })
    }

    /// True if a file has changed since it was last read.
    fn is_outdated(&self) -> bool {
        *self.last_read.lock() != stamps(&self.files)
    }
}

impl ResolvesServerCert for Identity {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if is_validation(&hello) {
            return self.automatic.challenges.tls_response(&hello);
        }

        let issued = match hello.server_name() {
            Some(name) => self.automatic.certificate(name),
            None => self.automatic.ip_certificate().or_else(|| {
                // Some TURN clients verify the host name without sending it.
                let is_turn = hello
                    .alpn()
                    .is_none_or(|mut offered| offered.any(|name| [TURN_ALPN, STUN_ALPN].contains(&name)));
                if is_turn { self.automatic.certificate(self.automatic.name()?.as_str()) } else { None }
            }),
        };
        issued.or_else(|| Some(Arc::clone(&self.current.read().certified)))
    }
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Identity({})", self.fingerprint())
    }
}

fn stamps(files: &TlsFiles) -> [Option<Stamp>; 2] {
    [&files.cert, &files.key].map(|path| Stamp::of(path))
}

fn read(path: &Path) -> Result<String, ReloadError> {
    pem::read(path).map_err(|error| {
        let reason = format!("{error}{}", details_of(path, &error));
        ReloadError { path: path.to_path_buf(), reason }
    })
}

fn stored(data: &DataDir, name: &str, reason: String) -> IdentityError {
    IdentityError::Stored { path: data.file(name), reason }
}

fn make(data: &DataDir) -> Result<(), IdentityError> {
    let names = ["localhost".to_owned(), "127.0.0.1".to_owned(), "::1".to_owned()];
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, "Meetpoint rendezvous");
    // Every TLS client supports ECDSA over P-256.
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let cert = params.self_signed(&key)?;
    data.make_dir(TLS_FOLDER)?;
    data.write_secret(TLS_CERT, &cert.pem())?;
    data.write_secret(TLS_KEY, &key.serialize_pem())?;
    Ok(())
}

/// Why a certificate can't be used with the key.
fn mismatch_reason(error: &rustls::Error) -> String {
    let why = match error {
        rustls::Error::InconsistentKeys(_) => "certificate does not match the private key",
        // `openssl x509 -req` makes such a certificate if it is given no extensions.
        _ => {
            "unsupported certificate: TLS requires an X.509 version 3 certificate with a subjectAltName; \
             create one with `openssl req -x509 -addext`"
        }
    };
    why.to_owned()
}

/// Parses certificate and key, and checks that they match.
fn assemble(cert: &str, key: &str) -> Result<LoadedCertificate, FileFault> {
    let mut chain = pem::certificates(cert).map_err(FileFault::Cert)?;
    let key = pem::private_key(key).map_err(FileFault::Key)?;
    let signer = crypto_provider().key_provider.load_private_key(key);
    let kinds = "unsupported private key: expected RSA (2048 to 4096 bits), ECDSA (named curve P-256 or \
                 P-384) or Ed25519";
    let signer = signer.map_err(|_| FileFault::Key(kinds.to_owned()))?;
    let public_key = signer.public_key();
    let public_key = public_key.ok_or_else(|| {
        FileFault::Key("cannot derive a public key from this type of private key".to_owned())
    })?;
    // The server's own certificate comes first (RFC 8446, section 4.4.2), but people join the files in any order.
    let has_key = |cert: &CertificateDer<'static>| {
        CertifiedKey::new(vec![cert.clone()], Arc::clone(&signer)).keys_match().is_ok()
    };
    if let Some(own) = chain.iter().position(has_key) {
        chain[..=own].rotate_right(1);
    }
    let validity = chain.first().and_then(Validity::of);
    // This compares the certificate's SubjectPublicKeyInfo with the key's, so the fingerprint below is that of both.
    let certified = CertifiedKey::new(chain, Arc::clone(&signer));
    certified.keys_match().map_err(|error| FileFault::Cert(mismatch_reason(&error)))?;
    let fingerprint = Fingerprint::from_bytes(Sha256::digest(&public_key).into());
    Ok(LoadedCertificate { certified: Arc::new(certified), fingerprint, validity })
}
