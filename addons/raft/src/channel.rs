//! Connections between servers: TLS, a mutual proof of the servers' shared secret, then length-prefixed frames.
//!
//! Nothing else is sent before the proof, so a peer without the secret can neither join nor read a change. The certificate is not verified:
//! the proof is bound to the TLS session's keys, which rules out a man in the middle. After the proof both sides announce their releases.

use std::io;
use std::pin::pin;
use std::time::{Duration, Instant};

use meetpoint_proto::secret::SecretKey;
use meetpoint_proto::secret::channel::{ChannelBinding, EXPORTER_LABEL};
use meetpoint_proto::{ClusterName, ClusterSecret};
use rustls::pki_types::ServerName;
use rustls::{ConnectionCommon, SideData};
use serde::Serialize;
use serde::de::DeserializeOwned;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::codec::{failed, from_bytes, to_bytes};
use crate::release::{ALPN, Release, STORE_GROUPS, TERMINATES_CLIENTS};

/// The time limit for connecting, the TLS handshake and the proofs together.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for an answer or a report of progress. Some disks need most of a second for a sync now and then.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval of those reports, which are empty frames.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// The idle time before a TCP keepalive, and between two of them.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long keepalives or data may stay unacknowledged.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum length of a frame, which may hold a batch of changes; one change is a transaction of at most 64 use cases.
const MAX_FRAME_LEN: u32 = 256 << 20;
/// The maximum length of a frame during the handshake: a proof or a release.
const MAX_PROOF_LEN: u32 = 1_024;
/// The proof is bound to a cluster's name. No cluster has this one in a proof to nodes.
const PROOF_CLUSTER_NAME: &str = "meetpoint-servers";

/// The TLS stream under a [`Channel`].
pub type Transport = Box<TlsStream<TcpStream>>;

/// The secret that this server proves and the release that it announces in each handshake.
#[derive(Clone)]
pub(crate) struct Credentials {
    key: SecretKey,
    release: Release,
}

impl Credentials {
    /// `schema` is the newest migration that this server knows.
    pub(crate) fn new(secret: &ClusterSecret, schema: i64) -> io::Result<Self> {
        let name: ClusterName = PROOF_CLUSTER_NAME.parse().map_err(failed)?;
        Ok(Self { key: secret.key(&name), release: Release::own(schema) })
    }
}

/// A connection to a server that has proven the secret, or one half of it.
pub struct Channel<S = Transport> {
    stream: S,
    /// The other server's release. Only [`Channel::connect`] and [`Channel::accept`] set it.
    release: Option<Release>,
}

/// The value to which the proofs are bound, and whether both sides announce their releases.
fn handshake<D: SideData>(tls: &ConnectionCommon<D>) -> io::Result<(ChannelBinding, bool)> {
    let exported = tls.export_keying_material([0; ChannelBinding::LEN], EXPORTER_LABEL, None);
    let tells_release = tls.alpn_protocol() == Some(ALPN);
    Ok((exported.map(ChannelBinding::from_bytes).map_err(failed)?, tells_release))
}

/// Has the system notice a connection that a firewall has forgotten. Only Raft's requests have timeouts; the connections for clients and
/// STUN would stay dead while the same server leads.
fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(UNACKNOWLEDGED_TIMEOUT))?;
    socket.set_tcp_keepalive(
        &TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL),
    )
}

fn secret_mismatch() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "the servers' shared secret does not match")
}

impl Channel {
    /// Connects to another server.
    pub(crate) async fn connect(addr: &str, tls: &TlsConnector, own: &Credentials) -> io::Result<Self> {
        let open = async {
            let stream = TcpStream::connect(addr).await?;
            configure(&stream)?;
            let name = ServerName::IpAddress(stream.peer_addr()?.ip().into());
            let stream = tls.with_alpn(vec![ALPN.to_vec()]).connect(name, stream).await?;
            let (binding, tells_release) = handshake(stream.get_ref().1)?;
            let mut channel = Channel::on(Box::new(TlsStream::from(stream)));
            channel.send(&binding.request(std::slice::from_ref(&own.key))).await?;
            let answer: String =
                channel.receive_at_most(MAX_PROOF_LEN).await.map_err(|_| secret_mismatch())?;
            if !binding.is_answered(&answer, std::slice::from_ref(&own.key)) {
                return Err(secret_mismatch());
            }
            channel.exchange_releases(&own.release, tells_release).await
        };
        timeout(HANDSHAKE_TIMEOUT, open).await?
    }

    /// Accepts the connection of another server.
    pub(crate) async fn accept(stream: TcpStream, tls: &TlsAcceptor, own: &Credentials) -> io::Result<Self> {
        let open = async {
            configure(&stream)?;
            let stream = tls.accept(stream).await?;
            let (binding, tells_release) = handshake(stream.get_ref().1)?;
            let mut channel = Channel::on(Box::new(TlsStream::from(stream)));
            let request: String = channel.receive_at_most(MAX_PROOF_LEN).await?;
            let proof = binding.answer(&request, [&own.key]).ok_or_else(secret_mismatch)?;
            channel.send(&proof.to_string()).await?;
            channel.exchange_releases(&own.release, tells_release).await
        };
        timeout(HANDSHAKE_TIMEOUT, open).await?
    }

    /// Exchanges the releases, and fails if they have no version of the messages in common.
    async fn exchange_releases(mut self, own: &Release, tells_release: bool) -> io::Result<Self> {
        let mut other = Release::first();
        if tells_release {
            self.send(own).await?;
            other = self.receive_at_most(MAX_PROOF_LEN).await?;
        }
        own.check(&other)?;
        self.release = Some(other);
        Ok(self)
    }

    /// Sends a request, and receives its answer. That may take any time while the other server reports progress.
    pub(crate) async fn call<T: DeserializeOwned>(
        &mut self,
        request: &impl Serialize,
        on_progress: impl Fn(),
    ) -> io::Result<T> {
        let (read, write) = tokio::io::split(&mut self.stream);
        let mut read = Channel::on(read);
        let mut write = Channel::on(write);
        let answer = async {
            loop {
                match timeout(ANSWER_TIMEOUT, read.receive_frame()).await?? {
                    frame if frame.is_empty() => on_progress(),
                    frame => return from_bytes(&frame),
                }
            }
        };
        Ok(tokio::try_join!(write.send(request), answer)?.1)
    }

    /// Receives the request of a [`call`](Self::call), and reports progress meanwhile.
    pub(crate) async fn receive_request<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let len = self.frame_len(MAX_FRAME_LEN).await? as usize;
        let mut body = vec![0; len];
        let mut reported = Instant::now();
        // Each part is about one record of TLS.
        for part in body.chunks_mut(16 << 10) {
            if reported.elapsed() > PROGRESS_INTERVAL && self.speaks(STORE_GROUPS) {
                self.send_frame(&[]).await?;
                reported = Instant::now();
            }
            self.stream.read_exact(part).await?;
        }
        from_bytes(&body)
    }

    /// Runs `work` to its end, and reports progress meanwhile, so that the caller neither gives up
    /// nor repeats its request.
    pub(crate) async fn report_progress_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);

        while self.speaks(STORE_GROUPS) {
            if let Ok(output) = timeout(PROGRESS_INTERVAL, &mut work).await {
                return output;
            }
            if self.send_frame(&[]).await.is_err() {
                break;
            }
        }
        work.await
    }

    /// Whether the other server knows this version of the messages.
    pub(crate) fn speaks(&self, version: u32) -> bool {
        self.release().speaks(version)
    }

    /// The release of the other server.
    pub(crate) fn release(&self) -> Release {
        self.release.clone().unwrap_or_else(Release::first)
    }

    /// Whether the other server takes clients whose TLS this one has ended, and control connections that this one holds.
    #[must_use]
    pub fn takes_terminated_clients(&self) -> bool {
        self.speaks(TERMINATES_CLIENTS)
    }

    /// The stream, for bytes that follow without frames.
    pub(crate) fn stream(&mut self) -> &mut (impl AsyncRead + AsyncWrite + Unpin + use<>) {
        &mut self.stream
    }

    /// The stream, for a protocol without these frames.
    pub fn into_inner(self) -> Transport {
        self.stream
    }

    /// Splits the channel, so that it can be read and written at the same time.
    pub fn split(self) -> (Channel<impl AsyncRead + Unpin>, Channel<impl AsyncWrite + Unpin>) {
        let (read, write) = tokio::io::split(self.stream);
        (Channel::on(read), Channel::on(write))
    }
}

impl<S> Channel<S> {
    /// Uses these frames on another stream, such as a multiplexed stream inside a channel.
    pub fn on(stream: S) -> Self {
        Self { stream, release: None }
    }
}

impl<S: AsyncWrite + Unpin> Channel<S> {
    /// Sends a value as one frame, in postcard's format.
    pub async fn send<T: Serialize>(&mut self, value: &T) -> io::Result<()> {
        self.send_frame(&to_bytes(value)?).await
    }

    /// Sends bytes as one frame.
    pub async fn send_frame(&mut self, body: &[u8]) -> io::Result<()> {
        let len = u32::try_from(body.len()).ok().filter(|len| *len <= MAX_FRAME_LEN);
        let len = len.ok_or_else(|| failed(format!("frame is too large: {} bytes", body.len())))?;
        let mut frame = Vec::with_capacity(4 + body.len());
        frame.extend_from_slice(&len.to_le_bytes());
        frame.extend_from_slice(body);
        self.stream.write_all(&frame).await?;
        self.stream.flush().await
    }
}

impl<S: AsyncRead + Unpin> Channel<S> {
    /// Receives a value that [`Channel::send`] has sent.
    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        self.receive_at_most(MAX_FRAME_LEN).await
    }

    async fn receive_at_most<T: DeserializeOwned>(&mut self, max_len: u32) -> io::Result<T> {
        from_bytes(&self.frame_at_most(max_len).await?)
    }

    /// Receives the bytes of one frame.
    pub async fn receive_frame(&mut self) -> io::Result<Vec<u8>> {
        self.frame_at_most(MAX_FRAME_LEN).await
    }

    async fn frame_len(&mut self, max_len: u32) -> io::Result<u32> {
        let len = self.stream.read_u32_le().await?;
        if len > max_len {
            return Err(failed(format!("frame is too large: {len} bytes")));
        }
        Ok(len)
    }

    async fn frame_at_most(&mut self, max_len: u32) -> io::Result<Vec<u8>> {
        let len = self.frame_len(max_len).await?;
        let mut body = Vec::new();
        (&mut self.stream).take(len.into()).read_to_end(&mut body).await?;
        if body.len() < len as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(body)
    }
}
