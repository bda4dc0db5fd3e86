//! The seed side of a link, which makes this machine's STUN server and relay available to home
//! servers.
//!
//! A seed that is also a full server has its own nodes and may serve several clusters. It must
//! route each STUN observation (a node's source address or new allocation) to the right server. To
//! make this possible, each home server *claims* its nodes' sessions and receives observations for
//! those sessions only. Because an observation can arrive before the matching claim, the most
//! recent unclaimed observations are buffered.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use ed25519_dalek::SigningKey;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::vouch::LinkKey;
use meetpoint_proto::{PresenceId, PublicKey, addr};
use meetpoint_relay::{STUN_QUEUE, StunObservation, StunRequest};
use meetpoint_turn::{Secret, SecretError};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::io::AsyncRead;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::handshake::{Enrolment, HANDSHAKE_TIMEOUT, Secured, SeedHello};
use super::messages::{MAX_QUEUED, SEED_HEARTBEAT_INTERVAL, ToHome, ToSeed, receive, send, send_all};
use super::repeats::RepeatFilter;
use super::transport::Transport;
use super::{LinkError, mux_config};
use crate::net::addresses::AddressWatch;
use crate::net::identity::Identity;
use crate::net::mux::StreamOpener;
use crate::relay::ListenAddrs;
use crate::relay::fleet::{Request, Responder};
use crate::util::uplink::uplink_ips;

/// Presences that one home server can claim.
const MAX_CLAIMS: usize = 1 << 18;
/// Observations that are kept for a presence without a claim.
const MAX_UNCLAIMED: usize = 4;
/// Requests of a home server's fleet at once. Each takes time from the relay's threads.
const REQUEST_BURST: u32 = 256;
/// The interval between these after the burst.
const REQUEST_INTERVAL: Duration = Duration::from_millis(20);
/// The longest time for which a home server can introduce two nodes.
const MAX_PAIR_LIFETIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// This machine as the seed of home servers.
pub(crate) struct Homes {
    pub(crate) key: SigningKey,
    pub(crate) identity: Arc<Identity>,
    pub(crate) listen_addrs: ListenAddrs,
    pub(crate) addresses: AddressWatch,
    /// The queue to this machine's STUN server.
    pub(crate) requests: mpsc::Sender<StunRequest>,
    pub(crate) responder: Responder,
    pub(crate) table: Arc<HomeTable>,
}

/// The open links.
#[derive(Default)]
pub(crate) struct HomeTable(Mutex<Table>);

#[derive(Default)]
struct Table {
    links: Vec<Link>,
    /// The older and the newer generation of unclaimed observations.
    unclaimed: [BTreeMap<PresenceId, Vec<StunObservation>>; 2],
}

struct Link {
    /// The cluster's key.
    home: PublicKey,
    /// Dropping it ends the link.
    queue: mpsc::Sender<ToHome>,
    opener: StreamOpener,
    claims: BTreeMap<PresenceId, RepeatFilter>,
}

/// A link after its handshake.
pub(crate) struct Greeted {
    link: Secured<Transport>,
    home: PublicKey,
    /// The address at which the home server sees this machine.
    pub(crate) seen_at: IpAddr,
}

/// The secret of the credentials that a seed accepts from one home server. It outlasts a restart, and tells nothing about the key.
fn credential_secret(key: &SigningKey, home: &PublicKey) -> String {
    let hash = Sha256::new_with_prefix("meetpoint/v1/seed/credentials");
    HEXLOWER.encode(&hash.chain_update(key.as_bytes()).chain_update(home.as_bytes()).finalize())
}

/// That secret, as the relay takes it.
pub(crate) fn guest_secret(key: &SigningKey, home: &PublicKey) -> Result<Secret, SecretError> {
    Secret::new(credential_secret(key, home).as_bytes()).map(Secret::for_guest)
}

impl Homes {
    /// Does the handshake with the home server of the cluster that has this key.
    pub(crate) async fn greet(
        &self,
        transport: Transport,
        home: PublicKey,
        enrolment: impl FnOnce(&ChannelBinding) -> Option<Enrolment>,
    ) -> Result<Greeted, LinkError> {
        let hello = |binding: &ChannelBinding| SeedHello {
            key: PublicKey::from(&self.key),
            signature: LinkKey::Seed.sign(&self.key, binding),
            secret: credential_secret(&self.key, &home),
            fingerprint: self.identity.fingerprint(),
            enrolment: enrolment(binding),
            joins_fleet: true,
        };
        let tls = self.identity.server_config(&[]).map_err(io::Error::other)?;
        let secured = timeout(HANDSHAKE_TIMEOUT, Secured::as_seed(transport, tls, &home, hello));
        let (link, seen_at) = secured.await.map_err(io::Error::from)??;
        Ok(Greeted { link, home, seen_at })
    }

    /// Serves a link until it breaks, or a newer one of the same cluster replaces it.
    pub(crate) async fn serve(&self, Greeted { link, home, seen_at }: Greeted) -> io::Result<()> {
        let (opener, multiplexer) = StreamOpener::new(link.stream, mux_config());
        let messages = async {
            let (reader, mut writer) = tokio::io::split(opener.open().await?);
            let mut addresses = self.addresses.subscribe();
            // Write at once: the home server sees a stream only when its first bytes arrive, and must see
            // this stream first.
            send(&mut writer, &self.site(seen_at)).await?;
            let (queue, queued) = mpsc::channel(MAX_QUEUED);
            self.table.insert(Link { home, queue, opener: opener.clone(), claims: BTreeMap::new() });
            let moves = async {
                while addresses.changed().await.is_ok() {
                    self.table.send(&home, self.site(seen_at));
                }
            };
            let (ask, asked) = mpsc::channel(1);
            let (answers, answered) = mpsc::channel(1);
            tokio::select! {
                ended = send_all(writer, queued, answered, SEED_HEARTBEAT_INTERVAL) => ended,
                ended = self.read(reader, &home, ask) => ended,
                ended = self.answer(&home, asked, answers) => ended,
                () = moves => Ok(()),
            }
        };
        tokio::select! {
            () = multiplexer => Err(io::ErrorKind::ConnectionAborted.into()),
            ended = messages => ended,
        }
    }

    async fn read(
        &self,
        mut reader: impl AsyncRead + Unpin,
        home: &PublicKey,
        ask: mpsc::Sender<Request>,
    ) -> io::Result<()> {
        loop {
            let message = receive(&mut reader).await?;
            if let ToSeed::Fleet { request } = message {
                ask.try_send(request).map_err(io::Error::other)?;
            } else if let Some(request) = self.table.take(home, &message) {
                self.requests.send(request).await.map_err(io::Error::other)?;
            }
        }
    }

    /// Answers the requests of a home server's fleet.
    async fn answer(
        &self,
        home: &PublicKey,
        mut asked: mpsc::Receiver<Request>,
        answers: mpsc::Sender<ToHome>,
    ) -> io::Result<()> {
        let guest = guest_secret(&self.key, home).map_err(io::Error::other)?.id();
        let mut responder = self.responder.for_guest(guest);
        let mut pace = TokenBucket::new(REQUEST_BURST, REQUEST_INTERVAL);
        while let Some(request) = asked.recv().await {
            let delay = pace.delay(Instant::now());
            if !delay.is_zero() {
                sleep(delay).await;
            }
            let answer = responder.answer(request).await;
            answers.send(ToHome::Fleet { answer }).await.map_err(io::Error::other)?;
        }
        Ok(())
    }

    /// This machine's addresses. A listener on all addresses is named by the one that the home server knows, or else by the uplink's.
    fn site(&self, seen_at: IpAddr) -> ToHome {
        let now = self.addresses.now();
        let uplinks = uplink_ips(&[seen_at]);
        let mut stun = self.listen_addrs.stun_servers(now.external);
        for server in stun.iter_mut().filter(|server| server.primary.ip().is_unspecified()) {
            if let Some(ip) = uplinks.iter().find(|ip| ip.is_ipv4() == server.primary.is_ipv4()) {
                server.primary.set_ip(*ip);
            }
        }
        let relay = self.listen_addrs.relay_access(&now);
        ToHome::Site { stun, relay: relay.ips, tcp: relay.tcp, tls: relay.tls }
    }
}

impl HomeTable {
    /// The way to the home server of the cluster with this key, while there is a link.
    pub(crate) fn opener(&self, home: &PublicKey) -> Option<StreamOpener> {
        let table = self.0.lock();
        let link = table.links.iter().find(|link| link.home == *home && !link.queue.is_closed());
        link.map(|link| link.opener.clone())
    }

    /// Passes an observation to the home server that has claimed its presence.
    pub(crate) fn observed(&self, observation: &StunObservation) {
        if matches!(observation, StunObservation::Claimed { .. }) {
            return;
        }

        let Table { links, unclaimed } = &mut *self.0.lock();
        links.retain(|link| !link.queue.is_closed());
        if let Some(link) = links.iter_mut().find(|link| link.claims.contains_key(&presence_of(observation)))
        {
            if let StunObservation::Observed { presence, source } = observation
                && link.claims.get_mut(presence).is_some_and(|filter| !filter.passes(Instant::now(), *source))
            {
                return;
            }
            link.send(ToHome::Observation { observation: observation.clone() });
        } else if !links.is_empty() {
            let [older, newer] = unclaimed;
            if newer.len() >= STUN_QUEUE {
                *older = std::mem::take(newer);
            }
            let kept = newer.entry(presence_of(observation)).or_default();
            if kept.len() >= MAX_UNCLAIMED {
                kept.remove(0);
            }
            kept.push(observation.clone());
        }
    }

    fn insert(&self, link: Link) {
        let links = &mut self.0.lock().links;
        links.retain(|known| known.home != link.home && !known.queue.is_closed());
        links.push(link);
    }

    fn send(&self, home: &PublicKey, message: ToHome) {
        if let Some(link) = self.0.lock().links.iter().find(|link| link.home == *home) {
            link.send(message);
        }
    }

    /// Takes a message of a home server. Returns the request for the STUN server, if the home server may make it.
    fn take(&self, home: &PublicKey, message: &ToSeed) -> Option<StunRequest> {
        let Table { links, unclaimed } = &mut *self.0.lock();
        let link = links.iter_mut().find(|link| link.home == *home)?;
        match *message {
            ToSeed::Claim { presence } if link.claims.len() < MAX_CLAIMS => {
                link.claims.insert(presence, RepeatFilter::default());
                for observation in unclaimed.iter_mut().filter_map(|kept| kept.remove(&presence)).flatten() {
                    link.send(ToHome::Observation { observation });
                }
                None
            }
            ToSeed::Request { request } => link.check(request),
            ToSeed::Claim { .. } | ToSeed::Fleet { .. } | ToSeed::Unknown => None,
        }
    }
}

impl Link {
    fn send(&self, message: ToHome) {
        // A home server that does not read loses messages.
        let _ = self.queue.try_send(message);
    }

    /// The request, if it concerns only claimed presences and public addresses.
    fn check(&mut self, request: StunRequest) -> Option<StunRequest> {
        match request {
            StunRequest::DialBack { to, nonce, .. } => {
                addr::is_public(to.ip()).then_some(StunRequest::DialBack { server: None, to, nonce })
            }
            StunRequest::Introduced { a, b, lifetime } => {
                let are_claimed = self.claims.contains_key(&a) && self.claims.contains_key(&b);
                are_claimed.then_some(StunRequest::Introduced {
                    a,
                    b,
                    lifetime: lifetime.min(MAX_PAIR_LIFETIME),
                })
            }
            StunRequest::Ended { presence } => self.claims.remove(&presence).map(|_| request),
        }
    }
}

const fn presence_of(observation: &StunObservation) -> PresenceId {
    let (StunObservation::Observed { presence, .. }
    | StunObservation::Allocated { presence, .. }
    | StunObservation::Claimed { presence, .. }) = observation;
    *presence
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_server_hears_and_introduces_only_its_own_presences() {
        let table = HomeTable::default();
        let [(home, mut heard), (other, mut overheard)] = [1, 2].map(|byte| {
            let home = PublicKey::from_bytes([byte; 32]);
            let (queue, queued) = mpsc::channel(8);
            let opener = StreamOpener::new(tokio::io::empty(), mux_config()).0;
            table.insert(Link { home, queue, opener, claims: BTreeMap::new() });
            (home, queued)
        });
        let [a, b] = [1, 2].map(|byte| PresenceId::from_bytes([byte; 16]));
        let source = "20.0.0.11:7000".parse().unwrap();
        table.observed(&StunObservation::Observed { presence: a, source });
        assert!(heard.try_recv().is_err());
        for presence in [a, b] {
            table.take(&home, &ToSeed::Claim { presence });
        }
        table.observed(&StunObservation::Observed { presence: b, source });
        assert_eq!(heard.len(), 2);
        assert!(overheard.try_recv().is_err());

        let pair = ToSeed::Request { request: StunRequest::Introduced { a, b, lifetime: Duration::MAX } };
        assert!(matches!(
            table.take(&home, &pair),
            Some(StunRequest::Introduced { lifetime: MAX_PAIR_LIFETIME, .. })
        ));
        assert!(table.take(&other, &pair).is_none());
        assert!(
            table.take(&other, &ToSeed::Request { request: StunRequest::Ended { presence: a } }).is_none()
        );
    }
}
