//! `meetpoint demo`: a server, two nodes and a direct path, on this one machine.
//!
//! As root on Linux, it creates a small internet of network namespaces, with each node behind a port-restricted NAT.
//! Elsewhere everything runs on loopback, and the demo says what that does not show. Server and nodes are separate
//! processes of this binary.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meetpoint_lab::{Host, Lab, NatKind, probe};

use crate::args::DemoArgs;
use crate::exit::Failure;
use crate::output;
use crate::signals::Stop;

mod forward;
mod timeline;

use timeline::{Processes, Timeline};

/// The server's HTTP port inside its own namespace.
const HTTP_PORT: u16 = 8080;

/// Runs the demo until Ctrl-C (or, with `--once`, until the direct path works).
pub(crate) async fn run(args: &DemoArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let stopping = Arc::new(AtomicBool::new(false));
    let timeline = Timeline::new(Arc::clone(&stopping));
    let (loopback, once) = (args.loopback, args.once);
    // The lab and the child processes are created, watched and removed by blocking code.
    let mut running = tokio::task::spawn_blocking(move || start(timeline, loopback));
    let running = tokio::select! {
        running = &mut running => running,
        _ = stop.wait() => {
            stopping.store(true, Ordering::Relaxed);
            running.await
        }
    };
    let running = running.map_err(|error| Failure::failed(format!("the demo failed: {error}")))??;
    if !once && !stopping.load(Ordering::Relaxed) {
        let (ui, forwarding) = forward::open(running.server_host.clone(), running.http).await?;
        let token = running.scratch.path().join("data/admin-token");
        output::print(format!(
            "\nThe server's API is at http://{ui}/docs (Ctrl-C ends the demo).\nIts admin token is in {}",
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
    _processes: Processes,
    server_host: Option<Host>,
    http: SocketAddr,
    _lab: Option<Lab>,
    scratch: Scratch,
}

fn start(timeline: Timeline, loopback: bool) -> Result<Running, Failure> {
    let scratch = Scratch::new()?;
    let lab = if loopback { None } else { build_lab()? };
    match lab {
        Some(world) => behind_nats(timeline, world, scratch),
        None => on_loopback(timeline, scratch),
    }
}

/// Creates the lab. `None` if this machine does not support network namespaces.
fn build_lab() -> Result<Option<Lab>, Failure> {
    match Lab::new() {
        Ok(lab) => Ok(Some(lab)),
        Err(reason) if reason.is_unavailable() => {
            output::print(format!("No NATs in this demo: {reason}"))?;
            Ok(None)
        }
        Err(error) => Err(Failure::failed(error)),
    }
}

fn behind_nats(mut timeline: Timeline, mut lab: Lab, scratch: Scratch) -> Result<Running, Failure> {
    output::print(
        "A public network with a server, and two homes behind NAT routers, in network namespaces.",
    )?;
    let mut home = |name| lab.node(NatKind::PortRestricted).map(|host| (name, host)).map_err(Failure::failed);
    let hosts = [home("alice")?, home("bob")?];
    for (name, host) in &hosts {
        let found = probe::measure(lab.server(), host).map_err(Failure::failed)?;
        if found != NatKind::PortRestricted.promise() {
            return Err(Failure::failed(format!(
                "the NAT in front of {name} is not port-restricted: {found:?}"
            )));
        }
        timeline.print(
            name,
            &format!("{} behind {}: port-restricted NAT, measured", host.addr(), host.public_addr()),
        )?;
    }
    let server = lab.server().clone();
    let [first, second] = meetpoint_lab::SERVER_ADDRS;
    let http = SocketAddr::from((first, HTTP_PORT));
    let mut serve = server.command(this_binary()?);
    serve.args(["serve", "--http", &http.to_string()]);
    serve.args(["--stun", &format!("{first}:3478"), "--stun", &format!("{second}:3478")]);
    serve.args(["--seed", &format!("demo@{http}")]);
    let binary = this_binary()?;
    let commands = hosts.map(|(name, host)| (name, host.command(&binary)));
    let (processes, http) = timeline.run(serve, commands, &scratch)?;
    Ok(Running { _processes: processes, server_host: Some(server), http, _lab: Some(lab), scratch })
}

fn on_loopback(mut timeline: Timeline, scratch: Scratch) -> Result<Running, Failure> {
    let binary = this_binary()?;
    output::print(
        "Server and nodes on loopback, in an effectively PRIVATE cluster. This shows joining, introduction, keyed\n\
         checks, and QUIC over the path that they verify. It does not show STUN, classification or hole punching\n\
         through a NAT: for that, run `meetpoint demo` as root on Linux with iproute2 and nftables.",
    )?;
    let mut serve = Command::new(&binary);
    serve.args(["serve", "--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0"]);
    let commands = ["alice", "bob"].map(|name| (name, Command::new(&binary)));
    let (processes, http) = timeline.run(serve, commands, &scratch)?;
    Ok(Running { _processes: processes, server_host: None, http, _lab: None, scratch })
}

fn this_binary() -> Result<PathBuf, Failure> {
    std::env::current_exe().map_err(|error| Failure::failed(format!("where is this binary? {error}")))
}

/// A directory for the demo's data, removed at the end.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Result<Self, Failure> {
        // A killed demo leaves its directory behind, and may have had the same process id.
        let mut attempt = 0;
        loop {
            let name = format!("meetpoint-demo-{}-{attempt}", std::process::id());
            let path = std::env::temp_dir().join(name);
            match std::fs::create_dir(&path) {
                Ok(()) => return Ok(Self(path)),
                Err(error) if error.kind() == ErrorKind::AlreadyExists && attempt < 100 => attempt += 1,
                Err(error) => return Err(Failure::failed(format!("{}: {error}", path.display()))),
            }
        }
    }

    fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "could not remove the demo's data");
        }
    }
}
