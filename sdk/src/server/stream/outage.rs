//! Keeps a page from opening WebSockets to a server that is down.
//!
//! Browsers delay new WebSockets after repeated failures (RFC 6455, section 7.2.3): Chromium by up
//! to 5 s, and Firefox by up to a minute. Failed HTTP requests have no such penalty, so a page
//! polls `/healthz` during an outage. Like the penalty, the state is shared by all its nodes.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use js_sys::{JSON, Promise};
use meetpoint_io::time::{Instant, sleep, timeout};
use meetpoint_io::web::{global, property, resolve};
use meetpoint_proto::SortedMap;
use parking_lot::Mutex;
use wasm_bindgen::prelude::*;

use crate::server::url::ServerUrl;

/// Polling starts after this many failed WebSockets, for which the penalty is still negligible.
const MAX_FAILURES: u32 = 2;
/// A WebSocket is tried after this time even if polling still fails. By then, Firefox has forgotten
/// the earlier failures.
const FAILURE_LIFETIME: Duration = Duration::from_secs(70);
/// Polling stops if a request takes longer, because further requests would queue behind it.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// The first request waits for this long, so that it does not compete with the first connections.
const TRIAL_DELAY: Duration = Duration::from_secs(2);

/// Whether a request has succeeded. A content security policy or a proxy may block all of them.
static CAN_POLL: AtomicBool = AtomicBool::new(false);
/// The recent failures of each server, by its URL.
static FAILURES: Mutex<SortedMap<String, Failures>> = Mutex::new(SortedMap::new());

struct Failures {
    count: u32,
    latest: Instant,
}

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch)]
    fn fetch(url: &str, options: &JsValue) -> Result<Promise, JsValue>;
}

/// Returns whether WebSockets to the server have failed repeatedly, and a request fails too.
pub(super) async fn is_ongoing(server: &ServerUrl) -> bool {
    let server = server.to_string();
    if recent_failures(&server) < MAX_FAILURES || !CAN_POLL.load(Relaxed) {
        return false;
    }

    // The task records the outcome even if the node abandons this attempt.
    let poll = tokio::spawn(async move {
        let is_down = matches!(timeout(POLL_TIMEOUT, is_healthy(&server)).await, Ok(false));
        if !is_down {
            FAILURES.lock().remove(&server);
        }
        is_down
    });
    poll.await.unwrap_or(false)
}

pub(super) fn record_failure(server: &ServerUrl) {
    let server = server.to_string();
    let count = recent_failures(&server).saturating_add(1);
    FAILURES.lock().insert(server, Failures { count, latest: Instant::now() });
}

/// Records that a WebSocket has opened. Until a request has succeeded, this also tries one.
pub(super) fn record_success(server: &ServerUrl) {
    let server = server.to_string();
    FAILURES.lock().remove(&server);

    // Node.js has no origin, and does not delay WebSockets.
    if global("origin").is_string() && !CAN_POLL.load(Relaxed) {
        tokio::spawn(async move {
            sleep(TRIAL_DELAY).await;
            let has_succeeded = is_healthy(&server).await;
            CAN_POLL.fetch_or(has_succeeded, Relaxed);
        });
    }
}

fn recent_failures(server: &str) -> u32 {
    let mut servers = FAILURES.lock();
    servers.retain(|_, failures| failures.latest.elapsed() < FAILURE_LIFETIME);
    servers.get(server).map_or(0, |failures| failures.count)
}

async fn is_healthy(server: &str) -> bool {
    let request = JSON::parse(r#"{ "method": "HEAD", "cache": "no-store" }"#)
        .and_then(|options| fetch(&format!("{server}/healthz"), &options));
    let Ok(request) = request else { return false };

    resolve(request).await.is_ok_and(|response| property(&response, "ok").is_truthy())
}
