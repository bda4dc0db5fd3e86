//! The settings on which clients depend, and the warnings about changing them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Something that a server's settings provide, and that existing clients may depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Dependency {
    /// The port of the HTTP listener.
    HttpPort,
    /// The IP addresses of the HTTP listener.
    HttpAddress,
    /// The addresses of the configured seeds.
    Seeds,
    /// The public address of a server behind a NAT.
    ExternalIp,
    /// The TURN relay.
    Relay,
    /// The realm of the static relay users.
    RelayRealm,
    /// The secrets of applications that generate TURN credentials.
    RelaySecrets,
    /// The admission of nodes without UDP.
    AdmitRelayed,
    /// The admission of nodes without a token.
    OpenJoin,
    /// The websites whose pages may join.
    Origins,
    /// The source of the TLS certificate.
    Certificate,
    /// The restriction of API tokens to some networks.
    AdminNetworks,
}

/// Describes the loss. The values are omitted, because the status is public.
impl fmt::Display for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::HttpPort => {
                "the HTTP port (--http or --public) has changed, so nodes that use the old port cannot connect"
            }
            Self::HttpAddress => {
                "--http no longer covers an address, so nodes that use that address cannot connect"
            }
            Self::Seeds => {
                "--public or --seed no longer lists an address, so nodes that only know that address may \
                 be unable to connect"
            }
            Self::ExternalIp => {
                "--public or --external-ip is no longer set, so a server behind a NAT may advertise its \
                 private address"
            }
            Self::Relay => {
                "the TURN relay (--public or --relay-ip) is no longer enabled, so TURN clients cannot use \
                 this server"
            }
            Self::RelayRealm => {
                "--relay-realm has changed, so static relay users cannot log in until their passwords are \
                 set again"
            }
            Self::RelaySecrets => {
                "--relay-secret and --relay-secret-file are no longer set, so the TURN credentials of your \
                 applications are rejected"
            }
            Self::AdmitRelayed => "--admit-relayed was turned off, so nodes without UDP cannot join",
            Self::OpenJoin => "--open-join is no longer set, so new nodes cannot join without a token",
            Self::Origins => "--allow-origin no longer lists a website, so its pages may be unable to join",
            Self::Certificate => {
                "the TLS certificate has a new key or a different source (--tls-cert or --acme), so clients that only \
                 trust the old one cannot connect"
            }
            Self::AdminNetworks => {
                "--admin-network is no longer set, so API tokens are accepted from every address"
            }
        })
    }
}
