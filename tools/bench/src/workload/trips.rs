//! Round trips: Binding, and the two ways to a peer and back.

use std::net::SocketAddrV4;
use std::time::Duration;

use super::{Figure, Settings, Target, figure};
use crate::HarnessError;
use crate::engine::{Change, Engine, LoadModel, Span, Tally};
use crate::exchange::{Binding, Channel, Exchange, Indication, MIN_PAYLOAD_LEN, Plain};
use crate::socket::{BatchSocket, local_addr, open};
use crate::turn::Client;
use meetpoint_test_support::harness::meter::Meter;

pub(super) const CPU: &str = "server CPU us each";
pub(super) const WRONG: &str = "wrong";
pub(super) const P99: &str = "p99 us";

const BINDING_SOCKETS: usize = 4;
const BINDING_WINDOW: u16 = 32;
/// A Binding request without attributes.
const BINDING_LEN: usize = 20;
const RELAY_CLIENTS: usize = 8;
const RELAY_WINDOW: u16 = 16;
/// About what an audio packet has.
pub(crate) const AUDIO_LEN: usize = 120;

pub(super) const LARGE: ChannelLoad =
    ChannelLoad { clients: RELAY_CLIENTS, len: 1200, model: LoadModel::Closed { window: RELAY_WINDOW } };
pub(super) const CROWD: ChannelLoad =
    ChannelLoad { clients: 200, len: AUDIO_LEN, model: LoadModel::Closed { window: 1 } };
pub(super) const PACED: ChannelLoad =
    ChannelLoad { model: LoadModel::Open { per_s: 50.0 * CROWD.clients as f64 }, ..CROWD };

/// A load of ChannelData.
pub(super) struct ChannelLoad {
    clients: usize,
    len: usize,
    model: LoadModel,
}

impl ChannelLoad {
    pub(super) fn measure(&self, target: &Target, settings: &Settings) -> Result<Vec<Figure>, HarnessError> {
        report(&self.run(target, settings, settings.span)?, target)
    }

    fn run(&self, target: &Target, settings: &Settings, span: Span) -> Result<Tally, HarnessError> {
        let relayed = Relayed::new(target, self.clients, true)?;
        relayed.run(Channel { len: self.len }, self.model, span, settings.tamper, target.meter.as_ref())
    }
}

pub(super) fn binding(target: &Target, settings: &Settings) -> Result<Vec<Figure>, HarnessError> {
    let load_model = LoadModel::Closed { window: BINDING_WINDOW };
    if target.credentials.is_none() {
        let engine = Engine::new(Plain { len: BINDING_LEN }, target.wires(BINDING_SOCKETS)?);
        return report(&engine.run(load_model, settings.span, target.meter.as_ref())?, target);
    }
    let sockets: Vec<_> =
        (0..BINDING_SOCKETS).map(|_| target.socket(target.local)).collect::<Result<_, _>>()?;
    let own = sockets.iter().map(local_addr).collect::<Result<_, _>>()?;
    let engine = Engine::new(Binding { own }, sockets.into_iter().map(BatchSocket::new).collect());
    report(&engine.run(load_model, settings.span, target.meter.as_ref())?, target)
}

pub(super) fn channel(target: &Target, settings: &Settings) -> Result<Vec<Figure>, HarnessError> {
    report(&closed_channel(target, settings)?, target)
}

fn closed_channel(target: &Target, settings: &Settings) -> Result<Tally, HarnessError> {
    let load_model = LoadModel::Closed { window: RELAY_WINDOW };
    if target.credentials.is_none() {
        let engine = Engine::new(Plain { len: AUDIO_LEN }, target.wires(RELAY_CLIENTS)?);
        return engine.run(load_model, settings.span, target.meter.as_ref());
    }
    through_channels(target, settings, load_model, settings.span)
}

/// Measures round trips through a channel, under any load model.
pub(super) fn through_channels(
    target: &Target,
    settings: &Settings,
    load_model: LoadModel,
    span: Span,
) -> Result<Tally, HarnessError> {
    ChannelLoad { clients: RELAY_CLIENTS, len: AUDIO_LEN, model: load_model }.run(target, settings, span)
}

pub(super) fn indication(target: &Target, settings: &Settings) -> Result<Vec<Figure>, HarnessError> {
    let relayed = Relayed::new(target, RELAY_CLIENTS, false)?;
    let exchange = Indication { len: AUDIO_LEN, peers: relayed.peer_addrs.clone() };
    let load_model = LoadModel::Closed { window: RELAY_WINDOW };
    let tally = relayed.run(exchange, load_model, settings.span, settings.tamper, target.meter.as_ref())?;
    report(&tally, target)
}

pub(super) fn latency(target: &Target, settings: &Settings) -> Result<Vec<Figure>, HarnessError> {
    let per_s = match settings.per_s {
        Some(per_s) => per_s,
        None => closed_channel(target, settings)?.per_s() / 2.0,
    };
    let tally = through_channels(target, settings, LoadModel::Open { per_s }, settings.span)?;
    report(&tally, target)
}

/// Clients with an allocation each, and a peer each that the server lets through.
struct Relayed {
    clients: Vec<Client>,
    peers: Vec<BatchSocket>,
    peer_addrs: Vec<SocketAddrV4>,
}

impl Relayed {
    fn new(target: &Target, clients: usize, by_channel: bool) -> Result<Self, HarnessError> {
        let credentials = target.credentials()?;
        let mut relayed = Self { clients: vec![], peers: vec![], peer_addrs: vec![] };
        // A crowd at one address would exceed a server's limits for one source.
        let sources = target.sources.filter(|_| clients > RELAY_CLIENTS);
        for number in 0..clients {
            let local = sources.map_or(target.local, |sources| sources.nth(number as u32));
            let mut client = Client::allocate(target.socket(local)?, credentials.of(number))?;
            let peer = open(SocketAddrV4::new(target.peer, 0))?;
            let peer_addr = local_addr(&peer)?;
            peer.connect(client.relayed).map_err(HarnessError::io("connecting to a relayed address"))?;
            if by_channel {
                client.bind_channel(peer_addr)?;
            } else {
                client.permit(peer_addr)?;
            }
            relayed.clients.push(client);
            relayed.peers.push(BatchSocket::new(peer));
            relayed.peer_addrs.push(peer_addr);
        }
        Ok(relayed)
    }

    fn run<E: Exchange>(
        self,
        exchange: E,
        load_model: LoadModel,
        span: Span,
        tamper: bool,
        meter: Option<&Meter>,
    ) -> Result<Tally, HarnessError> {
        let change: Change = if tamper { flip_a_bit } else { |_| {} };
        let wires = self.clients.iter().map(|client| client.socket().map(BatchSocket::new));
        let engine = Engine::new(exchange, wires.collect::<Result<_, _>>()?);
        let tally = engine.with_peers(self.peers, change).run(load_model, span, meter)?;
        self.clients.into_iter().try_for_each(Client::release)?;
        Ok(tally)
    }
}

/// Behind the number: the request can still be told, and only the verification sees it.
fn flip_a_bit(datagram: &mut [u8]) {
    if let Some(byte) = datagram.get_mut(MIN_PAYLOAD_LEN) {
        *byte ^= 1;
    }
}

pub(super) fn report(tally: &Tally, target: &Target) -> Result<Vec<Figure>, HarnessError> {
    figures_of(tally, target.meter.as_ref())
}

/// The figures of a tally. Lost and wrong answers are listed even if there are none, because the other figures depend on that.
pub(crate) fn figures_of(tally: &Tally, meter: Option<&Meter>) -> Result<Vec<Figure>, HarnessError> {
    // At least one, to avoid a division by zero.
    let trips = tally.latency.total().max(1) as f64;
    let micros = |time: Duration| time.as_secs_f64() * 1e6;
    let mut figures = vec![figure("round trips/s", tally.per_s(), 0)];
    if let Some(cpu) = tally.lap.server_cpu {
        figures.push(figure(CPU, micros(cpu) / trips, 2));
        figures.push(figure("server busy cores", cpu.as_secs_f64() / tally.lap.elapsed.as_secs_f64(), 2));
    }
    for (name, share) in [("p50 us", 0.5), (P99, 0.99), ("p99.9 us", 0.999)] {
        figures.push(figure(name, micros(tally.quantile(share)), 0));
    }
    if let Some(meter) = meter {
        figures.push(figure("resident MiB", meter.resident_bytes()? as f64 / f64::from(1 << 20), 1));
    }
    figures.push(figure("client CPU us each", micros(tally.lap.own_cpu) / trips, 2));
    figures.push(figure("lost", (tally.lost + tally.unasked) as f64, 0));
    figures.push(figure("late", tally.stray as f64, 0));
    figures.push(figure(WRONG, tally.wrong as f64, 0));
    Ok(figures)
}
