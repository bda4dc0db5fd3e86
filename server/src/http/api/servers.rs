//! Endpoints for managing replicated servers, plus the request middleware used in replicated
//! deployments.

pub(crate) mod sites;

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{FromRequestParts as _, Request, State};
use axum::http::header::{AGE, CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;
use meetpoint_raft_types::ProcessResponse;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use utoipa::ToSchema;

use super::status::StatusWarning;
use super::status::metrics::Scraper;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Path, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::state::raft_group::{QUERY_TIMEOUT, RemoveError, ServerState, Servers};
use crate::service::broker_channel::Via;
use crate::service::{Action, Actor};
use crate::store::StoreError;
use crate::types::warning::Warning;
use crate::util::clock::UnixMs;

/// Prefixes of the paths that read or change the registry.
const REGISTRY_PATHS: [&str; 6] =
    ["/v1/audit", "/v1/scoped-tokens", "/v1/clusters", "/v1/relay/", "/blocks/", "/node/peers"];

pub(crate) const METRICS: &str = "/metrics";
/// Paths about the process that the client connected to. `/healthz` is not among them: a forwarded request proves that the process is
/// alive.
const PROCESS_PATHS: [&str; 2] = ["/readyz", METRICS];

/// The POST requests that work without a leader, because they do not change the registry.
const LOCAL_POST_PATHS: [&str; 3] = ["/v1/events/tickets", "/v1/reload", "/v1/drain"];

pub(crate) fn is_registry(path: &str) -> bool {
    REGISTRY_PATHS.iter().any(|of_registry| path.starts_with(of_registry))
}

/// Middleware: has the forwarding server answer requests about its own process.
pub(crate) async fn ask_forwarding_server(State(app): State<App>, request: Request, next: Next) -> Response {
    let asked =
        PROCESS_PATHS.into_iter().find(|path| *path == request.uri().path() && request.method().is_safe());
    let via = request.extensions().get::<Via>().map(|via| via.server);
    let (Some(path), Some(via), Some(servers)) = (asked, via, app.raft_group.servers.clone()) else {
        return next.run(request).await;
    };
    let (mut parts, body) = request.into_parts();
    if path == METRICS
        && let Err(denied) = Scraper::from_request_parts(&mut parts, &app).await
    {
        return denied.into_response();
    }
    match servers.ask_process(via, path, QUERY_TIMEOUT).await {
        Ok(ProcessResponse { status, media_type, body }) => {
            let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
            (status, [(CONTENT_TYPE, media_type)], body).into_response()
        }
        // A server of the first release, in which the leader answered these requests.
        Err(error) if error.kind() == io::ErrorKind::Unsupported => {
            next.run(Request::from_parts(parts, body)).await
        }
        Err(error) => {
            let detail = format!("the leader failed to query the server that received this request: {error}");
            Problem::new(ProblemCode::NotReady, detail).into_response()
        }
    }
}

/// Requests JSON from the process of the follower that forwarded a request. Returns `None` if the
/// follower runs a release that lacks the path.
pub(crate) async fn ask_follower<T: DeserializeOwned>(
    app: &App,
    via: &Via,
    path: &str,
    limit: Duration,
) -> io::Result<Option<T>> {
    let Some(servers) = &app.raft_group.servers else { return Ok(None) };
    match servers.ask_process(via.server, path, limit).await {
        Ok(response) if response.status == StatusCode::OK => {
            Ok(Some(serde_json::from_slice(&response.body)?))
        }
        Ok(_) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(None),
        Err(error) => Err(error),
    }
}

/// Middleware: has a majority confirm that this server leads before the registry is read. A server that was paused or partitioned may
/// not know yet that another one has changed the registry.
pub(crate) async fn confirm(State(app): State<App>, request: Request, next: Next) -> Response {
    let is_read = request.method().is_safe() && is_registry(request.uri().path());
    if let Some(since) = app.raft_group.leaderless_since {
        return answer_without_leader(since, is_read, request, next).await;
    }
    if let Some(servers) = app.raft_group.servers.as_ref().filter(|_| is_read)
        && !servers.confirm().await
    {
        let problem =
            Problem::new(ProblemCode::NotLeading, "failed to confirm leadership with a majority of servers");
        return problem.into_response();
    }
    next.run(request).await
}

/// Answers while no server leads. Reads come from the local copy, with its age, unless the client demands fresh data (RFC 9111,
/// sections 5.1 and 5.2.1.4). Changes are refused.
async fn answer_without_leader(since: Instant, is_read: bool, request: Request, next: Next) -> Response {
    let is_change = !request.method().is_safe() && !LOCAL_POST_PATHS.contains(&request.uri().path());
    if is_change || (is_read && wants_newest(request.headers())) {
        return Problem::new(ProblemCode::NotLeading, StoreError::NoLeader.to_string()).into_response();
    }
    let mut response = next.run(request).await;
    if is_read {
        response.headers_mut().insert(AGE, since.elapsed().as_secs().into());
    }
    response
}

fn wants_newest(headers: &HeaderMap) -> bool {
    let wishes = headers.get_all(CACHE_CONTROL).iter().filter_map(|value| value.to_str().ok());
    wishes.flat_map(|value| value.split(',')).any(|wish| wish.trim().eq_ignore_ascii_case("no-cache"))
}

/// A replicated server.
#[derive(Serialize, ToSchema)]
pub(crate) struct ServerView {
    /// The server's name, which is the name of its first seed or, if it has none, its address.
    #[schema(example = "a")]
    name: String,
    /// The address that the other servers use to reach this server.
    #[schema(example = "10.0.1.1:8081")]
    raft_addr: String,
    /// The server's role: `leader`, `follower`, `edge` (a non-voting server) or `learner` (not yet
    /// a voter in all Raft groups).
    #[schema(example = "follower")]
    role: &'static str,
    /// The number of changes to the registry, the logs and the block directory that the server has
    /// not replicated yet. `null` if the server is not responding.
    behind: Option<u64>,
    /// Whether the server has replicated all changes that are more than five seconds old. A server
    /// does not report itself as ready until it has caught up.
    caught_up: bool,
    /// When the server process started, in milliseconds since the Unix epoch. `null` if not yet
    /// known.
    started_unix_ms: Option<i64>,
    /// Problems detected on the server. The possible codes are `disk_hung`, `diverged`,
    /// `server_behind` and `server_down`.
    warnings: Vec<StatusWarning>,
}

/// A list of replicated servers.
#[derive(Serialize, ToSchema)]
pub(crate) struct ServerList {
    /// The servers. Empty if this is a standalone server.
    items: Vec<ServerView>,
}

/// List replicated servers
#[utoipa::path(
    get, path = "/v1/servers", tag = "server", operation_id = "list_servers", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = ServerList, description = "The servers that replicate this registry"))
)]
pub(crate) async fn list(_: Reader, State(app): State<App>) -> Json<ServerList> {
    let troubles = app.raft_group.troubles.of_all.lock().clone();
    let view = |server: ServerState| {
        let own = troubles.iter().filter(|(name, _)| *name == server.name).cloned();
        let warnings = own
            .map(|(name, trouble)| Warning::Server(name, trouble))
            .chain(app.raft_group.lag_warning(&server));
        ServerView {
            warnings: warnings.map(|warning| (&warning).into()).collect(),
            name: server.name,
            raft_addr: server.raft,
            role: server.role,
            behind: server.lag.map(|lag| lag.changes),
            caught_up: server.lag.is_some_and(|lag| lag.is_caught_up),
            started_unix_ms: server.started_ms,
        }
    };
    Json(ServerList { items: app.raft_group.list().into_iter().map(view).collect() })
}

/// Permanently remove a replicated server
///
/// Use this for a server that has failed, for example. If the removed server is still running, it
/// exits.
///
/// A removed server can rejoin with an empty data directory. Move the old directory aside, and keep
/// it until the server has caught up.
#[utoipa::path(
    delete, path = "/v1/servers/{server}", tag = "server", operation_id = "remove_server", security(("admin" = [])),
    params(("server" = String, Path, description = "The server's name or address")),
    responses((status = NO_CONTENT, description = "The server was removed"))
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(server): Path<String>,
) -> Result<StatusCode, Problem> {
    let removed = operate(app, actor, Action::ServerRemove, server, |servers, server| servers.remove(server));
    removed.await.map(|()| StatusCode::NO_CONTENT)
}

/// Runs an operation on a server, and writes an audit entry.
async fn operate(
    app: App,
    actor: Actor,
    action: Action,
    server: String,
    act: impl for<'a> FnOnce(&'a dyn Servers, &'a str) -> BoxFuture<'a, Result<(), RemoveError>> + Send + 'static,
) -> Result<(), Problem> {
    let servers = app.raft_group.servers.clone().ok_or(RemoveError::Unknown)?;
    let service = Arc::clone(&app.service);
    let done = app.finish(async move {
        act(&*servers, &server).await?;
        let noted = service.note(UnixMs::now(), actor, action, server, json!({}));
        noted.await.map_err(Problem::from)
    });
    done.await
}

/// Restart a replicated server
///
/// The server shuts down gracefully and relies on its supervisor (such as systemd, Docker or
/// Kubernetes) to start it again.
#[utoipa::path(
    post, path = "/v1/servers/{server}/restart", tag = "server", operation_id = "restart_server", security(("admin" = [])),
    params(("server" = String, Path, description = "The server's name or address")),
    responses((status = NO_CONTENT, description = "The server is shutting down"))
)]
pub(crate) async fn restart(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(server): Path<String>,
) -> Result<StatusCode, Problem> {
    let restarted =
        operate(app, actor, Action::ServerRestart, server, |servers, server| servers.restart(server));
    restarted.await.map(|()| StatusCode::NO_CONTENT)
}

impl From<RemoveError> for Problem {
    fn from(error: RemoveError) -> Self {
        let code = match error {
            RemoveError::Unknown => ProblemCode::UnknownServer,
            RemoveError::Leads => ProblemCode::ServerLeads,
            RemoveError::Refused(_) => ProblemCode::NotLeading,
        };
        Self::new(code, error.to_string())
    }
}
