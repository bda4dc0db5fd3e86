//! Warnings about the server's TLS certificate.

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
    /// An automatic certificate could not be obtained or renewed.
    OrderFailed {
        /// The host name.
        name: String,
        /// The reason why the last order failed.
        reason: String,
        /// The remaining lifetime of the current certificate, if there is one.
        left: Option<Duration>,
    },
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
            Self::OrderFailed { .. } => "certificate_order",
        }
    }
}

impl fmt::Display for CertificateWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ends(left) => write!(
                f,
                "the TLS certificate (--tls-cert) expires in {}; renew it, and check why it was not \
                 renewed automatically (new files are loaded within 30 seconds)",
                days(*left)
            ),
            Self::Ended(since) => write!(
                f,
                "the TLS certificate (--tls-cert) expired {} ago, so browsers and other clients \
                 will reject it. Only nodes that have pinned its key can still connect; renew the \
                 certificate",
                days(*since)
            ),
            Self::NotYetValid(left) => write!(
                f,
                "the TLS certificate (--tls-cert) is not valid yet (it becomes valid in {}); check the \
                 system clock, or use a different certificate",
                days(*left)
            ),
            Self::OtherName(host) => write!(
                f,
                "the TLS certificate (--tls-cert) is not valid for {host} (this server's --seed \
                 address) and will be rejected by browsers, other clients and any node that has \
                 not pinned its fingerprint; use the certificate's host name in --seed, or get a \
                 certificate for {host}",
            ),
            Self::NoChain => f.write_str(
                "the --tls-cert file contains only the server certificate, so clients that lack the \
                 intermediate certificates will reject it; use a file with the full chain \
                 (fullchain.pem with certbot)",
            ),
            Self::OrderFailed { name, reason, left } => {
                let effect = match left {
                    None => "the self-signed certificate is still in use".to_owned(),
                    Some(left) if left.is_zero() => "the current certificate has expired".to_owned(),
                    Some(left) => format!("the current certificate expires in {}", days(*left)),
                };
                write!(
                    f,
                    "failed to obtain a certificate for {name}, and {effect}: {reason}. The server \
                     will retry",
                )
            }
            Self::Unusable(reason) => write!(
                f,
                "failed to load the updated certificate files, so the previous certificate is still in \
                 use: {reason}",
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
