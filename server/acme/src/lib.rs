//! Obtains and renews TLS certificates using ACME (RFC 8555).
//!
//! Servers and seeds use this crate for their own host names, and the publishing add-on uses it for
//! published names. It does not listen on sockets or write files. The caller provides storage
//! ([`Vault`]), and its listeners respond to the certificate authority using [`Challenges`].

mod account;
mod certificates;
mod challenges;
mod client;
mod name;
mod order;
mod plan;
mod renewal;
mod x509;

pub use account::AccountBinding;
pub use certificates::{
    AcmeDirectory, CertificateSettings, CertificateStatus, Certificates, GivenCertificate, LETS_ENCRYPT,
    OwnSettings, ShareChallenge, Vault, stored_certificates,
};
pub use challenges::{ACME_PROTOCOL, CHALLENGE_PATH, Challenges, is_validation};
pub use name::{HostName, NameError};
pub use x509::Issuer;
