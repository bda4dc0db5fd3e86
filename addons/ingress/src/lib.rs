//! The ingress: accepts visitors at public addresses, and tunnels their connections to the services of nodes.
//!
//! A node that publishes an offer keeps a [`Tunnel`] to its server. The server's [`Ingress`] accepts visitors, finds the [`Route`] of the name
//! or port that they ask for, and opens a stream of the tunnel for them. At the node, [`TunnelClient`] connects that stream to the service.
//!
//! ```text
//! visitor ── HTTPS, HTTP or TCP ──▶ Ingress ══ tunnel ══▶ TunnelClient ──▶ service
//! ```
//!
//! The ingress ends TLS and is a reverse proxy (`web`), with [`Certificates`] by ACME; or it reads only the name in the TLS handshake. A node
//! that seals an offer runs an ingress of its own behind the tunnel.
//!
//! Deliberately absent: who may publish what, and where certificates are stored. The server's registry has both.

mod address;
mod copy;
mod entrypoints;
mod executor;
mod front;
mod guard;
mod hello;
mod ingress;
mod protocol;
mod route;
mod tunnel;
mod tunnel_client;
mod web;
mod wire;

pub use address::{Address, AddressError, AddressPattern, HostName};
pub use front::{Entrypoint, Front, Proxies};
pub use guard::AccessKeys;
pub use ingress::Ingress;
pub use meetpoint_acme::{
    AcmeDirectory, CertificateSettings, CertificateStatus, Certificates, GivenCertificate, LETS_ENCRYPT,
    Vault,
};
pub use protocol::{Ends, MAX_PUBLICATIONS, Mode, Outcome, Publication, TUNNEL_PROTOCOL, tunnel_path};
pub use route::{Absent, NodeLimit, Origin, Route};
pub use tunnel::{Link, SessionId, Tunnel, UpgradeError, upgrade};
pub use tunnel_client::{Offered, Services, TunnelClient};
pub use wire::{ByteStream, Wire, tune_visitor_socket};
