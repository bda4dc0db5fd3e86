//! `GET /v1/clusters/{cluster}/logs/{log}/socket`: one log by WebSocket, in JSON. `asyncapi.yaml` is the contract.
//!
//! The socket is a session of `meetpoint-logs`; `translator` turns frames into its requests, and its answers into frames.

mod translator;

use axum::extract::State;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade, close_code};
use axum::response::{IntoResponse as _, Response};
use futures_util::stream;
use meetpoint_logs::{Caller, End as SessionEnd};
use meetpoint_proto::logs::{self as wire, IDLE_PING_INTERVAL, PING_INTERVAL, Refusal, Request};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, timeout};

use self::translator::{Output, Translator};
use super::MAX_ENTRY_BYTES;
use super::entries::create;
use super::query::SocketQuery;
use super::session::UNSENT_ANSWERS;
use crate::http::App;
use crate::http::control::NoUpgrade;
use crate::http::control::frames::{self, End};
use crate::http::control::right::Right;
use crate::http::middleware::extract::{Admin, Path, Query};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::api_tokens::VerifiedToken;

/// The end of a socket whose server has begun or stopped to lead.
const ROLE_CHANGED: End = End::Close(close_code::RESTART, "leader changed; please reconnect");

/// Open a WebSocket to a log
///
/// The client can append entries, and can read the log either independently or as a member of a
/// consumer group. If the log does not exist, it is created with the default settings. The messages
/// are documented in `/asyncapi.yaml`.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/logs/{log}/socket", tag = "logs", operation_id = "open_log_socket", security(("admin" = [])),
    params(SocketQuery),
    responses((status = SWITCHING_PROTOCOLS, description = "The connection was upgraded to a WebSocket"))
)]
pub(super) async fn open(
    _: Admin,
    token: VerifiedToken,
    State(app): State<App>,
    Path((cluster, log)): Path<(String, String)>,
    Query(query): Query<SocketQuery>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, Problem> {
    let caller = app.service.log_operator(&cluster)?;
    let upgrade = match upgrade {
        Ok(upgrade) => upgrade,
        Err(error) => return Ok(NoUpgrade(error.body_text()).into_response()),
    };
    if query.from.is_some() && query.group.is_some() {
        return Err(Problem::new(
            ProblemCode::BadQuery,
            "`from` cannot be combined with `group`, because a group tracks its own position",
        ));
    }
    let permit = app.access.streams.permit()?;
    let groups = match app.logs().describe(caller.cluster, &log).await {
        Err(Refusal::NoLog(_)) => create(app.logs(), &caller, log.clone()).await.map(|()| Vec::new())?,
        described => described?.groups,
    };
    let translator = Translator::new(log, query, &groups);
    let served = app.clone();
    Ok(frames::upgrade(upgrade, &app, MAX_ENTRY_BYTES, async move |mut socket| {
        let _permit = permit;
        let connection = serve(&served, caller, &mut socket, translator);
        let end = Right::Token(token).limit(served.clone(), connection).await.unwrap_or(frames::REVOKED);
        frames::close(socket, end).await;
    }))
}

async fn serve(app: &App, caller: Caller, socket: &mut WebSocket, translator: Translator) -> End {
    let (requests, mut asked) = mpsc::channel(1);
    let (responses, answers) = mpsc::channel(UNSENT_ANSWERS);
    let mut session =
        std::pin::pin!(app.logs().serve(caller, stream::poll_fn(move |cx| asked.poll_recv(cx)), responses));
    let end = tokio::select! {
        () = app.lifecycle.shutdown.cancelled() => return frames::STOPPING,
        end = &mut session => return match end {
            SessionEnd::Silent => End::Close(close_code::POLICY, "ping timed out"),
            SessionEnd::RoleChanged | SessionEnd::Closed => ROLE_CHANGED,
        },
        Err(end) = carry(socket, translator, requests, answers) => end,
    };
    // The session finishes the requests that it has, and gives back what the reader holds.
    let _ = timeout(IDLE_PING_INTERVAL, session).await;
    end
}

/// Carries frames to the session and back.
async fn carry(
    socket: &mut WebSocket,
    mut translator: Translator,
    requests: mpsc::Sender<Vec<Request>>,
    mut answers: mpsc::Receiver<Vec<wire::Response>>,
) -> Result<std::convert::Infallible, End> {
    let mut pings = interval(if translator.is_in_group() { PING_INTERVAL } else { IDLE_PING_INTERVAL });
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        while let Some(output) = translator.poll_output() {
            match output {
                Output::Frame(text) => frames::send(socket, text).await?,
                Output::End(end) => return Err(end),
            }
        }
        tokio::select! {
            biased;
            permit = requests.reserve(), if translator.has_requests() => permit.map_err(|_| ROLE_CHANGED)?.send(translator.take_requests()),
            message = socket.recv(), if !translator.has_requests() => match message {
                Some(Ok(Message::Text(text))) => translator.handle_frame(&text),
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => translator.handle_ping(),
                Some(Ok(Message::Close(_))) => {
                    // The session may have ended.
                    let _ = requests.send(Translator::leave()).await;
                    return Err(End::Close(close_code::NORMAL, ""));
                }
                Some(Ok(Message::Binary(_))) => return Err(End::Close(close_code::UNSUPPORTED, "binary messages are not supported")),
                Some(Err(error)) if frames::is_too_long(&error) => return Err(End::Close(close_code::SIZE, "message is too large (limit 9 MiB)")),
                Some(Err(_)) | None => return Err(End::Gone),
            },
            _ = pings.tick() => socket.send(Message::Ping(Vec::new().into())).await.map_err(|_| End::Gone)?,
            Some(responses) = answers.recv() => responses.into_iter().for_each(|response| translator.handle_response(response)),
        }
    }
}
