//! Measures how many connections of a hub survive a long interruption, and how soon they resume.

use std::thread;
use std::time::{Duration, Instant};

use meetpoint_test_support::hub_load::broadcast;
use meetpoint_test_support::lab::{cut_line, restore_lines};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::HubArgs;
use super::rig::Rig;
use super::scenarios::{STARTUP_TIME, grow};
use crate::HarnessError;
use crate::workload::figure;

#[derive(Debug, Clone, Copy)]
pub(super) enum Outage {
    FrozenServer,
    FrozenHub,
    BrokenLink,
}

/// Starts an outage, during which each peer sends a request and waits for the response.
pub(super) fn measure(rig: &mut Rig, outage: Outage, args: &HubArgs) -> Result<(), HarnessError> {
    let mut connected = 0;
    grow(rig, &mut connected, args.outage_peers);
    thread::sleep(STARTUP_TIME);

    let mut sites = std::mem::take(&mut rig.sites);
    set_outage(rig, outage, true)?;
    let (ended, pings) = thread::scope(|scope| {
        let pings = scope.spawn(|| broadcast(&mut sites, "ping"));
        thread::sleep(Duration::from_secs(args.outage));

        let ended = set_outage(rig, outage, false).map(|()| Instant::now());
        (ended, pings.join().expect("no panic"))
    });
    let ended = ended?;
    rig.note(format_args!("requests during the outage: {pings}"));

    // A connection could also be lost later, while the nodes are still catching up.
    thread::sleep(Duration::from_secs(args.settle));
    let later = broadcast(&mut sites, "ping");
    rig.note(format_args!("later requests: {later}"));

    let seconds_until = |count: usize| {
        let time = pings.responses.get(count.saturating_sub(1));
        time.map_or(f64::INFINITY, |time| time.duration_since(ended).as_secs_f64())
    };
    let figures = vec![
        figure("connected", connected as f64, 0),
        figure("responded", pings.responses.len() as f64, 0),
        figure("half back, s", seconds_until(connected / 2), 1),
        figure("all back, s", seconds_until(connected), 1),
        figure("still responding", later.responses.len() as f64, 0),
    ];
    rig.record(args.outage_peers, figures);
    Ok(())
}

fn set_outage(rig: &Rig, outage: Outage, is_active: bool) -> Result<(), HarnessError> {
    match outage {
        Outage::FrozenServer => set_frozen(rig.server.id(), is_active)?,
        Outage::FrozenHub => set_frozen(rig.hub.id(), is_active)?,
        Outage::BrokenLink if is_active => cut_line(&rig.lab, &rig.hub_router),
        Outage::BrokenLink => restore_lines(&rig.lab),
    }
    Ok(())
}

fn set_frozen(pid: u32, is_frozen: bool) -> Result<(), HarnessError> {
    let signal = if is_frozen { Signal::SIGSTOP } else { Signal::SIGCONT };
    kill(Pid::from_raw(pid.cast_signed()), signal)
        .map_err(|error| HarnessError::Unexpected(format!("failed to send {signal} to {pid}: {error}")))
}
