//! A SOCKS5 and HTTP proxy for `NODE.meet:PORT`, so that browsers and other programs need one setting.
//!
//! The port is that of an offer. SOCKS5 is in `socks`. The HTTP method CONNECT (RFC 9110, section 9.3.6) is here, other HTTP requests are
//! in `requests`. Other hosts are reached only through the exit of `--via` (`internet`), never from this machine.

mod requests;
mod socks;
pub(super) mod via;

use std::io;
use std::time::Duration;

use hyper::StatusCode;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::connections::{Connections, WaitFor};
use super::local_service::splice_tcp;
use super::stream::Stream;
use crate::args::Target;

/// The suffix of host names that stand for nodes.
pub(super) const HOST_SUFFIX: &str = ".meet";
/// The suffix for browsers. `.meet` is also a domain of the Internet, whose pages they open only by HTTPS, while `.internal` is reserved
/// for private names.
pub(super) const BROWSER_HOST_SUFFIX: &str = ".meet.internal";
/// Timeout for a client to name its destination.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a program to read an answer and to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest head of a request. Some programs send the ticket of a login, which has up to 48 KiB, to any proxy.
const MAX_HEAD_LEN: usize = 64 << 10;
const CONNECT: &[u8] = b"CONNECT ";
/// Longest accepted name of a method. No real one is as long.
const MAX_METHOD_LEN: usize = 32;

/// Where the proxy leads.
#[derive(Clone, Copy)]
pub(super) struct Routes<'a> {
    pub(super) connections: &'a Connections,
    /// The node through which hosts that are no nodes are reached.
    pub(super) exit: Option<&'a str>,
}

impl Routes<'_> {
    /// A stream to HOST:PORT.
    pub(super) async fn open(self, asked: &str) -> io::Result<Stream> {
        let target = match (target(asked), self.exit) {
            (Err(_), Some(exit)) => return via::open(self.connections, exit, asked).await,
            (target, _) => target?,
        };
        let mut stream = self.connections.open(&target, WaitFor::Known).await?;
        stream.opened().await?;
        Ok(stream)
    }

    /// The status that reports an error of [`Self::open`] by HTTP.
    pub(super) fn status(self, error: &io::Error) -> StatusCode {
        match error.kind() {
            io::ErrorKind::InvalidInput => StatusCode::BAD_REQUEST,
            io::ErrorKind::PermissionDenied if self.exit.is_some() => StatusCode::FORBIDDEN,
            io::ErrorKind::ResourceBusy => StatusCode::SERVICE_UNAVAILABLE,
            io::ErrorKind::TimedOut => StatusCode::GATEWAY_TIMEOUT,
            _ => StatusCode::BAD_GATEWAY,
        }
    }
}

/// Connects a client to the destination that it requests.
pub(super) async fn serve(routes: Routes<'_>, mut tcp: TcpStream) -> io::Result<()> {
    let mut first = [0];
    let Ok(Ok(1)) = timeout(REQUEST_TIMEOUT, tcp.peek(&mut first)).await else {
        // Browsers open connections that they never use.
        return Ok(());
    };
    match first[0] {
        socks::VERSION => socks::serve(routes, tcp).await,
        socks::FORMER_VERSION => {
            Err(io::Error::other("SOCKS4 is not supported; configure the client to use socks5h"))
        }
        _ => match http_method(&mut tcp).await? {
            method if method == CONNECT => connect(routes, tcp).await,
            method => requests::serve(routes, method, tcp).await,
        },
    }
}

/// Serves a CONNECT request.
async fn connect(routes: Routes<'_>, mut tcp: TcpStream) -> io::Result<()> {
    let opened = async { routes.open(&http_target(&mut tcp).await?).await };
    match opened.await {
        Ok(stream) => {
            tcp.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
            splice_tcp(tcp, stream).await
        }
        Err(error) => {
            let text = format!("{error}\n");
            let head = "Content-Type: text/plain; charset=utf-8\r\nConnection: close\r\nContent-Length";
            let status = routes.status(&error);
            tcp.write_all(format!("HTTP/1.1 {status}\r\n{head}: {}\r\n\r\n{text}", text.len()).as_bytes())
                .await?;
            close(tcp).await;
            Err(error)
        }
    }
}

/// Closes a connection after a response. Further input is read and dropped: otherwise the system would reset the connection, and the client
/// could lose the response (RFC 9112, section 9.6).
pub(super) async fn close(mut tcp: TcpStream) {
    let ended = async {
        tcp.shutdown().await?;
        tokio::io::copy(&mut tcp, &mut tokio::io::sink()).await
    };
    // A client that keeps sending for longer is cut off.
    let _ = timeout(CLOSE_TIMEOUT, ended).await;
}

/// Parses NODE.meet:PORT, or NODE.meet.internal:PORT. Host names ignore case, and may end with a dot (RFC 4343, RFC 1034 section 3.1).
fn target(asked: &str) -> io::Result<Target> {
    let parts = asked.rsplit_once(':').and_then(|(host, port)| {
        let host = host.strip_suffix('.').unwrap_or(host);
        let node = [BROWSER_HOST_SUFFIX, HOST_SUFFIX].into_iter().find_map(|ending| {
            let (node, own) = host.split_at_checked(host.len().checked_sub(ending.len())?)?;
            own.eq_ignore_ascii_case(ending).then_some(node)
        });
        Some((node.filter(|node| !node.is_empty())?, port))
    });
    let (node, port) = parts.ok_or_else(|| {
        let why = format!(
            "cannot connect to {asked:?}: without --via, this proxy only connects to \
                 NODE{HOST_SUFFIX}:PORT"
        );
        io::Error::new(io::ErrorKind::PermissionDenied, why)
    })?;
    Ok(Target { node: node.to_owned(), offer: port.to_owned() })
}

/// Reads the method of an HTTP request, with the character after it.
async fn http_method(tcp: &mut TcpStream) -> io::Result<Vec<u8>> {
    let read = async {
        // Nothing further is read, because another parser may continue.
        let mut method = Vec::new();
        while !method.last().is_some_and(u8::is_ascii_whitespace) && method.len() < MAX_METHOD_LEN {
            method.push(tcp.read_u8().await?);
        }
        Ok(method)
    };
    timeout(REQUEST_TIMEOUT, read).await?
}

/// Reads the rest of a CONNECT request's head, and returns its target.
async fn http_target(tcp: &mut TcpStream) -> io::Result<String> {
    let read = async {
        // Byte by byte, because the bytes after the head are for the offer.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if head.len() >= MAX_HEAD_LEN {
                return Err(io::Error::other("request headers are too large"));
            }
            head.push(tcp.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        let target = head.split_whitespace().next();
        Ok(target.ok_or_else(|| io::Error::other("invalid CONNECT request: expected HOST:PORT"))?.to_owned())
    };
    timeout(REQUEST_TIMEOUT, read).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_node_names_are_accepted_as_targets() {
        for name in [
            "home.meet:8080",
            "home.meet.internal:8080",
            "home.MEET:8080",
            "home.meet.:8080",
            "home.Meet.Internal.:8080",
        ] {
            let found = target(name).expect("a node");
            assert_eq!((found.node.as_str(), found.offer.as_str()), ("home", "8080"));
        }
        for other in [
            "example.com:80",
            "home:80",
            "home.internal:80",
            "home.meet",
            "127.0.0.1:22",
            ".meet:80",
            "home.meet..:80",
        ] {
            assert!(target(other).is_err(), "{other}");
        }
    }
}
