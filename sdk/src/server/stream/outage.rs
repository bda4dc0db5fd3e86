//! Keeps a page from opening WebSockets to a server that is down.
//!
//! WebSockets that do not open delay later ones in two ways:
//!
//! * Browsers back off after repeated failures (RFC 6455, section 7.2.3): Chromium by up to 5 s,
//!   and Firefox by up to a minute.
//! * Firefox continues the TCP handshake of an abandoned WebSocket for up to 90 s. Six of those
//!   block new connections to the server until TCP retransmits, which can take half a minute.
//!
//! A page avoids both by polling `/healthz` during an outage. Like the delays, the state is shared
//! by all its nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use js_sys::{JSON, Promise, Reflect};
use meetpoint_io::time::{Instant, sleep, timeout};
use meetpoint_io::web::{global, property, resolve};
use meetpoint_proto::SortedMap;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use wasm_bindgen::prelude::*;

use crate::server::url::ServerUrl;

/// Firefox polls after this many abandoned WebSockets, which leaves room for a new one. Until
/// then, WebSockets are preferable, because a request may reuse an HTTP/2 connection that is dead.
const MAX_ABANDONED: u32 = 4;
/// A WebSocket is tried after this time even if polling still fails. By then, Firefox has forgotten
/// the earlier failures, and its oldest handshakes are expiring.
const FAILURE_LIFETIME: Duration = Duration::from_secs(70);
/// A request that takes longer does not confirm that the server is still rejecting connections.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// The first request waits for this long, so that it does not compete with the first connections.
const TRIAL_DELAY: Duration = Duration::from_secs(2);

/// Whether a request has succeeded. A content security policy or a proxy may block all of them.
static CAN_POLL: AtomicBool = AtomicBool::new(false);
/// The servers with pending attempts or recent failures, by their URL.
static SERVERS: Mutex<SortedMap<String, Server>> = Mutex::new(SortedMap::new());

/// An attempt to open a WebSocket. Dropping it without an outcome records that it was abandoned.
pub(super) struct Attempt {
    url: String,
    has_opened: Option<bool>,
    _turn: Option<OwnedMutexGuard<()>>,
}

impl Attempt {
    /// Waits until a WebSocket may be opened. Returns `None` if the server is down.
    pub(super) async fn begin(server: &ServerUrl) -> Option<Self> {
        let url = server.to_string();
        if !CAN_POLL.load(Relaxed) {
            return Some(Self { url, has_opened: None, _turn: None });
        }

        // Chromium recovers from a silent outage more slowly if it polls, so only Firefox limits
        // its abandoned WebSockets.
        let is_firefox = is_firefox();

        loop {
            let queue = with_server(&url, |server| Arc::clone(&server.turn));
            let turn = if is_firefox { Some(queue.lock_owned().await) } else { None };
            let Failures { has_failed, abandoned, .. } = with_server(&url, |server| server.failures);

            if has_failed {
                drop(turn);
                if matches!(timeout(REJECTION_TIMEOUT, is_healthy(&url)).await, Ok(false)) {
                    return None;
                }
                with_server(&url, |server| server.failures.has_failed = false);
            } else if is_firefox && abandoned >= MAX_ABANDONED {
                drop(turn);
                if !is_healthy(&url).await {
                    return None;
                }
                with_server(&url, |server| server.failures.abandoned = 0);
            } else {
                return Some(Self { url, has_opened: None, _turn: turn });
            }
        }
    }

    /// Records the outcome. If the WebSocket has opened, this also finds out whether polling works.
    pub(super) fn finish(mut self, has_opened: bool) {
        self.has_opened = Some(has_opened);

        // Node.js has no origin, and does not delay WebSockets.
        if has_opened && global("origin").is_string() && !CAN_POLL.load(Relaxed) {
            let url = self.url.clone();
            tokio::spawn(async move {
                sleep(TRIAL_DELAY).await;
                let has_succeeded = is_healthy(&url).await;
                CAN_POLL.fetch_or(has_succeeded, Relaxed);
            });
        }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        with_server(&self.url, |Server { failures, .. }| {
            failures.latest = Some(Instant::now());

            match self.has_opened {
                Some(true) => *failures = Failures::default(),
                Some(false) => failures.has_failed = true,
                None => failures.abandoned = failures.abandoned.saturating_add(1),
            }
        });
    }
}

#[derive(Default)]
struct Server {
    /// Firefox opens one WebSocket to a server at a time (RFC 6455, section 4.1). Attempts wait
    /// here instead, so that each sees the earlier outcomes, and waiting ones are not counted.
    turn: Arc<AsyncMutex<()>>,
    failures: Failures,
}

/// The recent WebSockets to a server that have not opened.
#[derive(Clone, Copy, Default)]
struct Failures {
    /// One failure starts the polling, because Firefox has already counted each open WebSocket that
    /// the outage has broken.
    has_failed: bool,
    abandoned: u32,
    latest: Option<Instant>,
}

/// Removes the expired failures, and then calls `access` with the state of a server.
fn with_server<T>(url: &str, access: impl FnOnce(&mut Server) -> T) -> T {
    let mut servers = SERVERS.lock();

    servers.retain(|_, server| {
        let is_recent = server.failures.latest.is_some_and(|time| time.elapsed() < FAILURE_LIFETIME);
        if !is_recent {
            server.failures = Failures::default();
        }
        is_recent || Arc::strong_count(&server.turn) > 1
    });

    access(servers.get_or_default(url.to_owned()))
}

fn is_firefox() -> bool {
    let agent = property(&global("navigator"), "userAgent").as_string();
    agent.is_some_and(|agent| agent.contains("Firefox/"))
}

/// Requests `/healthz`. Dropping the future aborts the request.
async fn is_healthy(url: &str) -> bool {
    let controller = AbortOnDrop(AbortController::new());
    let request = JSON::parse(r#"{ "method": "HEAD", "cache": "no-store" }"#).and_then(|options| {
        Reflect::set(&options, &"signal".into(), &property(&controller.0, "signal"))?;
        fetch(&format!("{url}/healthz"), &options)
    });
    let Ok(request) = request else { return false };

    resolve(request).await.is_ok_and(|response| property(&response, "ok").is_truthy())
}

struct AbortOnDrop(AbortController);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch)]
    fn fetch(url: &str, options: &JsValue) -> Result<Promise, JsValue>;

    type AbortController;

    #[wasm_bindgen(constructor)]
    fn new() -> AbortController;

    #[wasm_bindgen(method)]
    fn abort(this: &AbortController);
}
