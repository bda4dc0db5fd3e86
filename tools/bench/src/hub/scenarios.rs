//! The measurements of the hub benchmark.

use std::time::{Duration, Instant};
use std::{fs, thread};

use meetpoint_test_support::harness::meter::Meter;
use meetpoint_test_support::hub_load::{Worker, broadcast, distribute};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::HubArgs;
use super::rig::{Rig, start_hub};
use crate::HarnessError;
use crate::workload::figure;

/// The thread that delays packets polls every site, so more sites would make it the bottleneck.
pub(super) const UPLOAD_SITES: u8 = 10;
pub(super) const UPLOAD_ROUND_TRIP: Duration = Duration::from_millis(50);

const CROWD_UPLOAD_BYTES: usize = 2_000_000;
const WARM_UP_BYTES: usize = 5_000_000;
const TIMED_UPLOAD_BYTES: usize = 30_000_000;
const TIMED_UPLOADS: usize = 3;

/// The time for new nodes to complete NAT discovery and hole punching.
pub(super) const STARTUP_TIME: Duration = Duration::from_secs(5);

/// The number of peers that join between two progress messages.
const JOIN_BATCH: usize = 500;

/// No more peers are started if the machine has less memory available than this.
const MIN_AVAILABLE_KIB: u64 = 3 << 20;

/// The server freezes this long after the last batch of peers has started to join.
const STALL_DELAY: Duration = Duration::from_secs(2);
const STALL_TIME: Duration = Duration::from_millis(2_500);

const CHURN_SAMPLES: usize = 10;

/// Grows the hub to each size in turn, and measures it while all peers are idle.
pub(super) fn idle(rig: &mut Rig, sizes: &[usize], args: &HubArgs) -> Result<(), HarnessError> {
    let hub = Meter::new(rig.hub.id())?;
    let server = Meter::new(rig.server.id())?;
    thread::sleep(STARTUP_TIME);
    let empty_bytes = hub.anonymous_bytes()?;

    let mut connected = 0;
    let mut first_load = None;
    for &size in sizes {
        let can_grow = grow(rig, &mut connected, size);
        rig.note(format_args!("staying idle for {} + {} s", args.settle, args.hold));
        thread::sleep(Duration::from_secs(args.settle));

        let [hub_load, server_load, peers_load] = cpu_loads(rig, Duration::from_secs(args.hold))?;
        let load_per_peer = hub_load / connected as f64;
        let bytes_per_peer = hub.anonymous_bytes()?.saturating_sub(empty_bytes) as f64 / connected as f64;

        let pings = broadcast(&mut rig.sites, "ping");
        rig.note(format_args!("requests after the idle time: {pings}"));

        let figures = vec![
            figure("connected", connected as f64, 0),
            figure("still responding", pings.responses.len() as f64, 0),
            figure("direct", pings.direct as f64, 0),
            figure("kB per peer", bytes_per_peer / 1e3, 1),
            figure("CPU us/s per peer", 1e6 * load_per_peer, 1),
            figure("ratio to first size", load_per_peer / *first_load.get_or_insert(load_per_peer), 2),
            figure("hub CPU %", 100.0 * hub_load, 1),
            figure("server CPU %", 100.0 * server_load, 1),
            figure("peers CPU %", 100.0 * peers_load, 1),
            figure("server MB", megabytes(&server)?, 1),
        ];
        rig.record(size, figures);

        if !can_grow {
            break;
        }
    }
    Ok(())
}

/// Freezes the server while a batch of peers joins, and then tests every connection.
pub(super) fn stall(rig: &mut Rig, args: &HubArgs) -> Result<(), HarnessError> {
    let server = Pid::from_raw(rig.server.id().cast_signed());
    let mut connected = 0;
    grow(rig, &mut connected, args.stall_peers);

    let size = connected + JOIN_BATCH;
    let started = Instant::now();
    let freezer = thread::spawn(move || {
        thread::sleep(STALL_DELAY);
        kill(server, Signal::SIGSTOP)?;
        thread::sleep(STALL_TIME);
        kill(server, Signal::SIGCONT)
    });
    grow(rig, &mut connected, size);
    let join_time = started.elapsed();

    let frozen = freezer.join().expect("no panic");
    frozen.map_err(|error| HarnessError::Unexpected(format!("failed to freeze the server: {error}")))?;

    thread::sleep(Duration::from_secs(args.settle));
    let pings = broadcast(&mut rig.sites, "ping");
    rig.note(format_args!("requests after the stall: {pings}"));

    let figures = vec![
        figure("connected", connected as f64, 0),
        figure("still responding", pings.responses.len() as f64, 0),
        figure("last batch, s", join_time.as_secs_f64(), 0),
    ];
    rig.record(size, figures);
    Ok(())
}

/// Compares the first client's upload speed with that of a client that follows many idle ones.
pub(super) fn upload(rig: &mut Rig, peers: usize) -> Result<(), HarnessError> {
    let mut first_client = rig.sites.remove(0);
    let mut last_client = rig.sites.remove(0);
    let first = upload_speed(rig, &mut first_client);

    grow(rig, &mut 0, peers);
    let uploads = broadcast(&mut rig.sites, &format!("upload {CROWD_UPLOAD_BYTES}"));
    rig.note(format_args!("uploads: {uploads}"));

    let last = upload_speed(rig, &mut last_client);
    let figures = vec![
        figure("uploaded", uploads.responses.len() as f64, 0),
        figure("first Mbit/s", first, 1),
        figure("last Mbit/s", last, 1),
        figure("ratio", last / first, 2),
        figure("hub MB", megabytes(&Meter::new(rig.hub.id())?)?, 1),
    ];
    rig.record(peers, figures);
    Ok(())
}

/// Kills the hub, restarts it immediately, and measures when each peer gets its next response.
pub(super) fn restart(rig: &mut Rig, peers: usize) -> Result<(), HarnessError> {
    let mut connected = 0;
    grow(rig, &mut connected, peers);
    thread::sleep(STARTUP_TIME);

    rig.note("restarting the hub");
    let killed = Instant::now();
    rig.hub.kill();
    let (hub, downtime, reconnects) = thread::scope(|scope| {
        let reconnects = scope.spawn(|| broadcast(&mut rig.sites, "reconnect"));
        let hub = start_hub(&mut rig.hub_command);
        (hub, killed.elapsed(), reconnects.join().expect("no panic"))
    });
    rig.hub = hub?;
    rig.note(format_args!("reconnects: {reconnects}"));

    let seconds_until = |count: usize| {
        let time = reconnects.responses.get(count.saturating_sub(1));
        time.map_or(f64::INFINITY, |time| time.duration_since(killed).as_secs_f64())
    };
    let figures = vec![
        figure("connected", connected as f64, 0),
        figure("reconnected", reconnects.responses.len() as f64, 0),
        figure("hub online, s", downtime.as_secs_f64(), 1),
        figure("first back, s", seconds_until(1), 1),
        figure("half back, s", seconds_until(connected / 2), 1),
        figure("all back, s", seconds_until(connected), 1),
    ];
    rig.record(peers, figures);
    Ok(())
}

/// Samples the memory of the server and the hub while nodes join, send one request and leave.
pub(super) fn churn(rig: &mut Rig, peers: usize) -> Result<(), HarnessError> {
    let hub = Meter::new(rig.hub.id())?;
    let server = Meter::new(rig.server.id())?;
    let started = Instant::now();

    let mut requested = 0;
    let mut succeeded = 0;
    for sample in 0..=CHURN_SAMPLES {
        let batch = peers * sample / CHURN_SAMPLES - requested;
        let visits = distribute(&mut rig.sites, "visit", batch);
        requested += batch;
        succeeded += visits.responses.len();
        rig.note(format_args!("visits: {visits}"));

        let figures = vec![
            figure("succeeded", succeeded as f64, 0),
            figure("elapsed s", started.elapsed().as_secs_f64(), 0),
            figure("server MB", megabytes(&server)?, 1),
            figure("hub MB", megabytes(&hub)?, 1),
        ];
        rig.record(requested, figures);
    }
    Ok(())
}

/// Starts the peers that are missing to reach `size`. Returns `false` if it had to stop early.
pub(super) fn grow(rig: &mut Rig, connected: &mut usize, size: usize) -> bool {
    for requested in (*connected..size).step_by(JOIN_BATCH) {
        if available_kib().is_some_and(|kib| kib < MIN_AVAILABLE_KIB) {
            rig.note("not starting more peers, because this machine is low on memory");
            return false;
        }

        let batch = JOIN_BATCH.min(size - requested);
        let joins = distribute(&mut rig.sites, "join", batch);
        *connected += joins.responses.len();
        rig.note(format_args!("{connected} of {size} peers connected. Last {batch}: {joins}"));

        if joins.responses.len() * 2 < batch {
            rig.note("not starting more peers, because most of them fail");
            return false;
        }
    }
    true
}

/// Connects one client, and returns its median speed in Mbit/s. A failed upload counts as zero.
fn upload_speed(rig: &Rig, client: &mut Worker) -> f64 {
    rig.note(format_args!("new client: {}", client.run("join 1")));
    thread::sleep(STARTUP_TIME);
    rig.note(format_args!("warm-up: {}", client.run(&format!("upload {WARM_UP_BYTES}"))));

    let mut speeds = Vec::new();
    for _ in 0..TIMED_UPLOADS {
        let started = Instant::now();
        let tally = client.run(&format!("upload {TIMED_UPLOAD_BYTES}"));
        let bytes = tally.responses.len() * TIMED_UPLOAD_BYTES;
        let speed = 8e-6 * bytes as f64 / started.elapsed().as_secs_f64();

        rig.note(format_args!("upload at {speed:.1} Mbit/s: {tally}"));
        speeds.push(speed);
    }

    speeds.sort_by(f64::total_cmp);
    speeds[TIMED_UPLOADS / 2]
}

/// Waits for `duration`, and returns how many cores the hub, the server and the peers have used.
fn cpu_loads(rig: &Rig, duration: Duration) -> Result<[f64; 3], HarnessError> {
    let cpu = |pid: u32| Meter::new(pid).and_then(|meter| meter.cpu());
    let sample = || -> Result<[Duration; 3], HarnessError> {
        let peers = rig.sites.iter().map(|site| cpu(site.id())).sum::<Result<Duration, HarnessError>>()?;
        Ok([cpu(rig.hub.id())?, cpu(rig.server.id())?, peers])
    };

    let before = sample()?;
    let started = Instant::now();
    thread::sleep(duration);
    let after = sample()?;
    let elapsed = started.elapsed();

    Ok(std::array::from_fn(|index| after[index].saturating_sub(before[index]).div_duration_f64(elapsed)))
}

fn megabytes(process: &Meter) -> Result<f64, HarnessError> {
    Ok(process.anonymous_bytes()? as f64 / 1e6)
}

fn available_kib() -> Option<u64> {
    let info = fs::read_to_string("/proc/meminfo").ok()?;
    let value = info.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    value.split_whitespace().next()?.parse().ok()
}
