//! Measures the round trips to all relays: by Bindings from a socket of its own, or without UDP by the time that TCP takes to connect.
//!
//! A round has no timer to start it. It begins with the first event after it is due, which for an idle node is a keepalive.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::RelayRtt;

use super::Server;
use crate::api::{Output, Socket, StreamId};
use crate::env::Env;
use crate::network::Network;
use crate::small::SmallMap;
use crate::stun::{self, TransactionId};

const ROUND_INTERVAL: Duration = Duration::from_secs(300);
/// The samples of each relay in a round. The least one counts, since queues only add to it.
const SAMPLES: u32 = 3;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// What a sample waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Awaited {
    Answer(TransactionId, SocketAddr),
    Stream(StreamId),
}

#[derive(Debug)]
struct Round {
    by_tcp: bool,
    targets: SmallMap<IpAddr, SocketAddr>,
    pending: Vec<(Awaited, IpAddr, Instant)>,
    rtts: SmallMap<IpAddr, Duration>,
    samples_left: u32,
    next_at: Instant,
}

/// The round trips to the relays, by their keys.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// `None` for a relay that has not answered from this network. One that misses a round keeps its value.
    rtts: SmallMap<IpAddr, Option<Duration>>,
    due_at: Option<Instant>,
    round: Option<Round>,
}

impl Survey {
    pub(crate) fn is_due(&self, now: Instant, relays: &[Server]) -> bool {
        let has_new = relays.iter().filter_map(Server::key).any(|key| !self.rtts.contains_key(&key));
        self.round.is_none() && (has_new || self.due_at.is_none_or(|at| at <= now))
    }

    pub(crate) fn start(
        &mut self,
        now: Instant,
        env: &mut Env,
        network: &Network,
        relays: &[Server],
        by_tcp: bool,
    ) {
        let ipv6 = if by_tcp { !network.has_outbound_ip(false) } else { !network.has_uplink(false) };
        let target = |relay: &Server| {
            let mut stun = relay.stun.iter().map(|server| server.primary);
            let to = stun.find(|to| to.is_ipv6() == ipv6)?;
            let port = if by_tcp { relay.access.tcp.or(relay.access.tls)? } else { to.port() };
            Some((relay.key()?, SocketAddr::new(to.ip(), port)))
        };
        let keys = relays.iter().filter_map(Server::key);
        self.rtts = keys.map(|key| (key, self.rtts.get(&key).copied().flatten())).collect();
        self.due_at = Some(now + ROUND_INTERVAL);
        self.round = Some(Round {
            by_tcp,
            // A relay may be listed at several addresses, the best one first.
            targets: relays.iter().rev().filter_map(target).collect(),
            pending: Vec::new(),
            rtts: SmallMap::default(),
            samples_left: if by_tcp { 1 } else { SAMPLES },
            next_at: now,
        });
        if !by_tcp {
            env.push(Output::OpenSurvey { ipv6 });
        }
        self.advance(now, env);
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.round.as_ref().map(|round| round.next_at)
    }

    /// Takes the next samples. Returns true if the round is over instead.
    pub(crate) fn advance(&mut self, now: Instant, env: &mut Env) -> bool {
        let Some(round) = &mut self.round else { return false };
        if round.samples_left == 0 {
            for (relay, rtt) in round.rtts.iter() {
                self.rtts.insert(*relay, Some(*rtt));
            }
            self.stop(env);
            return true;
        }
        round.samples_left -= 1;
        round.next_at = now + if round.samples_left == 0 { ANSWER_TIMEOUT } else { SAMPLE_INTERVAL };
        for (&relay, &to) in round.targets.iter() {
            let awaited = if round.by_tcp {
                let stream = env.stream_id();
                env.push(Output::OpenStream { stream, to, tls: false });
                Awaited::Stream(stream)
            } else {
                let id = env.transaction_id();
                env.transmit(now, Socket::Survey, to, stun::binding(id), None);
                Awaited::Answer(id, to)
            };
            round.pending.push((awaited, relay, now));
        }
        false
    }

    pub(crate) fn answered(&mut self, now: Instant, id: TransactionId, source: SocketAddr) {
        self.sampled(now, Awaited::Answer(id, source));
    }

    pub(crate) fn stream_opened(&mut self, now: Instant, env: &mut Env, stream: StreamId) {
        if self.sampled(now, Awaited::Stream(stream)) {
            env.push(Output::CloseStream { stream });
        }
    }

    fn sampled(&mut self, now: Instant, awaited: Awaited) -> bool {
        let Some(round) = &mut self.round else { return false };
        let Some(at) = round.pending.iter().position(|(pending, ..)| *pending == awaited) else {
            return false;
        };
        let (_, relay, sent) = round.pending.swap_remove(at);
        let least = round.rtts.get_or_insert(relay, Duration::MAX);
        *least = now.saturating_duration_since(sent).min(*least);
        if round.samples_left == 0 && round.pending.is_empty() {
            round.next_at = now;
        }
        true
    }

    fn stop(&mut self, env: &mut Env) {
        let Some(round) = self.round.take() else { return };
        for (awaited, ..) in round.pending {
            if let Awaited::Stream(stream) = awaited {
                env.push(Output::CloseStream { stream });
            }
        }
        if !round.by_tcp {
            env.push(Output::CloseSurvey);
        }
    }

    /// Forgets the results, which makes a round due.
    pub(crate) fn reset(&mut self, env: &mut Env) {
        self.stop(env);
        self.rtts.clear();
    }

    pub(crate) fn rtt(&self, relay: &Server) -> Option<Duration> {
        *self.rtts.get(&relay.key()?)?
    }

    pub(crate) fn report(&self) -> Vec<RelayRtt> {
        let known = self
            .rtts
            .iter()
            .filter_map(|(&relay, &rtt)| Some(RelayRtt { relay, rtt_us: rtt?.as_micros().try_into().ok()? }));
        known.collect()
    }
}
