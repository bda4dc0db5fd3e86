//! Implements `meetpoint demo`, a walkthrough that runs on a single machine.
//!
//! The demo starts with a private cluster, then makes it public by registering a public seed (an
//! internet-facing address for the server).
//!
//! On Linux, the demo uses network namespaces to simulate the internet, with an office network and
//! a home network behind port-restricted NATs. Unless the user is root, it first restarts itself in
//! a user namespace. The server and nodes are child processes launched from the same binary. If the
//! demo cannot create the networks, it runs the same steps inside the simulator.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meetpoint_lab::{Lab, LabError};

use crate::args::DemoArgs;
use crate::exit::Failure;
use crate::os::scratch::Scratch;
use crate::os::signals::Stop;
use crate::output;

mod forward;
mod node;
mod server;
mod simulated;
mod story;
mod timeline;

use story::{Hosts, Processes};
use timeline::Timeline;

/// Runs the demo until Ctrl-C (or, with `--once`, until its last step).
pub(crate) async fn run(args: &DemoArgs) -> Result<(), Failure> {
    // This may restart the program, so it comes first.
    let privileges = (!args.loopback).then(meetpoint_lab::acquire_privileges);
    let stays_open = !args.once;

    let mut stop = Stop::with_terminal()?;
    let stopping = Arc::new(AtomicBool::new(false));
    let timeline = Timeline::new(Arc::clone(&stopping));
    // The lab and the child processes are created, watched and removed by blocking code.
    let mut running = tokio::task::spawn_blocking(move || start(&timeline, privileges, stays_open));
    let running = tokio::select! {
        running = &mut running => running,
        _ = stop.wait() => {
            stopping.store(true, Ordering::Relaxed);
            running.await
        }
    };
    let running = running.map_err(|error| Failure::failed(format!("demo failed: {error}")))??;
    if let Some(Processes { server, .. }) = &running.processes
        && stays_open
        && !stopping.load(Ordering::Relaxed)
    {
        let (ui, forwarding) = forward::open(server.host.clone(), server.http).await?;
        let token = server.admin_token_file();
        output::print(format!(
            "\nDashboard:         http://{ui}/\n\
             API docs:          http://{ui}/docs\n\
             Admin token file:  {}\n\
             Press Ctrl-C to stop the demo.",
            token.display()
        ))?;
        tokio::select! {
            _ = stop.wait() => {}
            never = forwarding => match never {},
        }
    }
    tokio::task::spawn_blocking(move || drop(running)).await.map_err(Failure::failed)
}

/// Everything that must exist as long as the demo. Dropped in this order: the processes, the namespaces, the files.
struct Running {
    processes: Option<Processes>,
    _lab: Option<Lab>,
    _scratch: Scratch,
}

/// Runs the steps. `privileges` is `None` if the demo is to run on loopback.
fn start(
    timeline: &Timeline,
    privileges: Option<Result<(), LabError>>,
    stays_open: bool,
) -> Result<Running, Failure> {
    let scratch = Scratch::new("demo")?;
    let data = scratch.path().join("data");

    let (processes, lab) = match privileges.map(|acquired| acquired.and_then(|()| build_network())) {
        None => (Some(story::on_loopback(timeline, data)?), None),
        Some(Ok((lab, hosts))) => (Some(story::behind_nats(timeline, &lab, &hosts, data)?), Some(lab)),
        // Ctrl-C also kills `ip` and `nft`, which must not be reported as a problem with the machine.
        Some(Err(_)) if timeline.is_stopping() => return Err(Failure::failed("interrupted")),
        Some(Err(error)) => {
            simulated::run(timeline, &error)?;
            (stays_open.then(|| story::for_dashboard(timeline, data)).transpose()?, None)
        }
    };
    Ok(Running { processes, _lab: lab, _scratch: scratch })
}

/// Creates the NATs and their hosts.
fn build_network() -> Result<(Lab, Hosts), LabError> {
    let mut lab = Lab::new()?;
    let hosts = Hosts::build(&mut lab)?;
    Ok((lab, hosts))
}
