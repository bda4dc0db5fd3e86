//! Closes a long-lived connection when the credential used to open it is no longer valid.
//!
//! Handlers wrap their connection in [`Right::limit`] or [`Right::limit_body`]. All other
//! long-lived connections are closed by the component that admitted them: the broker, the relay,
//! the publish add-on or the seed link. `tests/it/rights.rs` lists all the routes.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use futures_util::StreamExt as _;
use tokio::time::{MissedTickBehavior, interval};

use crate::http::App;
use crate::http::middleware::extract::{Caller, Denied};
use crate::service::api_tokens::VerifiedToken;
use crate::store::nodes::Machine;
use crate::util::clock::UnixMs;

/// The longest time between two checks of a token. Tokens are in memory, and also end by the wall clock, which no timer follows.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The right that has opened a connection.
pub(crate) enum Right {
    /// An API token.
    Token(VerifiedToken),
    /// A node's registration under its name.
    Node(Machine),
}

impl Right {
    /// Runs a connection. `None` if the right ends first; the connection is dropped then, whatever it waits for.
    pub(crate) async fn limit<T>(self, app: App, connection: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.ended(app) => None,
            end = connection => Some(end),
        }
    }

    /// Ends a streamed response when the right ends.
    pub(crate) fn limit_body(self, app: App, body: Body) -> Body {
        Body::from_stream(body.into_data_stream().take_until(self.ended(app)))
    }

    /// Resolves when the right has ended.
    async fn ended(self, app: App) {
        match self {
            Self::Token(token) => {
                let mut ticks = interval(TOKEN_CHECK_INTERVAL);
                ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
                // The token is checked whenever the connection wakes up, and the ticks wake an idle one.
                poll_fn(|cx| {
                    while ticks.poll_tick(cx).is_ready() {}
                    if app.keys.api_tokens.holds(UnixMs::now(), token) {
                        Poll::Pending
                    } else {
                        Poll::Ready(())
                    }
                })
                .await;
            }
            Self::Node(node) => app.service.registration_ended(&node).await,
        }
    }
}

/// Extractor: the request's token may use this route.
impl FromRequestParts<App> for VerifiedToken {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Response> {
        let caller = Caller::from_request_parts(parts, app).await;
        caller.map(|Caller(token)| token).map_err(Denied::into_response)
    }
}
