//! Throughput, loss and fairness on simulated links.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_test_support::line::Line;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, ServerConfig, TransportConfig};

use super::PathController;
use super::simulation::Simulation;
use crate::key::NodeKey;
use crate::quic::{PathProfile, PostQuantum, QuicLimits, StreamLimits, raw_key, transport_config};

const DURATION: Duration = Duration::from_secs(15);
const DSL: Line = Line::clean(20, 40);
const LOSSY: Line = Line { lost_permille: 10, ..DSL };
/// The most that a download may lose by sending too fast.
const MAX_OVERFLOW_PERCENT: f64 = 3.0;

fn meetpoint() -> TransportConfig {
    let mut config = transport_config(
        Duration::from_secs(60),
        StreamLimits::new(QuicLimits::default(), PathProfile::default()),
        PathProfile::default(),
    );
    // The task that grows the window does not run in the simulation.
    config.receive_window((64_u32 << 20).into()).initial_rtt(Duration::from_millis(100));
    config
}

/// Returns quinn's own CUBIC, with packets as large as those of TCP.
fn cubic() -> TransportConfig {
    let mut config = TransportConfig::default();
    config.initial_mtu(1_452).mtu_discovery_config(None).stream_receive_window((8_u32 << 20).into());
    config
}

fn start_download(simulation: &mut Simulation, transport: TransportConfig) {
    let key = NodeKey::from_secret(&[1; 32]);
    let identity = raw_key::certified_key(&key).unwrap();

    let client = QuicClientConfig::try_from(
        raw_key::client_config(&identity, key.id(), PostQuantum::default()).unwrap(),
    )
    .unwrap();
    let server =
        QuicServerConfig::try_from(raw_key::server_config(&identity, PostQuantum::default()).unwrap())
            .unwrap();
    let mut client = ClientConfig::new(Arc::new(client));
    let mut server = ServerConfig::with_crypto(Arc::new(server));
    let transport = Arc::new(transport);
    client.transport_config(Arc::clone(&transport));
    server.transport_config(transport);

    simulation.start_download(client, server);
}

fn download(line: Line, seed: usize) -> Simulation {
    let mut simulation = Simulation::new(line, seed);
    start_download(&mut simulation, meetpoint());
    simulation
}

fn check_throughput(line: Line, min_mbit_per_s: f64) {
    let mut simulation = download(line, 1);

    let rate = simulation.run(DURATION)[0];

    assert!(rate >= min_mbit_per_s, "{rate} Mbit/s on {line:?}");
    let overflow = simulation.link.overflow_percent();
    assert!(overflow <= MAX_OVERFLOW_PERCENT, "{overflow}% lost on {line:?}");
}

#[test]
fn random_loss_does_not_slow_a_download() {
    check_throughput(LOSSY, 13.0);
}

#[test]
fn heavy_random_loss_is_recognized_after_a_few_reductions() {
    for lost_permille in [20, 30, 50] {
        check_throughput(Line { lost_permille, ..DSL }, 12.0);
    }
    check_throughput(Line { lost_permille: 30, is_policed: true, ..DSL }, 11.0);
}

#[test]
fn a_random_loss_does_not_end_slow_start_for_good() {
    for seed in 1..=16 {
        let mut simulation = download(Line { lost_permille: 50, ..Line::clean(10, 40) }, seed);

        let rate = simulation.run(Duration::from_secs(8))[0];

        assert!(rate >= 5.0, "{rate} Mbit/s with seed {seed}");
    }
}

#[test]
fn random_loss_is_recognized_despite_jitter_and_reordering() {
    check_throughput(Line { jitter: Duration::from_millis(10), ..LOSSY }, 12.0);
    check_throughput(Line { late_permille: 10, ..LOSSY }, 13.0);
}

#[test]
fn a_policer_is_respected() {
    check_throughput(Line { is_policed: true, ..DSL }, 16.0);
    check_throughput(Line { is_policed: true, ..LOSSY }, 11.5);
}

#[test]
fn a_long_lossy_link_is_filled() {
    check_throughput(Line { lost_permille: 1, ..Line::clean(100, 200) }, 55.0);
}

#[test]
fn a_competing_cubic_flow_keeps_its_share() {
    for buffer_ms in [5, 40, 1_000] {
        let mut simulation = download(Line { buffer: Duration::from_millis(buffer_ms), ..DSL }, 1);
        start_download(&mut simulation, cubic());

        let rates = simulation.run(DURATION);

        assert!(rates[1] >= f64::from(DSL.mbit_per_s) * 0.3, "{rates:?} with a buffer of {buffer_ms} ms");
    }
}

#[test]
fn a_large_buffer_is_not_filled() {
    let mut simulation = download(Line { buffer: Duration::from_secs(1), ..Line::clean(10, 40) }, 1);

    simulation.run(DURATION);

    simulation.delays.sort();
    let median = simulation.delays[simulation.delays.len() / 2];
    assert!(median < Duration::from_millis(180), "{median:?}");
}

#[test]
fn a_buffer_that_never_overflows_does_not_keep_filling() {
    let bottomless = |mbit_per_s| Line { buffer: Duration::from_secs(600), ..Line::clean(mbit_per_s, 10) };

    // A loss ends slow start, and a link that slows down is left with a window that is too large.
    for first in [bottomless(1), Line { lost_permille: 100, ..bottomless(1) }, bottomless(40)] {
        let mut simulation = download(first, 1);
        simulation.run(Duration::from_secs(3));
        simulation.move_to(bottomless(1));
        simulation.run(Duration::from_secs(30));

        simulation.delays.clear();
        let rate = simulation.run(Duration::from_secs(90))[0];

        let longest = simulation.delays.iter().max().unwrap();
        assert!(*longest < Duration::from_secs(10), "{longest:?} after {first:?}");
        assert!(rate > 0.85, "{rate} Mbit/s after {first:?}");
    }
}

#[test]
fn the_window_of_a_fast_path_is_not_used_on_a_slow_one() {
    let mut simulation = download(Line::clean(200, 20), 1);
    simulation.run(Duration::from_secs(1));
    assert!(simulation.sender().congestion_state().window() > 400_000);

    simulation.move_to(Line { buffer: Duration::from_secs(2), ..Line::clean(2, 40) });
    let controller = simulation.sender().congestion_state().clone_box().into_any();
    let signals = controller.downcast::<PathController>().unwrap().signals;
    signals.reset_for_new_path();
    signals.reopen();
    let rate = simulation.run(Duration::from_secs(5))[0];

    let longest = simulation.delays.iter().max().unwrap();
    assert!(*longest < Duration::from_millis(600), "{longest:?}");
    assert!(rate > 1.0, "{rate} Mbit/s");
}

#[test]
fn all_uploads_make_progress_on_a_saturated_link() {
    let mut simulation =
        Simulation::new(Line { buffer: Duration::from_millis(300), ..Line::clean(1, 10) }, 1);
    for _ in 0..30 {
        start_download(&mut simulation, meetpoint());
        simulation.reverse();
        simulation.run(Duration::from_millis(300));
    }

    let rates = simulation.run(Duration::from_secs(40));

    let overflow = simulation.link.overflow_percent();
    assert!(overflow < 33.0, "{overflow}% lost");
    assert!(rates.iter().all(|rate| *rate > 0.0), "{rates:?}");
}
