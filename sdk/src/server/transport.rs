//! Chooses the transport of a control channel: a WebSocket, or long polling where no WebSocket passes.
//!
//! Each new channel tries the WebSocket again, because the machine may be in another network by then. If neither opens, the
//! WebSocket's error is reported.

use std::time::Duration;

use futures_util::future::{BoxFuture, select_ok};
use tokio::time::{Instant, sleep, timeout};

use super::polling::{self, Polling};
use super::stream::{OPEN_TIMEOUT, OpenError, OpenOptions, connect_by};
use super::websocket::{self, Control};

/// How long an upgrade may be unanswered before polling is tried beside it. Some proxies hold back the answer, waiting for its end.
const UPGRADE_DELAY: Duration = Duration::from_secs(3);
/// The extra time that a WebSocket gets after polling has opened.
const UPGRADE_LEAD: Duration = Duration::from_millis(200);

/// An open control channel.
pub(crate) enum Transport {
    WebSocket(Box<Control>),
    Polling(Box<Polling>),
}

/// Opens a control channel. `polling_first` is for networks in which a WebSocket opens, but carries nothing.
///
/// # Errors
/// See [`OpenError`].
pub(crate) fn open(
    options: &OpenOptions,
    polling_first: bool,
) -> BoxFuture<'_, Result<Transport, OpenError>> {
    Box::pin(async move {
        let deadline = Instant::now() + OPEN_TIMEOUT;
        if polling_first && let Some(polling) = polling::open(options, deadline).await? {
            return Ok(by_polling(polling, &"no messages arrived on the previous WebSocket"));
        }
        let link = connect_by(options, deadline).await?;
        let mut upgrade = websocket::upgrade_by(options, link, deadline);
        let beside = async {
            sleep(UPGRADE_DELAY).await;
            let started = Instant::now();
            (polling::open(options, deadline).await, started.elapsed())
        };
        let upgraded = tokio::select! {
            biased;
            upgraded = &mut upgrade => upgraded,
            (Ok(Some(polling)), took) = beside => {
                // The first upgrade may be waiting for a server that has failed since. A new one
                // needs as many round trips as polling did.
                let either = select_ok([upgrade, Box::pin(websocket::open(options))]);
                let upgraded = timeout(took.min(UPGRADE_DELAY) + UPGRADE_LEAD, either).await;
                let upgraded = upgraded.ok().and_then(Result::ok).map(|(control, _)| control);
                return Ok(prefer_websocket(upgraded, polling, &"no response to the upgrade request").await);
            }
        };
        match upgraded {
            Ok(control) => Ok(Transport::WebSocket(Box::new(control))),
            Err(error @ (OpenError::Status { status: ..=428 | 430.., .. } | OpenError::Upgrade { .. })) => {
                fall_back(options, deadline, error).await
            }
            Err(error) => Err(error),
        }
    })
}

/// Tries polling after an upgrade has failed.
async fn fall_back(
    options: &OpenOptions,
    deadline: Instant,
    error: OpenError,
) -> Result<Transport, OpenError> {
    let polling = match polling::open(options, deadline).await {
        Ok(Some(polling)) => polling,
        Err(hopeless) if hopeless.is_hopeless() => return Err(hopeless),
        Ok(None) | Err(_) => return Err(error),
    };
    // An upgrade also breaks off, or gets 5xx, while a server restarts. That server is back now.
    let upgraded = match error {
        OpenError::Status { status: ..500, .. } => None,
        _ => timeout(UPGRADE_DELAY, websocket::open(options)).await.ok().and_then(Result::ok),
    };
    Ok(prefer_websocket(upgraded, polling, &error).await)
}

async fn prefer_websocket(
    upgraded: Option<Control>,
    polling: Polling,
    cause: &(dyn std::fmt::Display + Sync),
) -> Transport {
    let Some(control) = upgraded else { return by_polling(polling, cause) };
    polling.close().await;
    Transport::WebSocket(Box::new(control))
}

fn by_polling(polling: Polling, cause: &dyn std::fmt::Display) -> Transport {
    tracing::info!(%cause, "WebSocket unavailable; falling back to HTTP long polling");
    Transport::Polling(Box::new(polling))
}
