//! Opens tunnels through a proxy, and implements the SOCKS5 handshake (RFC 1928 and RFC 1929).
//!
//! Host names are resolved by the proxy.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::{Proxy, Scheme, authority};
use crate::{ByteStream, tls};

/// The limit on connecting to the proxy and its handshake together. Most callers give up after 10
/// seconds. This limit is slightly shorter, so that the error identifies the proxy as the cause.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(9);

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
    /// The text names the proxy, the cause and the remedy. The kind is `Unsupported` if an HTTP
    /// proxy does not allow this tunnel.
    pub(crate) async fn tunnel<S: ByteStream + 'static>(
        &self,
        connecting: impl Future<Output = io::Result<S>>,
        host: &str,
        port: u16,
    ) -> io::Result<Box<dyn ByteStream>> {
        self.with_timeout(async {
            let mut stream = self.open(connecting).await?;
            match self.scheme {
                Scheme::Socks5 => self.socks(&mut stream, host, port).await?,
                Scheme::Http | Scheme::Https => {
                    self.http_connect(&mut stream, &authority(host, port)).await?;
                }
            }
            Ok(stream)
        })
        .await
    }

    /// Opens a connection to the proxy itself, with TLS if its URL requires that.
    pub(crate) async fn open<S: ByteStream + 'static>(
        &self,
        connecting: impl Future<Output = io::Result<S>>,
    ) -> io::Result<Box<dyn ByteStream>> {
        let unreached =
            |error| io::Error::other(format!("{error}; check that the proxy is running at that address"));
        let stream: Box<dyn ByteStream> = Box::new(connecting.await.map_err(unreached)?);
        if self.scheme == Scheme::Https { Box::pin(self.secure(stream)).await } else { Ok(stream) }
    }

    /// Limits the duration of a handshake, and adds the proxy's address to its errors.
    pub(crate) async fn with_timeout<T>(
        &self,
        opening: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let silent = |_| {
            Err(io::Error::other(format!(
                "timed out after {TUNNEL_TIMEOUT:?}; check the proxy's address and that the proxy can reach \
                 the server"
            )))
        };
        let opened = timeout(TUNNEL_TIMEOUT, opening).await.unwrap_or_else(silent);
        opened.map_err(|error| io::Error::new(error.kind(), format!("proxy {self}: {error}")))
    }

    async fn secure(&self, stream: Box<dyn ByteStream>) -> io::Result<Box<dyn ByteStream>> {
        let config = tls::client_config_trusting(Vec::new()).map_err(io::Error::other)?;
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        let failed = |error| {
            io::Error::other(format!(
                "TLS handshake failed: {error}; most proxies require an http:// URL. For an https:// proxy, \
                 this machine must trust the proxy's certificate"
            ))
        };
        Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(name, stream).await.map_err(failed)?))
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

    pub(super) fn login_refused(&self) -> io::Error {
        io::Error::other(match self.login {
            Some(_) => {
                "authentication failed; check the username and password. If the proxy requires NTLM or \
                 Kerberos, use a local proxy such as cntlm"
            }
            None => "authentication required; add USER:PASSWORD@ before the host in the proxy URL",
        })
    }
}

fn with_len(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let len = u8::try_from(bytes.len()).map_err(|_| {
        io::Error::other("host name, username or password is too long for SOCKS5 (limit 255 bytes)")
    })?;
    Ok([&[len], bytes].concat())
}
