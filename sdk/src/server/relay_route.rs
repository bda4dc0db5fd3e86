//! Opens a byte stream to a relay over any of the supported transports.
//!
//! All transports connect through [`super::stream`], so they use the same proxy settings, NAT64
//! handling and certificate checks as the control channel.

use std::future::pending;
use std::net::{IpAddr, SocketAddr};

use futures_util::future::BoxFuture;
use meetpoint_agent::StreamTransport;
use meetpoint_proto::wire::StunAccess;

use super::polling_session::{ClosesConnections, SessionError};
use super::stream::{ByteStream, OpenOptions, connect_beside};
use super::tls::TURN_ALPN;
use super::url::ServerUrl;
use super::{relay_polling, relay_socket};

/// Where a stream to a relay connects, and which protocol carries TURN there.
pub(crate) struct RelayRoute {
    options: OpenOptions,
    carrier: Carrier,
}

enum Carrier {
    /// TURN directly over TCP or TLS.
    Turn { to: ServerUrl, alpn: &'static [&'static [u8]] },
    /// A WebSocket, or long polling if `polling` is set. With `seed_login`, the server forwards
    /// the stream to that seed.
    Http { polling: Option<ClosesConnections>, seed_login: Option<String> },
}

impl RelayRoute {
    /// Derives the route from the options of the control channel. `polling` is set if the network
    /// blocks WebSockets. Returns `None` if the relay's description is invalid.
    pub(crate) fn new(
        control: &OpenOptions,
        relay: &StunAccess,
        to: SocketAddr,
        transport: StreamTransport,
        polling: Option<ClosesConnections>,
    ) -> Option<Self> {
        let mut options = control.clone();
        if transport != StreamTransport::ViaServer {
            aim_at(&mut options, relay, transport)?;
        }

        let carrier = match transport {
            StreamTransport::Tcp | StreamTransport::Tls => {
                let tls = transport == StreamTransport::Tls;
                Carrier::Turn { to: ServerUrl::of_host(tls, to.ip().to_string(), to.port()), alpn: &[] }
            }
            // A seed forwards all HTTP to its home server unread, so ALPN has to select its relay.
            StreamTransport::HttpPort if relay.seed.is_some() => {
                Carrier::Turn { to: ServerUrl { tls: true, ..options.server.clone() }, alpn: &[TURN_ALPN] }
            }
            StreamTransport::HttpPort => Carrier::Http { polling, seed_login: None },
            StreamTransport::ViaServer => {
                let login = format!("{} {} {}", relay.seed.as_ref()?, relay.username, relay.password);
                Carrier::Http { polling, seed_login: Some(login) }
            }
        };
        Some(Self { options, carrier })
    }

    /// Returns the stream, and a future that must be polled for as long as the stream is used.
    pub(crate) async fn open(
        &self,
    ) -> Result<(Box<dyn ByteStream>, BoxFuture<'static, Option<()>>), SessionError> {
        let options = &self.options;
        match &self.carrier {
            Carrier::Turn { to, alpn } => Ok((connect_beside(options, to, alpn).await?, Box::pin(pending()))),
            Carrier::Http { polling: Some(polling), seed_login } => {
                let (stream, pump) = relay_polling::open(options, seed_login.as_deref(), polling).await?;
                Ok((Box::new(stream), Box::pin(pump)))
            }
            Carrier::Http { polling: None, seed_login } => {
                let (stream, pump) = relay_socket::open(options, seed_login.as_deref()).await?;
                Ok((Box::new(stream), Box::pin(pump)))
            }
        }
    }
}

/// Replaces the address and identity of the control channel's server with those of the relay.
fn aim_at(options: &mut OpenOptions, relay: &StunAccess, transport: StreamTransport) -> Option<()> {
    if let Some(fingerprint) = relay.fingerprint {
        options.pins = [fingerprint].into_iter().collect();
    }

    let Some(http) = &relay.http else { return Some(()) };
    let url: ServerUrl = format!("https://{http}").parse().ok()?;
    // Servers that are listed by IP address share the certificate of the control channel.
    options.tls_name = match url.host.parse::<IpAddr>() {
        Ok(_) if relay.seed.is_none() && options.server.host.parse::<IpAddr>().is_err() => {
            options.tls_name.take().or_else(|| Some(options.server.host.clone()))
        }
        _ => Some(url.host.clone()),
    };
    if transport == StreamTransport::HttpPort {
        options.server = ServerUrl { tls: options.server.tls, ..url };
    }
    Some(())
}
