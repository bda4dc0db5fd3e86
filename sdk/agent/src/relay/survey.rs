//! Measures the round-trip time to every relay using STUN Binding requests.
//!
//! The requests are sent from a separate socket. If UDP is blocked, they are sent over streams,
//! which are [opened](super::dial) the same way as streams for allocations.
//!
//! Measurement rounds have no dedicated timer. Once a round is due, it starts the next time the
//! agent handles an event. On an idle node, that is the next keepalive.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::SortedMap;
use meetpoint_proto::wire::RelayRtt;
use web_time::{Duration, Instant};

use super::Server;
use super::dial::Dial;
use crate::api::{Output, Socket, StreamId};
use crate::env::Env;
use crate::network::Network;
use crate::stun::{self, Datagram, Observation, TransactionId};

const ROUND_INTERVAL: Duration = Duration::from_secs(300);
/// Rounds over streams are less frequent, because each stream costs a handshake.
const STREAM_ROUND_INTERVAL: Duration = Duration::from_secs(30 * 60);
/// The samples of each relay in a round. The least one counts, since queues only add to it.
const SAMPLES: u32 = 3;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The duration of a round over streams, which is enough to try every transport.
const STREAM_ROUND_TIMEOUT: Duration = Duration::from_secs(4);

/// A Binding that has not been answered yet.
#[derive(Debug)]
struct Sample {
    id: TransactionId,
    socket: Socket,
    to: SocketAddr,
    relay: IpAddr,
    sent: Instant,
}

#[derive(Debug)]
struct Round {
    over_streams: bool,
    /// The relays that are measured over UDP.
    targets: SortedMap<IpAddr, SocketAddr>,
    /// The relays that are measured over streams and have not responded yet.
    dials: SortedMap<IpAddr, (Server, Dial)>,
    pending: Vec<Sample>,
    rtts: SortedMap<IpAddr, Duration>,
    /// The address of the survey socket according to the previous response.
    last_observation: Option<Observation>,
    samples_left: u32,
    next_at: Instant,
}

impl Sample {
    fn send(now: Instant, env: &mut Env, relay: IpAddr, socket: Socket, to: SocketAddr) -> Self {
        let id = env.transaction_id();
        env.transmit(now, socket, to, stun::binding(id), None);
        Self { id, socket, to, relay, sent: now }
    }
}

impl Round {
    /// Closes all streams to a relay.
    fn hang_up(&mut self, env: &mut Env, relay: IpAddr) {
        let Some((_, mut dial)) = self.dials.remove(&relay) else { return };
        dial.cancel(env);
        for sample in self.pending.extract_if(.., |sample| sample.relay == relay) {
            if let Socket::Stream(stream) = sample.socket {
                env.push(Output::CloseStream { stream });
            }
        }
    }
}

/// The round trips to the relays, by their keys.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// `None` for a relay that has not answered from this network. One that misses a round keeps its value.
    rtts: SortedMap<IpAddr, Option<Duration>>,
    due_at: Option<Instant>,
    round: Option<Round>,
}

impl Survey {
    pub(crate) fn is_due(&self, now: Instant, relays: &[Server]) -> bool {
        let has_new = relays.iter().filter_map(Server::key).any(|key| !self.rtts.contains_key(&key));
        self.round.is_none() && (has_new || self.due_at.is_none_or(|at| at <= now))
    }

    /// Returns whether a round is using the survey socket.
    pub(crate) fn has_socket(&self) -> bool {
        self.round.as_ref().is_some_and(|round| !round.over_streams)
    }

    pub(crate) fn start(
        &mut self,
        now: Instant,
        env: &mut Env,
        network: &Network,
        relays: &[Server],
        over_streams: bool,
    ) {
        let keys = relays.iter().filter_map(Server::key);
        self.rtts = keys.map(|key| (key, self.rtts.get(&key).copied().flatten())).collect();
        self.due_at = Some(now + if over_streams { STREAM_ROUND_INTERVAL } else { ROUND_INTERVAL });

        let mut round = Round {
            over_streams,
            targets: SortedMap::default(),
            dials: SortedMap::default(),
            pending: Vec::new(),
            rtts: SortedMap::default(),
            last_observation: None,
            samples_left: if over_streams { 0 } else { SAMPLES },
            next_at: if over_streams { now + STREAM_ROUND_TIMEOUT } else { now },
        };
        let ipv6 = !network.has_uplink(false);
        // A relay may be listed at several addresses, the best one first.
        for relay in relays {
            let Some(key) = relay.key() else { continue };
            let mut stun = relay.stun.iter().map(|server| server.primary);
            if over_streams {
                if !round.dials.contains_key(&key) {
                    let mut dial = Dial::default();
                    dial.start(now, env, relay, false);
                    round.dials.insert(key, (relay.clone(), dial));
                }
            } else if let Some(to) = stun.find(|to| to.is_ipv6() == ipv6) {
                round.targets.get_or_insert(key, to);
            }
        }

        self.round = Some(round);
        if !over_streams {
            env.push(Output::OpenSurvey { ipv6 });
        }
        self.advance(now, env);
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let round = self.round.as_ref()?;
        round.dials.values().filter_map(|(_, dial)| dial.poll_timeout()).chain([round.next_at]).min()
    }

    /// Takes the next samples. Returns true if the round is over instead.
    pub(crate) fn advance(&mut self, now: Instant, env: &mut Env) -> bool {
        let Some(round) = &mut self.round else { return false };
        for (_, dial) in round.dials.values_mut() {
            dial.handle_timeout(now, env);
        }
        if now < round.next_at {
            return false;
        }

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
            round.pending.push(Sample::send(now, env, relay, Socket::Survey, to));
        }
        false
    }

    /// The relay to which this stream is being opened.
    pub(crate) fn relay_of(&self, stream: StreamId) -> Option<&Server> {
        let mut dials = self.round.as_ref()?.dials.values();
        dials.find(|(_, dial)| dial.is_opening(stream)).map(|(server, _)| server)
    }

    /// Sends a Binding on a stream that has opened. The other transports are still tried, because
    /// some firewalls accept connections and then discard the data.
    pub(crate) fn stream_changed(&mut self, now: Instant, env: &mut Env, stream: StreamId, is_open: bool) {
        let Some(relay) = self.relay_of(stream).and_then(Server::key) else { return };
        let Some(round) = &mut self.round else { return };
        let Some((_, dial)) = round.dials.get_mut(&relay) else { return };

        if !is_open {
            dial.failed(now, env, stream);
        } else if let Some(route) = dial.opened(stream) {
            round.pending.push(Sample::send(now, env, relay, Socket::Stream(stream), route.to));
        }
    }

    /// Handles a response. Returns the two most recent observations of the survey socket, if any.
    pub(crate) fn answered(
        &mut self,
        now: Instant,
        env: &mut Env,
        source: SocketAddr,
        response: &Datagram<'_>,
    ) -> Option<[Observation; 2]> {
        let round = self.round.as_mut()?;
        let is_answered = |sample: &Sample| sample.id == response.id() && sample.to == source;
        let &Sample { relay, sent, .. } = round.pending.iter().find(|sample| is_answered(sample))?;

        let least = round.rtts.get_or_insert(relay, Duration::MAX);
        *least = now.saturating_duration_since(sent).min(*least);

        round.hang_up(env, relay);
        round.pending.retain(|sample| !is_answered(sample));
        if round.samples_left == 0 && round.pending.is_empty() && round.dials.is_empty() {
            round.next_at = now;
        }

        if round.over_streams {
            return None;
        }
        let observation = Observation { observer: source.ip(), mapped: response.mapped()? };
        Some([round.last_observation.replace(observation)?, observation])
    }

    /// Calls `send` while the survey socket is open for this address family.
    pub(crate) fn with_socket(&mut self, env: &mut Env, ipv6: bool, send: impl FnOnce(&mut Env)) {
        if let Some(round) = self.round.as_ref().filter(|round| !round.over_streams) {
            if round.targets.values().any(|to| to.is_ipv6() == ipv6) {
                return send(env);
            }

            // The round's socket has the wrong family, so the round has to start over.
            self.stop(env);
            self.due_at = None;
        }

        env.push(Output::OpenSurvey { ipv6 });
        send(env);
        env.push(Output::CloseSurvey);
    }

    fn stop(&mut self, env: &mut Env) {
        let Some(mut round) = self.round.take() else { return };
        for relay in round.dials.keys().copied().collect::<Vec<IpAddr>>() {
            round.hang_up(env, relay);
        }
        if !round.over_streams {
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
