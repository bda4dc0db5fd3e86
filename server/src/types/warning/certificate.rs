//! Warnings about the certificate of `--tls-cert`.

use std::fmt;
use std::time::Duration;

use meetpoint_proto::seed::Host;

/// A present or imminent problem with the certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum CertificateWarning {
    /// The certificate expires after this time.
    Ends(Duration),
    /// The certificate expired this long ago.
    Ended(Duration),
    /// The certificate is not valid yet.
    NotYetValid(Duration),
    /// The certificate is not for the host at which others reach this server.
    OtherName(Host),
    /// The chain lacks the issuer's certificate.
    NoChain,
    /// The certificate's files have changed and can't be used, for this reason.
    Unusable(String),
}

impl CertificateWarning {
    pub(super) const fn code(&self) -> &'static str {
        match self {
            Self::Ends(_) => "certificate_ends",
            Self::Ended(_) => "certificate_ended",
            Self::NotYetValid(_) => "certificate_not_yet_valid",
            Self::OtherName(_) => "certificate_name",
            Self::NoChain => "certificate_chain",
            Self::Unusable(_) => "certificate_unread",
        }
    }
}

impl fmt::Display for CertificateWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ends(left) => write!(
                f,
                "the certificate of --tls-cert ends in {}: renew it, and see why that has not happened by itself; new files are used \
                 within 30 seconds",
                days(*left)
            ),
            Self::Ended(since) => write!(
                f,
                "THE CERTIFICATE of --tls-cert HAS ENDED {} ago: browsers and programs refuse this server, and only nodes that know \
                 its key go on; renew it",
                days(*since)
            ),
            Self::NotYetValid(left) => write!(
                f,
                "the certificate of --tls-cert is valid only in {}: set the clock of this machine, or take another certificate",
                days(*left)
            ),
            Self::OtherName(host) => write!(
                f,
                "the certificate of --tls-cert is not for {host}, the address of this server's --seed: browsers and programs refuse \
                 it there, and so do nodes without its fingerprint; name the host of the certificate by --seed, or take one for {host}",
            ),
            Self::NoChain => f.write_str(
                "the file of --tls-cert has this server's certificate only, and clients that don't know its issuer refuse it: take the \
                 file with the whole chain (certbot: fullchain.pem)",
            ),
            Self::Unusable(reason) => write!(
                f,
                "the certificate's files have changed and can't be used, so the old certificate stays in use: {reason}",
            ),
        }
    }
}

/// A time in whole days.
fn days(time: Duration) -> String {
    match time.as_secs() / (24 * 3600) {
        0 => "less than a day".to_owned(),
        1 => "1 day".to_owned(),
        days => format!("{days} days"),
    }
}
