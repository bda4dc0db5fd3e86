//! Implements `meetpoint demo`, a walkthrough that runs on a single machine.
//!
//! The demo starts with a private cluster, then makes it public by registering a public seed (an
//! internet-facing address for the server).
//!
//! On Linux, the demo uses network namespaces to simulate the internet, with an office network and
//! a home network behind port-restricted NATs. Unless the user is root, it first restarts itself in
//! a user namespace. If it cannot create the networks, it explains why and runs on loopback. The
//! server and nodes are child processes launched from the same binary.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meetpoint_lab::{Lab, LabError};

use crate::args::DemoArgs;
use crate::exit::Failure;
use crate::os::scratch::Scratch;
use crate::os::signals::Stop;
use crate::output;

mod advice;
mod forward;
mod node;
mod server;
mod story;
mod timeline;

use story::{Hosts, Processes};
use timeline::Timeline;

/// Runs the demo until Ctrl-C (or, with `--once`, until its last step).
pub(crate) async fn run(args: &DemoArgs) -> Result<(), Failure> {
    // This may restart the program, so it comes first.
    let loopback = args.loopback || or_explain(meetpoint_lab::acquire_privileges())?.is_none();

    let mut stop = Stop::with_terminal()?;
    let stopping = Arc::new(AtomicBool::new(false));
    let timeline = Timeline::new(Arc::clone(&stopping));
    // The lab and the child processes are created, watched and removed by blocking code.
    let mut running = tokio::task::spawn_blocking(move || start(&timeline, loopback));
    let running = tokio::select! {
        running = &mut running => running,
        _ = stop.wait() => {
            stopping.store(true, Ordering::Relaxed);
            running.await
        }
    };
    let running = running.map_err(|error| Failure::failed(format!("demo failed: {error}")))??;
    if !args.once && !stopping.load(Ordering::Relaxed) {
        let server = &running.processes.server;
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
    processes: Processes,
    _lab: Option<Lab>,
    _scratch: Scratch,
}

fn start(timeline: &Timeline, loopback: bool) -> Result<Running, Failure> {
    let scratch = Scratch::new("demo")?;
    let data = scratch.path().join("data");
    let network = if loopback { None } else { build_network(timeline)? };

    let processes = match &network {
        Some((lab, hosts)) => story::behind_nats(timeline, lab, hosts, data)?,
        None => story::on_loopback(timeline, data)?,
    };
    Ok(Running { processes, _lab: network.map(|(lab, _)| lab), _scratch: scratch })
}

/// Creates the NATs and their hosts. Returns `None` if this machine does not support them.
fn build_network(timeline: &Timeline) -> Result<Option<(Lab, Hosts)>, Failure> {
    let network = Lab::new().and_then(|mut lab| Hosts::build(&mut lab).map(|hosts| (lab, hosts)));

    // Ctrl-C also kills `ip` and `nft`, which must not be reported as a problem with the machine.
    if network.is_err() && timeline.is_stopping() {
        return Err(Failure::failed("interrupted"));
    }
    or_explain(network)
}

/// Returns the value, or prints why the demo has to run without NATs.
fn or_explain<T>(outcome: Result<T, LabError>) -> Result<Option<T>, Failure> {
    if let Err(error) = &outcome {
        output::print(format!("Running the demo without NATs: {}\n", advice::explain(error)))?;
    }
    Ok(outcome.ok())
}
