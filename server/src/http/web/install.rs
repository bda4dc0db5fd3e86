//! Serves the installation scripts (`/install` and `/install.ps1`) and the binaries they download
//! (`/programs`).
//!
//! These routes do not require a token, because a new machine does not have one yet and the
//! binaries are not secret. The scripts include the hash of each binary, so only the script has to
//! be fetched over a trusted connection.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, Path, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, HOST, RETRY_AFTER};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};

use super::file_body::file_body;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::{App, header};
use crate::service::programs::ProgramList;

const SHELL_SCRIPT: &str = include_str!("install/install.sh");
const POWERSHELL_SCRIPT: &str = include_str!("install/install.ps1");
/// Seconds after which a refused download is tried again.
const RETRY_AFTER_S: u32 = 5;

/// These routes need a long timeout: the first request waits until the programs are hashed.
pub(crate) fn routes() -> Router<App> {
    Router::new()
        .route("/install", get(|app, headers| script(SHELL_SCRIPT, app, headers)))
        .route("/install.ps1", get(|app, headers| script(POWERSHELL_SCRIPT, app, headers)))
        .route("/programs", get(list))
        .route("/programs/{file}", get(download))
        .layer(header(CACHE_CONTROL, "no-store"))
}

/// Fills in the server's URL, as the client has written it, and a line `SYSTEM FILE SHA256` for each program.
async fn script(
    template: &'static str,
    State(app): State<App>,
    headers: HeaderMap,
) -> Result<String, Problem> {
    // The host becomes part of a script, so it may have no quotes.
    let is_plain =
        |host: &&str| host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte));
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).filter(is_plain);
    let host = host.ok_or_else(|| Problem::new(ProblemCode::BadRequest, "missing or invalid Host header"))?;
    let programs = list(State(app)).await?.0.programs;
    let lines: Vec<String> = programs
        .iter()
        .map(|(system, program)| format!("{system} {} {}", program.file, program.sha256))
        .collect();
    Ok(template.replace("@PROGRAMS@", &lines.join("\n")).replace("@URL@", &format!("https://{host}")))
}

async fn list(State(app): State<App>) -> Result<Json<ProgramList>, Problem> {
    let list = app.programs.list().await;
    list.map(Json).map_err(|error| Problem::new(ProblemCode::Internal, error.to_string()))
}

async fn download(
    State(app): State<App>,
    ConnectInfo(client): ConnectInfo<SocketAddr>,
    Path(name): Path<String>,
) -> Result<Response, Problem> {
    let missing = || {
        Problem::new(
            ProblemCode::NotFound,
            "file not found; GET /programs lists the binaries available for download",
        )
    };
    let path = app.programs.path_of(&name).ok_or_else(missing)?;
    let Ok(permit) = app.access.downloads.acquire(Some(client.ip())) else {
        let problem = Problem::new(ProblemCode::RateLimited, "too many concurrent downloads");
        return Ok(([(RETRY_AFTER, RETRY_AFTER_S)], problem).into_response());
    };
    let file = tokio::fs::File::open(path).await.map_err(|_| missing())?;
    let len = file.metadata().await.map_err(|_| missing())?.len();
    let headers =
        [(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream")), (CONTENT_LENGTH, len.into())];
    Ok((headers, file_body(file, permit)).into_response())
}
