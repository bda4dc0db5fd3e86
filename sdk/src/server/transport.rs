//! Chooses the transport for a control channel.
//!
//! The node prefers a WebSocket and falls back to HTTP long polling if the network blocks
//! WebSockets. Each new channel tries a WebSocket again, because the machine may have moved to
//! another network. If both transports fail, the WebSocket error is reported.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{BoxFuture, select_ok};
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::EarlyJoin;
use tokio::time::{Instant, sleep, timeout};

use super::polling::{self, Polling};
use super::stream::{OPEN_TIMEOUT, OpenError, OpenOptions, connect_with_deadline};
use super::websocket::{self, Control};

/// How long to wait for the response to an upgrade request before trying polling in parallel. Some
/// proxies buffer a response until it is complete, which never happens with a WebSocket.
const UPGRADE_DELAY: Duration = Duration::from_secs(3);
/// Extra time allowed for the WebSocket to open once polling has succeeded.
const UPGRADE_GRACE_PERIOD: Duration = Duration::from_millis(200);

/// An open control channel.
pub(crate) enum Transport {
    WebSocket(Box<Control>),
    Polling(Box<Polling>),
}

/// Returns the early join for a connection with this local address and channel binding.
pub(crate) type EarlyJoinSource<'a> =
    Box<dyn FnOnce(SocketAddr, Option<ChannelBinding>) -> BoxFuture<'a, Option<EarlyJoin>> + Send + 'a>;

/// Opens a control channel.
///
/// Set `polling_first` on networks where a WebSocket opens but never delivers any messages.
/// `early` is only used for the first upgrade request, and only after TLS has authenticated the
/// server.
///
/// # Errors
/// See [`OpenError`].
pub(crate) fn open<'a>(
    options: &'a OpenOptions,
    polling_first: bool,
    early: Option<EarlyJoinSource<'a>>,
) -> BoxFuture<'a, Result<Transport, OpenError>> {
    Box::pin(async move {
        let deadline = Instant::now() + OPEN_TIMEOUT;
        if polling_first && let Some(polling) = polling::open(options, deadline).await? {
            return Ok(use_polling(polling, &"no messages arrived on the previous WebSocket"));
        }

        let link = connect_with_deadline(options, deadline).await?;
        let early = match early {
            Some(source) if link.secure && link.unproven.is_none() => source(link.local, link.binding).await,
            _ => None,
        };

        let mut upgrade = websocket::upgrade_with_deadline(options, link, early, deadline);
        let delayed_polling = async {
            sleep(UPGRADE_DELAY).await;
            let started = Instant::now();
            (polling::open(options, deadline).await, started.elapsed())
        };

        let upgraded = tokio::select! {
            biased;
            upgraded = &mut upgrade => upgraded,
            (Ok(Some(polling)), polling_time) = delayed_polling => {
                // The first upgrade may be stuck on a server that has since failed, so race it
                // against a second attempt. The second attempt should take about as long as the
                // polling channel took to open.
                let either = select_ok([upgrade, Box::pin(websocket::open(options))]);
                let upgraded = timeout(polling_time.min(UPGRADE_DELAY) + UPGRADE_GRACE_PERIOD, either).await;
                let upgraded = upgraded.ok().and_then(Result::ok).map(|(control, _)| control);
                return Ok(prefer_websocket(upgraded, polling, &"no response to the upgrade request").await);
            }
        };

        match upgraded {
            Ok(control) => Ok(Transport::WebSocket(Box::new(control))),
            // Status 429 is excluded because rate limiting is no reason to switch transports.
            Err(error @ (OpenError::Status { status: ..=428 | 430.., .. } | OpenError::Upgrade { .. })) => {
                fall_back_to_polling(options, deadline, error).await
            }
            Err(error) => Err(error),
        }
    })
}

/// Tries long polling after the WebSocket upgrade has failed with `error`.
async fn fall_back_to_polling(
    options: &OpenOptions,
    deadline: Instant,
    error: OpenError,
) -> Result<Transport, OpenError> {
    let polling = match polling::open(options, deadline).await {
        Ok(Some(polling)) => polling,
        Err(fatal) if fatal.is_permanent() => return Err(fatal),
        Ok(None) | Err(_) => return Err(error),
    };

    // An aborted upgrade or a 5xx status can also mean that the server was restarting. Polling has
    // just shown that the server is up, so give the WebSocket one more try.
    let upgraded = match error {
        OpenError::Status { status: ..500, .. } => None,
        _ => timeout(UPGRADE_DELAY, websocket::open(options)).await.ok().and_then(Result::ok),
    };

    Ok(prefer_websocket(upgraded, polling, &error).await)
}

/// If the WebSocket has opened, closes the polling channel and returns the WebSocket. Otherwise,
/// returns the polling channel.
async fn prefer_websocket(
    upgraded: Option<Control>,
    polling: Polling,
    cause: &(dyn std::fmt::Display + Sync),
) -> Transport {
    let Some(control) = upgraded else { return use_polling(polling, cause) };

    polling.close().await;
    Transport::WebSocket(Box::new(control))
}

/// Selects long polling and logs why the WebSocket could not be used.
fn use_polling(polling: Polling, cause: &dyn std::fmt::Display) -> Transport {
    tracing::info!(%cause, "WebSocket unavailable; falling back to HTTP long polling");
    Transport::Polling(Box::new(polling))
}
