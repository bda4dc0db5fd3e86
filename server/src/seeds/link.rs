//! The home server's side of a link to a seed.
//!
//! Seeds are given as little trust as possible. Every address a seed reports (for itself, a node or
//! a forwarded client) must be public. Accepting a private address could give a client the
//! privileges of a trusted proxy or of the local machine.

mod relay;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use meetpoint_broker::{Input, LinkedSeed, RelayAccess, Site};
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::wire::{Refusal, RelayState, StunServer};
use meetpoint_proto::{ClusterName, Code, SeedAddr, addr};
use meetpoint_relay::StunObservation;
use meetpoint_turn::{Secret, Secrets};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::io::InspectReader;
use tracing::{info, warn};

use super::link_table::Link;
use super::linker::Linker;
use crate::net::hop::Hop;
use crate::net::mux::{self, Stream};
use crate::net::trusted_proxies::TrustedProxies;
use crate::relay::seed_link::handshake::{HANDSHAKE_TIMEOUT, Secured, SeedHello};
use crate::relay::seed_link::messages::{
    HEARTBEAT_INTERVAL, IDLE_TIMEOUT, MAX_QUEUED, SEED_IDLE_TIMEOUT, ToHome, ToSeed, receive, receive_within,
    send_all,
};
use crate::relay::seed_link::transport::Transport;
use crate::relay::seed_link::{LinkError, MAX_CLIENTS, mux_config};
use crate::service::{LinkRequest, ServiceError};
use crate::store::seeds::SeedRow;
use crate::types::seed_host::Checked;
use crate::util::clock::UnixMs;
use relay::SeedRelay;

/// Observations of one seed at once: a few for each of 100,000 nodes.
const OBSERVATION_BURST: u32 = 1 << 19;
/// The interval between observations after the burst. A seed of an earlier release passes on every keep-alive.
const OBSERVATION_INTERVAL: Duration = Duration::from_micros(50);
/// Changes of a seed's addresses at once. Each is a message to all nodes.
const MOVE_BURST: u32 = 8;
/// The interval between these after the burst.
const MOVE_INTERVAL: Duration = Duration::from_secs(10);
/// Addresses of one kind that are taken of a seed: one of each family.
const MAX_ADDRS: usize = 2;
/// Clients whose addresses are read at once.
const MAX_OPENING_CLIENTS: usize = 64;

/// A link whose seed is accepted.
struct OpenLink<'a> {
    linker: &'a Linker,
    cluster: &'a ClusterName,
    seed: SeedRow,
    /// The address of the link's other end.
    ip: IpAddr,
    relay: SeedRelay,
    hop: Hop,
    /// The silence after which the link counts as lost.
    silence_timeout: Duration,
}

impl Linker {
    /// Serves a link to the machine at `ip` until it ends. `dialled` is `None` if that machine has dialled.
    ///
    /// # Errors
    /// The handshake has failed.
    pub(crate) async fn serve(
        &self,
        cluster: &ClusterName,
        transport: Transport,
        ip: IpAddr,
        dialled: Option<SeedAddr>,
    ) -> Result<(), LinkError> {
        let served = self.service.cluster(cluster.as_str()).map_err(io::Error::other)?;
        let greeting = Secured::as_home(transport, ip, |binding| served.prove_link(binding));
        let (mut secured, hello) = timeout(HANDSHAKE_TIMEOUT, greeting).await.map_err(io::Error::from)??;
        let SeedHello { key, secret, fingerprint, enrolment, joins_fleet, .. } = hello;
        let secrets = Secret::new(secret.as_bytes()).and_then(|secret| Secrets::new(vec![secret]));
        let secrets = secrets.map_err(io::Error::other)?;
        let forwards = enrolment.is_some();
        let request = LinkRequest { key, binding: secured.binding, enrolment, dialled, ip };
        let seed = match self.service.link_seed(UnixMs::now(), cluster.as_str(), request).await {
            Ok(seed) => seed,
            Err(error) => return secured.answer(Err::<(), _>(refusal(&error))).await,
        };
        secured.answer(Ok(seed.addr.to_string())).await?;
        info!(%cluster, seed = %seed.addr, "link to seed established");
        let (queue, queued) = mpsc::channel(MAX_QUEUED);
        let linked = LinkedSeed {
            name: seed.addr.name.clone(),
            site: Site::default(),
            fingerprint,
            since: Instant::now(),
            state: RelayState::Open,
        };
        let relay =
            SeedRelay::join(&self.service, &served, &seed.addr.name, &key, secrets.clone(), joins_fleet);
        self.sites.links.insert(cluster, Link { seed: linked, secrets, queue, forwards });
        // Seeds that join the fleet also send frequent heartbeats.
        let silence_timeout = if joins_fleet { SEED_IDLE_TIMEOUT } else { IDLE_TIMEOUT };
        let link = OpenLink { linker: self, cluster, seed, ip, relay, hop: Hop::default(), silence_timeout };
        let ended = link.run(secured, queued).await;
        link.close(ended).await;
        Ok(())
    }
}

/// The reason for the seed's log.
fn refusal(error: &ServiceError) -> Refusal {
    match error {
        ServiceError::UnknownSeed => Refusal::new(Code::SeedWrongKey).detail(
            "the home server does not recognize this seed's key, and the invitation is no longer \
             valid (already used, expired or revoked); make sure the seed's data directory \
             persists across restarts, or run `meetpoint seeds invite` again",
        ),
        error => Refusal::new(error.code()).detail(error),
    }
}

impl OpenLink<'_> {
    async fn run(&self, secured: Secured<Transport>, queued: mpsc::Receiver<ToSeed>) -> io::Result<()> {
        let (opened, mut streams) = mpsc::channel(MAX_CLIENTS);
        let transport = InspectReader::new(secured.stream, |_: &[u8]| self.relay.member.heard());
        let multiplexer = mux::accept(transport, mux_config(), move |stream| drop(opened.try_send(stream)));
        let streams = async {
            let first =
                timeout(HANDSHAKE_TIMEOUT, streams.recv()).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
            let (reader, writer) = tokio::io::split(first);
            let clients = stream::poll_fn(|cx| streams.poll_recv(cx));
            let (ask, asked) = mpsc::channel(1);
            let (answers, answered) = mpsc::channel(1);
            tokio::select! {
                ended = self.read(reader, answers) => ended,
                ended = send_all(writer, queued, asked, HEARTBEAT_INTERVAL) => ended,
                () = self.relay.run(&self.linker.service, ask, answered) => Ok(()),
                () = clients.for_each_concurrent(MAX_OPENING_CLIENTS, |client| self.pass_on(client)) => Ok(()),
            }
        };
        tokio::select! {
            ended = multiplexer => ended.and(Err(io::ErrorKind::ConnectionAborted.into())),
            ended = streams => ended,
            () = self.withdrawn() => Ok(()),
        }
    }

    async fn close(self, ended: io::Result<()>) {
        let Self { linker, cluster, seed, relay, hop, .. } = self;
        drop(relay);
        drop(hop);
        linker.sites.links.prune();
        linker.sites.changed.notify_one();
        if let Err(error) = ended
            && !linker.sites.links.has(cluster, &seed.addr.name)
        {
            warn!(%cluster, seed = %seed.addr, %error, "link to seed lost");
            linker
                .save_verification(
                    cluster,
                    seed,
                    Checked::Failed { code: Code::SeedUnreachable, is_down: true },
                )
                .await;
        }
    }

    /// Waits until the seed is deleted, loses its approval, or has another address or key.
    async fn withdrawn(&self) {
        let service = &self.linker.service;
        let is_same = |now: SeedRow| {
            now.approved && now.addr == self.seed.addr && now.public_key == self.seed.public_key
        };
        let is_withdrawn =
            |(): &()| !service.seed(self.cluster.as_str(), self.seed.addr.name.as_str()).is_ok_and(is_same);
        // The service has the sender, so this does not fail.
        let _ = service.cache().watch_clusters().wait_for(is_withdrawn).await;
    }

    async fn read(&self, mut reader: impl AsyncRead + Unpin, answers: mpsc::Sender<Value>) -> io::Result<()> {
        let mut observations = TokenBucket::new(OBSERVATION_BURST, OBSERVATION_INTERVAL);
        let mut moves = TokenBucket::new(MOVE_BURST, MOVE_INTERVAL);
        let flood = || io::Error::other("seed exceeded the message rate limit");
        loop {
            match receive_within(&mut reader, self.silence_timeout).await? {
                ToHome::Site { stun, relay, tcp, tls } => {
                    moves.pass(Instant::now()).ok_or_else(flood)?;
                    let site = public_site(stun, RelayAccess { ips: relay, tcp, tls });
                    self.relay.member.set_site(site.clone());
                    let sites = &self.linker.sites;
                    sites
                        .links
                        .with(self.cluster, self.seed.addr.name.as_str(), |link| link.seed.site = site);
                    sites.changed.notify_one();
                }
                ToHome::Observation { observation } => {
                    observations.pass(Instant::now()).ok_or_else(flood)?;
                    // This fails only if the broker's task has ended, which stops the server.
                    let _ = self.linker.broker.tell(vec![self.input(observation)]).await;
                }
                ToHome::Fleet { answer } => answers.try_send(answer).map_err(|_| flood())?,
                ToHome::Unknown => {}
            }
        }
    }

    fn input(&self, observation: StunObservation) -> Input {
        match observation {
            // Seeds do not send claims. One that did could report the same address as observed.
            StunObservation::Observed { presence, source }
            | StunObservation::Claimed { presence, source } => {
                let seed = self.seed.addr.name.clone();
                Input::ObservedBySeed { seed, cluster: self.cluster.clone(), presence, source }
            }
            StunObservation::Allocated { presence, relayed } => Input::Allocated { presence, relayed },
        }
    }

    /// Reads a client's address, and gives its connection to the HTTP listener.
    async fn pass_on(&self, mut client: Stream) {
        let Ok(claimed) = receive::<SocketAddr>(&mut client).await else { return };
        let Some(source) = client_source(claimed, self.ip, &self.linker.proxies) else { return };
        // Write a byte to acknowledge the stream: the multiplexer allows the seed only a few unacknowledged
        // ones.
        if client.write_u8(0).await.is_ok() {
            (self.linker.accept_client)(client, source, self.hop.clone()).await;
        }
    }
}

/// The address that counts for a client of the seed at `seed`: the claimed one, or else the seed's.
fn client_source(claimed: SocketAddr, seed: IpAddr, proxies: &TrustedProxies) -> Option<SocketAddr> {
    let is_stranger = |ip: &IpAddr| addr::is_public(*ip) && !proxies.has(*ip);
    let ip = [claimed.ip().to_canonical(), seed].into_iter().find(is_stranger)?;
    Some(SocketAddr::new(ip, claimed.port()))
}

/// The public part of the addresses that a seed names.
fn public_site(mut stun: Vec<StunServer>, mut relay: RelayAccess) -> Site {
    stun.retain(|server| addr::is_public(server.primary.ip()));
    stun.truncate(MAX_ADDRS);
    for server in &mut stun {
        server.alternate.take_if(|ip| !addr::is_public(*ip));
    }
    relay.ips.retain(|ip| addr::is_public(*ip));
    relay.ips.truncate(MAX_ADDRS);
    Site { stun, relay }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_cannot_make_its_clients_local_or_trusted() {
        let proxies = TrustedProxies::new(vec!["30.0.0.0/8".parse().unwrap()]);
        for (claimed, seed, expect) in [
            ("[::ffff:20.0.0.11]:7", "20.0.0.5", Some("20.0.0.11:7")),
            ("127.0.0.1:7", "20.0.0.5", Some("20.0.0.5:7")),
            ("[::ffff:10.0.0.1]:7", "20.0.0.5", Some("20.0.0.5:7")),
            ("30.0.0.1:7", "20.0.0.5", Some("20.0.0.5:7")),
            ("127.0.0.1:7", "127.0.0.1", None),
        ] {
            let source = client_source(claimed.parse().unwrap(), seed.parse().unwrap(), &proxies);
            assert_eq!(source, expect.map(|addr| addr.parse().unwrap()), "{claimed}");
        }
    }

    #[test]
    fn a_seed_cannot_send_nodes_into_their_own_networks() {
        let private = IpAddr::from([192, 168, 1, 1]);
        let at = |ip: IpAddr, alternate| StunServer {
            primary: (ip, 3478).into(),
            alternate,
            alternate_port: None,
        };
        let public = IpAddr::from([20, 0, 0, 5]);
        let relay = |ips| RelayAccess { ips, tcp: None, tls: None };
        let site =
            public_site(vec![at(private, None), at(public, Some(private))], relay(vec![private, public]));
        assert_eq!(site, Site { stun: vec![at(public, None)], relay: relay(vec![public]) });
    }
}
