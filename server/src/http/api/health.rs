//! The `/healthz` and `/readyz` probes.
//!
//! The readiness probe actively checks that the server can commit a write to disk, the broker is
//! responsive, the STUN server answers a Binding request, and the relay can forward a datagram
//! between two allocations. Because the probe is unauthenticated, its result is cached for one
//! second.

pub(crate) mod process;
pub(crate) mod readiness_check;
mod relay;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use axum::http::header::ACCESS_CONTROL_ALLOW_ORIGIN;
use axum::response::IntoResponse;
use meetpoint_proto::stun;
use serde::Serialize;
use tokio::net::UdpSocket;
use tokio::sync::Mutex;
use tokio::time::timeout;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::state::raft_group::Lag;
use crate::lifecycle::drain::Drain;
use crate::store::StoreError;
use crate::telemetry::metrics::process::free_bytes;
use crate::types::warning::{Trouble, Troubles};
use crate::util::clock::{UnixMs, millis};
use crate::util::random;
use readiness_check::Check;

/// How long a result is kept.
const RESULT_LIFETIME: Duration = Duration::from_secs(1);
/// How long each check may take. A disk that needs longer is not ready.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// Twice the size that the registry's write-ahead log reaches before a checkpoint.
const MIN_FREE_BYTES: u64 = 8 << 20;
/// A Binding request without attributes (RFC 8489, section 5): type, length, magic cookie; then the
/// transaction's id.
const BINDING_REQUEST: [u8; 8] = [0x00, 0x01, 0x00, 0x00, 0x21, 0x12, 0xA4, 0x42];
/// The message type of a Binding success response.
const BINDING_SUCCESS: [u8; 2] = [0x01, 0x01];
const TRANSACTION: std::ops::Range<usize> = 8..20;

/// The cached result of the last readiness checks.
#[derive(Default)]
pub(crate) struct Readiness(Arc<Mutex<Option<TimedChecks>>>);

type TimedChecks = (Instant, Vec<Check>);

/// The response of the liveness probe.
#[derive(Serialize, ToSchema)]
pub(crate) struct Health {
    /// Always `ok`.
    #[schema(example = "ok")]
    status: &'static str,
}

/// The response of the readiness probe.
#[derive(Serialize, ToSchema)]
pub(crate) struct Ready {
    /// Always `ok`.
    #[schema(example = "ok")]
    status: &'static str,
    /// The results of the individual checks.
    checks: Vec<Check>,
}

/// Check whether the server is alive
///
/// This liveness probe succeeds as long as the process is able to respond.
#[utoipa::path(get, path = "/healthz", tag = "health", responses((status = OK, body = Health, description = "The process is alive")))]
pub(crate) async fn healthz() -> impl IntoResponse {
    // Web pages poll this endpoint to detect the end of an outage.
    ([(ACCESS_CONTROL_ALLOW_ORIGIN, "*")], Json(Health { status: "ok" }))
}

/// Check whether the server is ready
///
/// This readiness probe checks that the server can commit a write to disk, query its broker,
/// respond to a STUN Binding request and relay a datagram, and that there is enough free disk
/// space. A replicated server must also have caught up with the leader.
#[utoipa::path(
    get, path = "/readyz", tag = "health",
    responses(
        (status = OK, body = Ready, description = "The server is ready"),
        (status = SERVICE_UNAVAILABLE, body = Problem, content_type = "application/problem+json", description = "The server is not ready. `detail` gives the reason, and `checks` shows which checks failed")
    )
)]
pub(crate) async fn readyz(State(app): State<App>) -> Result<Json<Ready>, Problem> {
    check_disk_answers(&app.raft_group.troubles)?;
    if app.lifecycle.shutdown.is_cancelled() {
        return Err(Problem::new(ProblemCode::NotReady, "the server is shutting down"));
    }
    check_not_draining(app.controls.drain())?;
    if app.raft_group.leaderless_since.is_some() {
        return Err(Problem::new(ProblemCode::NotReady, StoreError::NoLeader.to_string()));
    }
    // Requests that arrive while the checks run wait for them and share the result.
    let mut last = Arc::clone(&app.diagnostics.readiness.0).lock_owned().await;
    if let Some((_, checks)) = last.as_ref().filter(|(at, _)| at.elapsed() < RESULT_LIFETIME) {
        return judged(checks.clone());
    }
    // Checks that ended with the client's connection would leave their allocations behind, and nothing in the cache.
    let checked = app.clone();
    app.finish(async move {
        let checks = try_all(&checked).await;
        *last = Some((Instant::now(), checks.clone()));
        judged(checks)
    })
    .await
}

pub(crate) fn check_disk_answers(troubles: &Troubles) -> Result<(), Problem> {
    if troubles.is_disk_hung() {
        return Err(Problem::new(ProblemCode::NotReady, Trouble::DiskHung.to_string()));
    }
    Ok(())
}

pub(crate) fn check_not_draining(drain: &Drain) -> Result<(), Problem> {
    if drain.is_on() {
        return Err(Problem::new(ProblemCode::NotReady, "the server is draining and is about to exit"));
    }
    Ok(())
}

fn judged(checks: Vec<Check>) -> Result<Json<Ready>, Problem> {
    let failed: Vec<&str> = checks.iter().filter(|check| !check.ok).map(|check| check.name).collect();
    if failed.is_empty() {
        Ok(Json(Ready { status: "ok", checks }))
    } else {
        let detail = format!("readiness checks failed: {}", failed.join(", "));
        Err(Problem::new(ProblemCode::NotReady, detail).checks(checks))
    }
}

/// Fails unless the leader confirms that this server has caught up.
pub(crate) fn check_caught_up(lag: std::io::Result<Lag>) -> Result<(), Problem> {
    let detail = match lag {
        Ok(lag) if lag.is_caught_up => return Ok(()),
        Ok(lag) => format!("this server is catching up with the leader (pending changes: {})", lag.changes),
        // A leader of an earlier release has responded, but cannot report the lag.
        Err(error) if error.kind() == std::io::ErrorKind::Unsupported => return Ok(()),
        Err(error) => format!("failed to get the replication status from the leader: {error}"),
    };
    Err(Problem::new(ProblemCode::NotReady, detail))
}

/// The readiness of a server that does not lead: it can do its part for the clients that connect to it.
pub(crate) async fn of_process(stun: SocketAddr, data: &Path) -> Result<Json<Ready>, Problem> {
    let (stun, disk) = tokio::join!(stun_answers(stun), disk_has_room(data));
    judged(vec![stun, disk])
}

async fn try_all(app: &App) -> Vec<Check> {
    let registry = tried(
        "registry",
        "make sure the disk holding the data directory has free space and is not stalled, \
         and check the server log for registry errors",
        async { app.service.probe(UnixMs::now()).await.is_ok() },
    );
    let broker = tried("broker", "the broker is unresponsive; save the log and restart the server", async {
        app.broker.query(|_| ()).await.is_ok()
    });
    let (stun, disk) = (stun_answers(app.stun.probe_addr), disk_has_room(app.diagnostics.metrics.data()));
    let relayed = tried(
        "relay",
        "check that --relay-ip is a local address and that the ports in --relay-ports are not in use",
        async {
            match app.stun.relay() {
                // Without its address the relay refuses every allocation as if it were full, which the probe would accept.
                Some(_) if !app.stun.addresses.has_relay_ips() => false,
                // The probe is a UDP client.
                Some(_) if app.stun.allows_turn_over_udp => {
                    let settings = app.controls.reloader().config().relay;
                    let denied = settings.map(|settings| settings.deny).unwrap_or_default();
                    relay::round_trip(&app.service, app.stun.probe_addr, &denied).await.is_ok()
                }
                _ => true,
            }
        },
    );
    let (registry, broker, stun, disk, relayed) = tokio::join!(registry, broker, stun, disk, relayed);
    let relayed = app.stun.is_relaying.then_some(relayed);
    [registry, broker, stun, disk].into_iter().chain(relayed).collect()
}

async fn stun_answers(stun: SocketAddr) -> Check {
    let hint = "check that the firewall allows local UDP traffic to the --stun address";
    tried("stun", hint, async { binding(stun).await.unwrap_or(false) }).await
}

async fn disk_has_room(data: &Path) -> Check {
    // If the free space can't be determined, assume that there is enough.
    let has_room = async { free_bytes(data).is_none_or(|free| free >= MIN_FREE_BYTES) };
    tried("disk", "free up disk space; the data directory needs at least 8 MiB", has_room).await
}

async fn tried(name: &'static str, hint: &'static str, attempt: impl Future<Output = bool>) -> Check {
    let begun = Instant::now();
    let ok = timeout(CHECK_TIMEOUT, attempt).await.unwrap_or(false);
    let ms = millis(begun.elapsed());
    Check { name, ok, ms, hint: (!ok).then_some(hint) }
}

/// A new UDP socket that is connected to `server`.
async fn socket_towards(server: SocketAddr) -> std::io::Result<UdpSocket> {
    let any = match server.ip() {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    Ok(socket)
}

/// Sends one Binding request, and returns whether it succeeded.
async fn binding(server: SocketAddr) -> std::io::Result<bool> {
    let socket = socket_towards(server).await?;
    let id: [u8; 12] = random::bytes().map_err(std::io::Error::other)?;
    let request = [BINDING_REQUEST.as_slice(), id.as_slice()].concat();
    socket.send(&request).await?;
    let mut answer = [0; 256];
    let len = socket.recv(&mut answer).await?;
    let answer = &answer[..len];
    Ok(stun::is_stun(answer) && answer[..2] == BINDING_SUCCESS && answer[TRANSACTION] == id)
}
