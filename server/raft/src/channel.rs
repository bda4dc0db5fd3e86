//! Connections between servers: TLS on which both sides prove the secret that all servers have, and frames.
//!
//! Nothing else is sent before that, so who has not got the secret can neither join nor read a change. The certificate is not
//! checked: the proof covers the keys of the channel, so nobody can be in the middle. Then both say of which release they are.

use std::io;
use std::time::Duration;

use meetpoint_proto::secret::SecretKey;
use meetpoint_proto::secret::channel::{ChannelBinding, EXPORTER_LABEL};
use meetpoint_proto::{ClusterName, ClusterSecret};
use rustls::pki_types::ServerName;
use rustls::{ConnectionCommon, SideData};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::log::{failed, from_bytes, to_bytes};
use super::release::{ALPN, Release};
use crate::http::serve::ByteStream;

/// For connecting, TLS and the proofs.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// A batch of changes; one change is a transaction of at most 64 use cases.
const MAX_FRAME_LEN: u32 = 256 << 20;
/// Before the secret is proven, and for the release.
const MAX_PROOF_LEN: u32 = 1_024;
/// The proof is bound to a cluster's name. No cluster has this one in a proof to nodes.
const NAME: &str = "meetpoint-servers";

/// The secret of all servers.
#[derive(Clone)]
pub(super) struct Key(SecretKey);

impl Key {
    pub(super) fn new(secret: &ClusterSecret) -> io::Result<Self> {
        let name: ClusterName = NAME.parse().map_err(failed)?;
        Ok(Self(secret.key(&name)))
    }
}

/// A connection to a server that has proven the secret, or one half of it.
pub(super) struct Channel<S = Box<dyn ByteStream>> {
    stream: S,
    /// Of the other server. Only [`Channel::connect`] and [`Channel::accept`] hear it.
    release: Option<Release>,
}

/// What both sides prove the secret over, and whether they tell their releases.
fn handshake<D: SideData>(tls: &ConnectionCommon<D>) -> io::Result<(ChannelBinding, bool)> {
    let exported = tls.export_keying_material([0; ChannelBinding::LEN], EXPORTER_LABEL, None);
    let tells_release = tls.alpn_protocol() == Some(ALPN);
    Ok((exported.map(ChannelBinding::from_bytes).map_err(failed)?, tells_release))
}

fn differs() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "the secret of the servers differs")
}

impl Channel {
    /// Connects to another server.
    pub(super) async fn connect(addr: &str, tls: &TlsConnector, key: &Key) -> io::Result<Self> {
        let open = async {
            let stream = TcpStream::connect(addr).await?;
            stream.set_nodelay(true)?;
            let name = ServerName::IpAddress(stream.peer_addr()?.ip().into());
            let stream = tls.with_alpn(vec![ALPN.to_vec()]).connect(name, stream).await?;
            let (binding, tells_release) = handshake(stream.get_ref().1)?;
            let mut channel = Channel::on(Box::new(stream) as Box<dyn ByteStream>);
            channel.send(&binding.request(std::slice::from_ref(&key.0))).await?;
            let answer: String = channel.receive_at_most(MAX_PROOF_LEN).await.map_err(|_| differs())?;
            if !binding.is_answered(&answer, std::slice::from_ref(&key.0)) {
                return Err(differs());
            }
            channel.meet(tells_release).await
        };
        timeout(HANDSHAKE_TIMEOUT, open).await?
    }

    /// Takes the connection of another server.
    pub(super) async fn accept(stream: TcpStream, tls: &TlsAcceptor, key: &Key) -> io::Result<Self> {
        let open = async {
            stream.set_nodelay(true)?;
            let stream = tls.accept(stream).await?;
            let (binding, tells_release) = handshake(stream.get_ref().1)?;
            let mut channel = Channel::on(Box::new(stream) as Box<dyn ByteStream>);
            let request: String = channel.receive_at_most(MAX_PROOF_LEN).await?;
            let proof = binding.answer(&request, [&key.0]).ok_or_else(differs)?;
            channel.send(&proof.to_string()).await?;
            channel.meet(tells_release).await
        };
        timeout(HANDSHAKE_TIMEOUT, open).await?
    }

    /// Tells and hears the release.
    async fn meet(mut self, tells_release: bool) -> io::Result<Self> {
        let (own, mut other) = (Release::own(), Release::first());
        if tells_release {
            self.send(&own).await?;
            other = self.receive_at_most(MAX_PROOF_LEN).await?;
        }
        own.check(&other)?;
        self.release = Some(other);
        Ok(self)
    }

    /// The release of the other server.
    pub(super) fn release(&self) -> Release {
        self.release.clone().unwrap_or_else(Release::first)
    }

    /// What follows without frames.
    pub(super) fn stream(&mut self) -> &mut (impl AsyncRead + AsyncWrite + Unpin + use<>) {
        &mut self.stream
    }

    pub(super) fn into_inner(self) -> Box<dyn ByteStream> {
        self.stream
    }

    /// To be read and written at the same time.
    pub(super) fn split(self) -> (Channel<impl AsyncRead + Unpin>, Channel<impl AsyncWrite + Unpin>) {
        let (read, write) = tokio::io::split(self.stream);
        (Channel::on(read), Channel::on(write))
    }
}

impl<S> Channel<S> {
    /// Frames on a stream that belongs to such a connection.
    pub(super) fn on(stream: S) -> Self {
        Self { stream, release: None }
    }
}

impl<S: AsyncWrite + Unpin> Channel<S> {
    pub(super) async fn send<T: Serialize>(&mut self, value: &T) -> io::Result<()> {
        self.send_frame(&to_bytes(value)?).await
    }

    /// Sends bytes as they are.
    pub(super) async fn send_frame(&mut self, body: &[u8]) -> io::Result<()> {
        let len = u32::try_from(body.len()).ok().filter(|len| *len <= MAX_FRAME_LEN);
        let len = len.ok_or_else(|| failed(format!("a frame of {} bytes is too long", body.len())))?;
        let mut frame = Vec::with_capacity(4 + body.len());
        frame.extend_from_slice(&len.to_le_bytes());
        frame.extend_from_slice(body);
        self.stream.write_all(&frame).await?;
        self.stream.flush().await
    }
}

impl<S: AsyncRead + Unpin> Channel<S> {
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        self.receive_at_most(MAX_FRAME_LEN).await
    }

    async fn receive_at_most<T: DeserializeOwned>(&mut self, most: u32) -> io::Result<T> {
        from_bytes(&self.frame_at_most(most).await?)
    }

    /// What [`Channel::send_frame`] has sent.
    pub(super) async fn receive_frame(&mut self) -> io::Result<Vec<u8>> {
        self.frame_at_most(MAX_FRAME_LEN).await
    }

    async fn frame_at_most(&mut self, most: u32) -> io::Result<Vec<u8>> {
        let len = self.stream.read_u32_le().await?;
        if len > most {
            return Err(failed(format!("a frame of {len} bytes is too long")));
        }
        let mut body = Vec::new();
        (&mut self.stream).take(len.into()).read_to_end(&mut body).await?;
        if body.len() < len as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(body)
    }
}
