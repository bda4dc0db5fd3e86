//! The run loop and signal handling shared by standalone servers, replicated servers and seeds.
//!
//! SIGHUP reloads the configuration. The first SIGTERM starts a graceful drain. SIGINT or a second
//! SIGTERM skips the rest of the drain and starts the shutdown. Any further SIGINT or SIGTERM exits
//! the process immediately.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use meetpoint_server::{ConfigSource, Controls, Listening, RunError};
use tokio_util::sync::CancellationToken;

use crate::exit::{Failure, StopSignal};
use crate::os::limits::allow_many_connections;
use crate::os::signals::{Hangup, Hangups, Stop};
use crate::output;

type Run = dyn FnOnce(CancellationToken) -> LocalBoxFuture<'static, Result<(), RunError>>;

/// A server or seed that has bound its sockets, and does not serve yet.
pub(super) struct Started {
    pub(super) listening: Listening,
    /// The lines that are printed after the addresses.
    pub(super) notes: Vec<String>,
    pub(super) controls: Controls,
    /// Cancelled when an operator requests a restart through another server.
    pub(super) restart: CancellationToken,
    pub(super) run: Box<Run>,
}

impl Started {
    pub(super) fn new<F: Future<Output = Result<(), RunError>> + 'static>(
        listening: Listening,
        controls: Controls,
        run: impl FnOnce(CancellationToken) -> F + 'static,
    ) -> Self {
        Self {
            listening,
            notes: Vec::new(),
            controls,
            restart: CancellationToken::new(),
            run: Box::new(|shutdown| run(shutdown).boxed_local()),
        }
    }
}

/// Calls `start`, and serves until the process must exit. `source` provides the configuration for
/// reloads.
pub(super) async fn run(
    source: Option<ConfigSource>,
    mut start: impl AsyncFnMut() -> Result<Started, Failure>,
) -> Result<(), Failure> {
    let mut signals = Signals { stop: Stop::new()?, hangups: Hangups::new()? };
    let source = source.map(Arc::new);
    let mut was_reloaded = false;
    allow_many_connections();

    loop {
        let Started { listening, notes, controls, restart, run } = start().await?;
        if let Some(source) = &source {
            controls.set_source(Arc::clone(source));
        }
        if was_reloaded {
            controls.reload().request();
        }
        // The process continues if its output has no reader.
        let _ = output::print([address_lines(&listening), notes].concat().join("\n"));

        let shutdown = CancellationToken::new();
        let outcome = tokio::select! {
            outcome = run(shutdown.clone()) => outcome,
            () = signals.handle(&controls, &restart, &shutdown) => {
                return Err(Failure::failed("interrupted while shutting down"));
            }
        };

        let is_stopping = shutdown.is_cancelled() || controls.drain().is_on();
        match outcome {
            Ok(()) if restart.is_cancelled() => {
                return Err(Failure::restart("exiting because an operator requested a restart"));
            }
            Ok(()) => return Ok(()),
            // The server starts again in this process, from its initial configuration.
            Err(RunError::Diverged) if !is_stopping => was_reloaded |= controls.was_reloaded(),
            // A restart would not help, and exit code 2 tells the supervisor so.
            Err(error @ (RunError::Removed | RunError::SecondService)) => return Err(Failure::usage(error)),
            Err(error) => return Err(Failure::failed(error)),
        }
    }
}

struct Signals {
    stop: Stop,
    hangups: Hangups,
}

impl Signals {
    /// Acts on signals and on `restart`. Returns only if a signal interrupts the shutdown.
    async fn handle(
        &mut self,
        controls: &Controls,
        restart: &CancellationToken,
        shutdown: &CancellationToken,
    ) {
        let drain = controls.drain();
        let mut may_drain = drain.is_enabled();
        let mut is_restarting = false;
        loop {
            let signal = tokio::select! {
                signal = self.stop.wait() => signal,
                () = restart.cancelled(), if !is_restarting => {
                    is_restarting = true;
                    StopSignal::Terminate
                }
                hangup = self.hangups.next() => match hangup {
                    Hangup::Reload => {
                        controls.reload().request();
                        continue;
                    }
                    Hangup::TerminalClosed => break,
                },
            };
            if signal == StopSignal::Interrupt || !may_drain {
                break;
            }
            may_drain = false;
            drain.begin();
        }

        shutdown.cancel();
        self.stop.wait().await;
    }
}

/// The `listening` lines. Programs read them, so their format never changes.
fn address_lines(listening: &Listening) -> Vec<String> {
    let mut lines = vec![format!("listening http {}", listening.http)];
    lines.extend(listening.raft.iter().map(|addr| format!("listening raft {addr}")));

    for stun in &listening.stun {
        let ips = std::iter::once(stun.primary.ip()).chain(stun.alternate);
        let ips: Vec<String> = ips.map(|ip| ip.to_string()).collect();
        let ports = std::iter::once(stun.primary.port()).chain(stun.alternate_port);
        let ports: Vec<String> = ports.map(|port| port.to_string()).collect();
        lines.push(format!("listening stun {} port {}", ips.join(" and "), ports.join(" and ")));
    }

    lines.extend(listening.stun_tcp.iter().map(|addr| format!("listening stun-tcp {addr}")));
    lines.extend(listening.stun_tls.iter().map(|addr| format!("listening stun-tls {addr}")));
    lines.extend(listening.public_https.map(|addr| format!("listening public-https {addr}")));
    lines.extend(listening.public_http.map(|addr| format!("listening public-http {addr}")));
    lines
}
