//! Proxy handshakes for HTTP CONNECT (RFC 9110, section 9.3.6) and SOCKS5 (RFC 1928 and RFC 1929).
//!
//! Host names are resolved by the proxy.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64;
use rustls::ClientConfig;
use rustls::crypto::ring;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::{Proxy, Scheme, authority};
use crate::{ByteStream, tls};

/// The limit on connecting to the proxy and its handshake together.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(7);
const MAX_HEAD_LEN: usize = 16 << 10;

const SOCKS_VERSION: u8 = 5;
const SOCKS_NO_LOGIN: u8 = 0;
const SOCKS_PASSWORD: u8 = 2;
const SOCKS_PASSWORD_VERSION: u8 = 1;
const SOCKS_CONNECT: u8 = 1;
const SOCKS_IPV4: u8 = 1;
const SOCKS_NAME: u8 = 3;
const SOCKS_IPV6: u8 = 4;

impl Proxy {
    /// Opens a tunnel to a host. `connecting` makes the connection to the proxy.
    ///
    /// # Errors
    /// The text names the proxy, the cause and the remedy.
    pub(crate) async fn tunnel<S: ByteStream + 'static>(
        &self,
        connecting: impl Future<Output = io::Result<S>>,
        host: &str,
        port: u16,
    ) -> io::Result<Box<dyn ByteStream>> {
        let opening = async {
            let unreached =
                |error| io::Error::other(format!("{error}; check that the proxy is running at that address"));
            let mut stream: Box<dyn ByteStream> = Box::new(connecting.await.map_err(unreached)?);
            if self.scheme == Scheme::Https {
                stream = Box::pin(self.secure(stream)).await?;
            }
            match self.scheme {
                Scheme::Socks5 => self.socks(&mut stream, host, port).await?,
                Scheme::Http | Scheme::Https => {
                    self.http_connect(&mut stream, &authority(host, port)).await?;
                }
            }
            Ok(stream)
        };
        let silent = |_| {
            Err(io::Error::other(format!(
                "timed out after {TUNNEL_TIMEOUT:?}; check the proxy's address and that the proxy can reach \
                 the server"
            )))
        };
        let opened = timeout(TUNNEL_TIMEOUT, opening).await.unwrap_or_else(silent);
        opened.map_err(|error| io::Error::other(format!("proxy {self}: {error}")))
    }

    async fn secure(&self, stream: Box<dyn ByteStream>) -> io::Result<Box<dyn ByteStream>> {
        let config = ClientConfig::builder_with_provider(ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_root_certificates(tls::native_roots())
            .with_no_client_auth();
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        let failed = |error| {
            io::Error::other(format!(
                "TLS handshake failed: {error}; most proxies require an http:// URL. For an https:// proxy, \
                 this machine must trust the proxy's certificate"
            ))
        };
        Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(name, stream).await.map_err(failed)?))
    }

    async fn http_connect(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        target: &str,
    ) -> io::Result<()> {
        if !target.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(io::Error::other("invalid host name"));
        }
        let header = |login: &[Vec<u8>; 2]| {
            format!("Proxy-Authorization: Basic {}\r\n", BASE64.encode(&login.join(&b':')))
        };
        let login = self.login.as_ref().map(header).unwrap_or_default();
        let request =
            format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\nUser-Agent: meetpoint\r\n{login}\r\n");
        stream.write_all(request.as_bytes()).await?;
        Err(io::Error::other(match read_status(stream).await? {
            200..300 => return Ok(()),
            401 | 407 => return Err(self.login_refused()),
            status @ 400..500 => {
                format!(
                    "tunnel to {target} was rejected with HTTP {status}; many proxies only allow port 443"
                )
            }
            status => format!(
                "failed to reach {target} (HTTP {status}); check that the server is running at that address"
            ),
        }))
    }

    async fn socks(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        host: &str,
        port: u16,
    ) -> io::Result<()> {
        self.socks_login(stream).await?;
        let (kind, address) = match host.parse() {
            Ok(IpAddr::V4(ip)) => (SOCKS_IPV4, ip.octets().to_vec()),
            Ok(IpAddr::V6(ip)) => (SOCKS_IPV6, ip.octets().to_vec()),
            Err(_) => (SOCKS_NAME, with_len(host.as_bytes())?),
        };
        stream
            .write_all(
                &[&[SOCKS_VERSION, SOCKS_CONNECT, 0, kind][..], &address, &port.to_be_bytes()].concat(),
            )
            .await?;
        let bound_len = match stream.read_u32().await?.to_be_bytes() {
            [_, 0, _, SOCKS_IPV4] => 4,
            [_, 0, _, SOCKS_IPV6] => 16,
            [_, 0, ..] => stream.read_u8().await?,
            [_, reply, ..] => {
                let target = authority(host, port);
                return Err(io::Error::other(format!(
                    "connection to {target} failed or is not allowed (SOCKS reply {reply})"
                )));
            }
        };
        stream.read_exact(&mut vec![0; usize::from(bound_len) + size_of::<u16>()]).await.map(drop)
    }

    async fn socks_login(&self, stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
        let methods =
            if self.login.is_some() { &[SOCKS_NO_LOGIN, SOCKS_PASSWORD][..] } else { &[SOCKS_NO_LOGIN] };
        stream.write_all(&[vec![SOCKS_VERSION], with_len(methods)?].concat()).await?;
        match (stream.read_u16().await?.to_be_bytes(), &self.login) {
            ([SOCKS_VERSION, SOCKS_NO_LOGIN], _) => Ok(()),
            ([SOCKS_VERSION, SOCKS_PASSWORD], Some([user, password])) => {
                stream
                    .write_all(&[vec![SOCKS_PASSWORD_VERSION], with_len(user)?, with_len(password)?].concat())
                    .await?;
                let [_, status] = stream.read_u16().await?.to_be_bytes();
                if status == 0 { Ok(()) } else { Err(self.login_refused()) }
            }
            ([SOCKS_VERSION, _], _) => Err(self.login_refused()),
            _ => Err(io::Error::other(
                "received an invalid SOCKS5 response; check the scheme of the proxy URL",
            )),
        }
    }

    fn login_refused(&self) -> io::Error {
        io::Error::other(match self.login {
            Some(_) => {
                "authentication failed; check the username and password. If the proxy requires NTLM or \
                 Kerberos, use a local proxy such as cntlm"
            }
            None => "authentication required; add USER:PASSWORD@ before the host in the proxy URL",
        })
    }
}

/// Reads a response's head byte by byte, because what follows belongs to the tunnel.
async fn read_status(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<u16> {
    let not_http =
        || io::Error::other("received an invalid HTTP response; check the scheme of the proxy URL");
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && !head.ends_with(b"\n\n") {
        head.push(stream.read_u8().await.ok().filter(|_| head.len() < MAX_HEAD_LEN).ok_or_else(not_http)?);
    }
    let head = String::from_utf8_lossy(&head);
    head.strip_prefix("HTTP/")
        .and_then(|rest| rest.split_whitespace().nth(1)?.parse().ok())
        .ok_or_else(not_http)
}

fn with_len(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let len = u8::try_from(bytes.len()).map_err(|_| {
        io::Error::other("host name, username or password is too long for SOCKS5 (limit 255 bytes)")
    })?;
    Ok([&[len], bytes].concat())
}
