//! The seed link handshake, which sets up TLS 1.3 and authenticates both sides.
//!
//! The seed always acts as the TLS server, regardless of which side opened the connection.
//! Certificates are not verified. Instead, each side signs the channel binding of the connection,
//! so a man in the middle cannot replay the signature on another connection.
//!
//! The home server first proves that it holds the cluster key. Only then does the seed reveal its
//! own public key and the secret from which its relay credentials are derived. Finally, the home
//! server accepts or rejects the seed.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::id::{Fingerprint, TokenId};
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::vouch::LinkKey;
use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{Code, PublicKey, Signature};
use rustls::{ConnectionCommon, ServerConfig};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsStream};

use super::LinkError;
use super::messages::{receive, send};
use crate::net::unverified_tls::{channel_binding, unverified_connector};

/// Timeout for the whole handshake.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
pub(crate) struct HomeHello {
    /// The signature by the cluster's key.
    signature: Signature,
    /// The address at which the home server sees the seed.
    seed_ip: IpAddr,
}

/// The seed's description of itself.
#[derive(Serialize, Deserialize)]
pub(crate) struct SeedHello {
    pub(crate) key: PublicKey,
    /// The signature by `key`.
    pub(crate) signature: Signature,
    /// The secret from which the passwords for this seed are derived.
    pub(crate) secret: String,
    /// The TLS identity of the seed's relay.
    pub(crate) fingerprint: Fingerprint,
    /// Absent for a foreign server, which admits nodes itself and passes none on.
    pub(crate) enrolment: Option<Enrolment>,
    /// The seed answers the requests of the fleet. One of an earlier release does not.
    #[serde(default)]
    pub(crate) joins_fleet: bool,
}

/// The part of a hello that only an invited seed has.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Enrolment {
    /// The invitation's token.
    pub(crate) token: TokenId,
    /// The signature by the token's key.
    pub(crate) signature: Signature,
    /// The port at which the seed takes clients.
    pub(crate) port: u16,
    /// The public addresses that the seed knows of itself.
    pub(crate) ips: Vec<IpAddr>,
}

/// A link whose other side has proven its key.
pub(crate) struct Secured<S> {
    pub(crate) stream: TlsStream<S>,
    pub(crate) binding: ChannelBinding,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Secured<S> {
    /// The home server's part. `sign` proves the cluster's key. The caller then [answers](Self::answer) with its verdict.
    pub(crate) async fn as_home(
        transport: S,
        seed_ip: IpAddr,
        sign: impl FnOnce(&ChannelBinding) -> Signature,
    ) -> Result<(Self, SeedHello), LinkError> {
        let stream = unverified_connector()?.connect(seed_ip.into(), transport).await?;
        let mut link = Self { binding: binding(stream.get_ref().1)?, stream: stream.into() };
        send(&mut link.stream, &HomeHello { signature: sign(&link.binding), seed_ip }).await?;
        let hello: SeedHello = link.read_answer().await?;
        if !LinkKey::Seed.verify(&hello.key, &link.binding, &hello.signature) {
            return Err(LinkError::Refused(Refusal::new(Code::SeedWrongKey)));
        }
        Ok((link, hello))
    }

    /// The seed's part, for the cluster with the key `home`. Also returns the address at which the home server sees the seed.
    pub(super) async fn as_seed(
        transport: S,
        tls: Arc<ServerConfig>,
        home: &PublicKey,
        hello: impl FnOnce(&ChannelBinding) -> SeedHello,
    ) -> Result<(Self, IpAddr), LinkError> {
        let stream = TlsAcceptor::from(tls).accept(transport).await?;
        let mut link = Self { binding: binding(stream.get_ref().1)?, stream: stream.into() };
        let HomeHello { signature, seed_ip } = receive(&mut link.stream).await?;
        let is_home = LinkKey::Cluster.verify(home, &link.binding, &signature);
        let other = || {
            Refusal::new(Code::SeedOtherCluster)
                .detail("the seed and the server belong to different clusters")
        };
        link.answer(is_home.then(|| hello(&link.binding)).ok_or_else(other)).await?;
        link.read_answer::<String>().await?;
        Ok((link, seed_ip))
    }

    /// Sends an answer. A refusal is an error on this side too.
    pub(crate) async fn answer(&mut self, answer: Result<impl Serialize, Refusal>) -> Result<(), LinkError> {
        send(&mut self.stream, &answer).await?;
        answer.map(drop).map_err(LinkError::Refused)
    }

    async fn read_answer<T: DeserializeOwned>(&mut self) -> Result<T, LinkError> {
        receive::<Result<T, Refusal>>(&mut self.stream).await?.map_err(LinkError::Refused)
    }
}

fn binding<D>(tls: &ConnectionCommon<D>) -> io::Result<ChannelBinding> {
    channel_binding(tls).ok_or_else(|| io::Error::other("seed links require TLS 1.3"))
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;

    use super::*;
    use crate::config::data_dir::DataDir;
    use crate::net::identity::Identity;

    /// The codes with which home server and seed fail. The side that `replays` shows a proof of another connection.
    async fn failures(home_key: u8, replays: Option<LinkKey>) -> [Option<Code>; 2] {
        let key = |byte| SigningKey::from_bytes(&[byte; 32]);
        let sign = |role: LinkKey, byte, binding: &ChannelBinding| {
            let other = ChannelBinding::from_bytes([0; 32]);
            role.sign(&key(byte), if replays == Some(role) { &other } else { binding })
        };
        let folder = tempfile::tempdir().unwrap();
        let identity = Arc::new(Identity::load_or_make(&DataDir::open(folder.path()).unwrap()).unwrap());
        let (near, far) = tokio::io::duplex(1 << 16);
        let home = async {
            let prove = |binding: &_| sign(LinkKey::Cluster, home_key, binding);
            Secured::as_home(near, [20, 0, 0, 5].into(), prove).await?.0.answer(Ok("cloud")).await
        };
        let hello = |binding: &_| SeedHello {
            key: PublicKey::from(&key(9)),
            signature: sign(LinkKey::Seed, 9, binding),
            secret: String::new(),
            fingerprint: identity.fingerprint(),
            enrolment: None,
            joins_fleet: true,
        };
        let expected = PublicKey::from(&key(1));
        let (home, seed) =
            tokio::join!(home, Secured::as_seed(far, identity.server_config(&[]).unwrap(), &expected, hello));
        [home.err(), seed.err()].map(|error| match error? {
            LinkError::Refused(refusal) => Some(refusal.code),
            LinkError::Io(_) => Some(Code::Unknown),
        })
    }

    #[tokio::test]
    async fn each_side_proves_its_key_on_this_very_connection() {
        assert_eq!(failures(1, None).await, [None, None]);
        assert_eq!(failures(2, None).await, [Some(Code::SeedOtherCluster); 2]);
        assert_eq!(failures(1, Some(LinkKey::Cluster)).await, [Some(Code::SeedOtherCluster); 2]);
        assert_eq!(failures(1, Some(LinkKey::Seed)).await, [Some(Code::SeedWrongKey), Some(Code::Unknown)]);
    }
}
