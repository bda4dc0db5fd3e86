//! Implements `meetpoint ca`, a private certificate authority for deployments that cannot use a
//! public CA.
//!
//! The CA's private key is its only state. The subject name is derived from the key, so the CA
//! certificate can be regenerated at any time.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use data_encoding::HEXLOWER;
use meetpoint_io::file::Mode;
use meetpoint_io::text_file::read_text;
use meetpoint_proto::text::pem;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PublicKeyData as _, date_time_ymd,
};
use rustls::RootCertStore;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use sha2::{Digest as _, Sha256};

use crate::args::{CaArgs, CaCommand};
use crate::exit::Failure;
use crate::output;

const KEY: &str = "ca.key";
/// The certificates that clients trust: the authority's, and after a rotation also that of the previous one.
const CERT: &str = "ca.pem";
const OLD_KEY: &str = "ca.old.key";

const AUTHORITY_DAYS: u16 = 3_650;
/// Some clients refuse server certificates that are valid for longer.
const SERVER_DAYS: u16 = 825;
/// Certificates are valid from this long ago, because clocks without a time server differ.
const CLOCK_SKEW_MARGIN: Duration = Duration::from_secs(24 * 3600);

/// `meetpoint ca`.
pub(crate) fn run(args: CaArgs) -> Result<(), Failure> {
    let dir = args.dir;
    match args.command {
        CaCommand::Init { force } => init(&dir, force),
        CaCommand::Issue { force, days, names } => issue(&dir, force, days, names),
        CaCommand::Rotate { force } => rotate(&dir, force),
    }
}

fn init(dir: &Path, force: bool) -> Result<(), Failure> {
    meetpoint_io::file::create_private_folder(dir).map_err(at(dir))?;
    let [key_file, cert_file] = [KEY, CERT].map(|name| dir.join(name));
    let is_new = force || !key_file.exists();
    if is_new {
        write(&key_file, &generate()?.serialize_pem())?;
    } else {
        report_kept(&key_file);
    }
    let key = read(&key_file)?;
    if is_new || !cert_file.exists() {
        write(&cert_file, &authority_pem(&key, AUTHORITY_DAYS)?)?;
    }
    output::print(format_args!(
        "CA certificate: {} (configure your clients to trust it)",
        cert_file.display()
    ))
}

fn issue(dir: &Path, force: bool, days: u16, names: Vec<String>) -> Result<(), Failure> {
    let authority = read(&dir.join(KEY))?;
    let file = names.first().map(|name| name.replace('*', "_").replace(':', "-")).unwrap_or_default();
    let [key_file, cert_file] = ["key", "pem"].map(|kind| dir.join(format!("{file}.{kind}")));
    let flags = format!("--tls-cert {} --tls-key {}", cert_file.display(), key_file.display());
    if !force && key_file.exists() && is_valid(&cert_file, &dir.join(CERT), &names) {
        report_kept(&cert_file);
        return output::print(flags);
    }
    keep(&cert_file, force)?;
    let key = if key_file.exists() { read(&key_file)? } else { generate()? };
    let mut server = CertificateParams::new(names).map_err(Failure::failed)?;
    server.distinguished_name = DistinguishedName::new();
    server.distinguished_name.push(DnType::CommonName, file);
    server.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    server.use_authority_key_identifier_extension = true;
    limit(&mut server, days);
    let issuer = Issuer::new(authority_params(&authority, AUTHORITY_DAYS), authority);
    let cert = server.signed_by(&key, &issuer).map_err(Failure::failed)?;
    write(&key_file, &key.serialize_pem())?;
    write(&cert_file, &cert.pem())?;
    output::print(flags)
}

/// Whether clients that trust the authorities of a file accept a certificate now, for all these names.
fn is_valid(cert_file: &Path, trusted: &Path, names: &[String]) -> bool {
    let Ok(cert) = CertificateDer::from_pem_file(cert_file) else { return false };
    let Ok(cert) = ParsedCertificate::try_from(&cert) else { return false };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        CertificateDer::pem_file_iter(trusted).into_iter().flatten().map_while(Result::ok),
    );
    let algorithms = meetpoint_io::tls::crypto_provider().signature_verification_algorithms.all;
    let has_name = |name: &String| {
        ServerName::try_from(name.replace('*', "any-label"))
            .is_ok_and(|name| verify_server_name(&cert, &name).is_ok())
    };
    verify_server_cert_signed_by_trust_anchor(&cert, &roots, &[], UnixTime::now(), algorithms).is_ok()
        && names.iter().all(has_name)
}

fn report_kept(file: &Path) {
    output::warn(format_args!("keeping existing file {}; use --force to replace it", file.display()));
}

fn rotate(dir: &Path, force: bool) -> Result<(), Failure> {
    let [key_file, cert_file, old_file] = [KEY, CERT, OLD_KEY].map(|name| dir.join(name));
    let (old, new) = (read(&key_file)?, generate()?);
    keep(&old_file, force)?;
    // The old authority is trusted as long as a certificate that it has signed can be valid.
    let both = authority_pem(&new, AUTHORITY_DAYS)? + &authority_pem(&old, SERVER_DAYS)?;
    // After a crash between two of these writes, the command can be repeated.
    write(&cert_file, &both)?;
    write(&old_file, &old.serialize_pem())?;
    write(&key_file, &new.serialize_pem())?;
    output::print(format_args!(
        "{} now contains both the old and new CA certificates. Distribute this file to all \
         clients, then renew the server certificates with `meetpoint ca issue --force`.",
        cert_file.display()
    ))
}

/// Every TLS client supports ECDSA over P-256.
fn generate() -> Result<KeyPair, Failure> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(Failure::failed)
}

fn authority_params(key: &KeyPair, days: u16) -> CertificateParams {
    let mut params = CertificateParams::default();
    let digest = Sha256::digest(key.der_bytes());
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, format!("Meetpoint CA {}", HEXLOWER.encode(&digest[..8])));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    limit(&mut params, days);
    params
}

fn authority_pem(key: &KeyPair, days: u16) -> Result<String, Failure> {
    Ok(authority_params(key, days).self_signed(key).map_err(Failure::failed)?.pem())
}

fn limit(params: &mut CertificateParams, days: u16) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let begin = date_time_ymd(1970, 1, 1);
    params.not_before = begin + now.saturating_sub(CLOCK_SKEW_MARGIN);
    params.not_after = begin + now + Duration::from_secs(u64::from(days) * 24 * 3600);
}

fn keep(file: &Path, force: bool) -> Result<(), Failure> {
    if file.exists() && !force {
        return Err(Failure::usage(format!("{} already exists; use --force to replace it", file.display())));
    }
    Ok(())
}

fn read(file: &Path) -> Result<KeyPair, Failure> {
    let text = read_text(file).map_err(at(file))?;
    // The parser's message may have a part of the key.
    KeyPair::from_pem(&pem(&text)).map_err(|_| {
        Failure::failed(format!("invalid private key in {}: expected PKCS#8 in PEM format", file.display()))
    })
}

/// Writes a file with mode 0600, completely or not at all.
fn write(file: &Path, text: &str) -> Result<(), Failure> {
    meetpoint_io::file::write(file, "part", Mode::Private, text.as_bytes()).map_err(at(file))
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    let path: PathBuf = path.into();
    move |error| Failure::failed(format!("failed to access {}: {error}", path.display()))
}
