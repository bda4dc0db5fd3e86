//! SOCKS5 (RFC 1928) without authentication, as `meetpoint proxy` speaks it: connections by name, and through an exit also by address.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{REQUEST_TIMEOUT, Routes, close};
use crate::addons::reach::local_service::splice_tcp;

pub(super) const VERSION: u8 = 5;
/// SOCKS4, which has neither host names nor specific error codes.
pub(super) const FORMER_VERSION: u8 = 4;
const NO_AUTHENTICATION: u8 = 0;
const NO_ACCEPTABLE_METHOD: u8 = 0xff;

const CONNECT: u8 = 1;
const IPV4: u8 = 1;
const NAME: u8 = 3;
const IPV6: u8 = 4;

/// Answers to a request (RFC 1928, section 6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum Reply {
    Succeeded = 0,
    GeneralFailure = 1,
    NotAllowed = 2,
    NetworkUnreachable = 3,
    HostUnreachable = 4,
    ConnectionRefused = 5,
    TtlExpired = 6,
    CommandNotSupported = 7,
    AddressTypeNotSupported = 8,
}

impl Reply {
    fn to(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::PermissionDenied => Self::NotAllowed,
            io::ErrorKind::ConnectionRefused => Self::ConnectionRefused,
            io::ErrorKind::NetworkUnreachable => Self::NetworkUnreachable,
            // SOCKS5 has no code for a timeout. Clients take this one for it.
            io::ErrorKind::TimedOut => Self::TtlExpired,
            io::ErrorKind::InvalidInput | io::ErrorKind::ResourceBusy => Self::GeneralFailure,
            _ => Self::HostUnreachable,
        }
    }

    /// The reply's bytes, with the address 0.0.0.0:0, since the connection's own is of no use here.
    fn bytes(self) -> [u8; 10] {
        [VERSION, self as u8, 0, IPV4, 0, 0, 0, 0, 0, 0]
    }
}

/// Connects a client to the destination that it requests.
pub(super) async fn serve(routes: Routes<'_>, mut tcp: TcpStream) -> io::Result<()> {
    let asked = timeout(REQUEST_TIMEOUT, read_request(&mut tcp, routes.exit.is_some())).await??;
    let opened = match asked {
        Ok(asked) => routes.open(&asked).await.map_err(|error| (Reply::to(&error), error)),
        Err(refused) => Err(refused),
    };
    match opened {
        Ok(stream) => {
            tcp.write_all(&Reply::Succeeded.bytes()).await?;
            splice_tcp(tcp, stream).await
        }
        Err((reply, error)) => {
            tcp.write_all(&reply.bytes()).await?;
            close(tcp).await;
            Err(error)
        }
    }
}

/// Reads the greeting and the request (RFC 1928, sections 3 and 4). Returns HOST:PORT, or the reason why it can't be served.
async fn read_request(
    tcp: &mut TcpStream,
    takes_addresses: bool,
) -> io::Result<Result<String, (Reply, io::Error)>> {
    let [_, methods] = tcp.read_u16().await?.to_be_bytes();
    let mut offered = vec![0; methods.into()];
    tcp.read_exact(&mut offered).await?;
    if !offered.contains(&NO_AUTHENTICATION) {
        tcp.write_all(&[VERSION, NO_ACCEPTABLE_METHOD]).await?;
        return Err(io::Error::other(
            "the client requires SOCKS authentication, which this proxy does not support",
        ));
    }
    tcp.write_all(&[VERSION, NO_AUTHENTICATION]).await?;
    let [version, command, _, kind] = tcp.read_u32().await?.to_be_bytes();
    let len = match kind {
        IPV4 => 4,
        IPV6 => 16,
        NAME => tcp.read_u8().await?.into(),
        _ => 0,
    };
    let mut name = vec![0; len];
    tcp.read_exact(&mut name).await?;
    let port = tcp.read_u16().await?;
    let refused = |reply, why| Ok(Err((reply, io::Error::other(why))));
    match (version, command, kind) {
        (VERSION, CONNECT, NAME) => Ok(Ok(format!("{}:{port}", String::from_utf8_lossy(&name)))),
        (VERSION, CONNECT, _) => match address(&name).filter(|_| takes_addresses) {
            Some(ip) => Ok(Ok(SocketAddr::new(ip, port).to_string())),
            None => refused(
                Reply::AddressTypeNotSupported,
                "expected a host name, not an IP address; use socks5h instead of socks5",
            ),
        },
        (VERSION, _, _) => {
            refused(Reply::CommandNotSupported, "unsupported SOCKS command: only CONNECT is supported")
        }
        _ => refused(Reply::GeneralFailure, "invalid SOCKS5 request"),
    }
}

/// An IPv4 or IPv6 address, by the number of its bytes.
fn address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}
