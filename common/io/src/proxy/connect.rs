//! The HTTP CONNECT handshake (RFC 9110, section 9.3.6), and the explanation of its failures.

use std::io;

use data_encoding::BASE64;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::Proxy;

/// The limit on the heads of all interim responses and the final response together.
const MAX_HEAD_BYTES: u64 = 16 << 10;

impl Proxy {
    /// Returns the value of the `Proxy-Authorization` header, if the URL contains credentials.
    pub(crate) fn authorization(&self) -> Option<String> {
        self.login.as_ref().map(|login| format!("Basic {}", BASE64.encode(&login.join(&b':'))))
    }

    pub(super) async fn http_connect(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        target: &str,
    ) -> io::Result<()> {
        if !target.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(io::Error::other("invalid host name"));
        }

        let login = self.authorization().map(|value| format!("Proxy-Authorization: {value}\r\n"));
        let login = login.unwrap_or_default();
        let request =
            format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\nUser-Agent: meetpoint\r\n{login}\r\n");
        stream.write_all(request.as_bytes()).await?;

        let mut response = stream.take(MAX_HEAD_BYTES);
        loop {
            let (status, head) = read_head(&mut response).await?;
            match status {
                // Interim responses precede the final one (RFC 9110, section 15.2).
                100..200 => {}
                200..300 => return Ok(()),
                407 if lacks_basic(&head) => {
                    return Err(io::Error::other(
                        "the proxy requires an authentication scheme other than Basic, such as NTLM or \
                         Negotiate (Kerberos); connect through a local authenticating proxy such as cntlm",
                    ));
                }
                401 | 407 => return Err(self.login_refused()),
                _ => return Err(rejection(status, target)),
            }
        }
    }
}

fn rejection(status: u16, target: &str) -> io::Error {
    use io::ErrorKind::{Other, Unsupported};

    let (kind, advice) = match status {
        300..400 | 511 => {
            (Other, "the proxy may require you to sign in with a browser, or may block this host")
        }
        429 => (Other, "the proxy is limiting the request rate, so try again later"),
        405 | 501 => (Unsupported, "check that this address is a proxy and that it supports CONNECT"),
        400..=499 if target.ends_with(":443") => (Unsupported, "check that the proxy allows this host"),
        400..=499 => (Unsupported, "many proxies only allow port 443"),
        _ => {
            return io::Error::other(format!(
                "failed to reach {target} (HTTP {status}); check that the server is running at that address"
            ));
        }
    };
    io::Error::new(kind, format!("tunnel to {target} was rejected with HTTP {status}; {advice}"))
}

/// Returns whether a response lists authentication schemes, and Basic is not among them.
fn lacks_basic(head: &str) -> bool {
    let head = head.to_ascii_lowercase();
    let mut schemes = head
        .lines()
        .filter_map(|line| line.strip_prefix("proxy-authenticate:"))
        .flat_map(|challenges| challenges.split(','))
        .filter_map(|challenge| challenge.split_whitespace().next())
        .peekable();
    schemes.peek().is_some() && schemes.all(|scheme| scheme != "basic")
}

/// Reads a response's status and head byte by byte, because what follows belongs to the tunnel.
async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(u16, String)> {
    let not_http =
        || io::Error::other("received an invalid HTTP response; check the scheme of the proxy URL");

    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && !head.ends_with("\n\n") {
        head.push(char::from(stream.read_u8().await.map_err(|_| not_http())?));
    }

    let status = head.strip_prefix("HTTP/").and_then(|rest| rest.split_whitespace().nth(1)?.parse().ok());
    Ok((status.ok_or_else(not_http)?, head))
}
