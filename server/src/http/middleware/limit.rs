//! Limits for the REST API: request rate per caller, URL length and header size.
//!
//! A request is counted against the rate limit before its handler runs.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{CACHE_CONTROL, RETRY_AFTER};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use meetpoint_proto::wire::CONTROL_PATH;
use meetpoint_proto::wire::polling::{OPEN_PATH, RECEIVE_PATH, RELAY_PATH, SEND_PATH};
use parking_lot::Mutex;

use super::extract::bearer;
use super::problem::{Problem, ProblemCode};
use crate::config::AccessLimits;
use crate::http::App;
use crate::service::api_tokens::{Holder, Role};
use crate::types::limits::{Block, Key, Limiter, Policy, Quota, Verdict};
use crate::util::clock::UnixMs;

/// Paths that are not rate limited: the probes, which a load balancer may send from an address that others misuse, and the control
/// channel, whose failed joins are counted elsewhere.
const UNLIMITED_PATHS: [&str; 6] = ["/healthz", "/readyz", CONTROL_PATH, OPEN_PATH, SEND_PATH, RECEIVE_PATH];
/// The longest path and query. The contract's longest path with the longest names has under 300 bytes.
const MAX_URL_BYTES: usize = 4 * 1024;
/// The total size of all headers: enough for a bearer token and a browser's cookies for localhost.
const MAX_HEADER_BYTES: usize = 32 * 1024;

/// The fields of draft-ietf-httpapi-ratelimit-headers.
const POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");
const STATE: HeaderName = HeaderName::from_static("ratelimit");

/// Counts REST requests.
pub(crate) struct RestLimiter(Mutex<Counting>);

/// The counters and their policy.
struct Counting {
    limiter: Limiter,
    policy: Policy,
    header: HeaderValue,
}

impl Counting {
    fn new(policy: Policy) -> Self {
        let quota = policy.quota;
        let header = value(format!("\"rest\";q={};w={}", quota.max, quota.window.as_secs()));
        Self { limiter: Limiter::new(policy), policy, header }
    }
}

impl RestLimiter {
    pub(crate) fn new(limits: &AccessLimits) -> Self {
        Self(Mutex::new(Counting::new(limits.rest)))
    }

    /// Replaces the policy. If it has changed, all counters start from zero.
    pub(crate) fn set_policy(&self, policy: Policy) {
        let mut state = self.0.lock();
        if state.policy != policy {
            *state = Counting::new(policy);
        }
    }

    fn count(&self, now: Instant, key: Key) -> Verdict {
        self.0.lock().limiter.count(now, key)
    }

    /// Adds the headers that tell the caller how many requests are left.
    fn tell(&self, response: &mut Response, remaining: u32, reset: Duration) {
        let state = format!("\"rest\";r={remaining};t={}", seconds(reset));
        let header = self.0.lock().header.clone();
        response.headers_mut().insert(POLICY, header);
        response.headers_mut().insert(STATE, value(state));
    }
}

/// Signatures made and verified for one source in a second. Each costs some 20 microseconds.
const MAX_SIGNATURES_PER_SECOND: NonZeroU32 = match NonZeroU32::new(10) {
    Some(count) => count,
    None => NonZeroU32::MIN,
};
/// The policy for callers that have not authenticated.
const UNAUTHENTICATED: Policy = Policy {
    quota: Quota { max: MAX_SIGNATURES_PER_SECOND, window: Duration::from_secs(1) },
    block: Block::Off,
};

/// Limits the signatures that are made and verified for callers that have not authenticated.
pub(crate) struct UnauthenticatedLimiter(Mutex<Limiter>);

impl Default for UnauthenticatedLimiter {
    fn default() -> Self {
        Self(Mutex::new(Limiter::new(UNAUTHENTICATED)))
    }
}

impl UnauthenticatedLimiter {
    /// Counts a signature operation for a source, or refuses it with 429.
    pub(crate) fn pass(&self, now: Instant, source: IpAddr) -> Result<(), Response> {
        let mut limiter = self.0.lock();
        match limiter.count(now, Key::source(source)) {
            Verdict::Pass { .. } => Ok(()),
            Verdict::Refuse { wait } => {
                let problem = Problem::new(ProblemCode::RateLimited, "too many requests from this address");
                let mut response = problem.into_response();
                response.headers_mut().insert(RETRY_AFTER, value(seconds(wait).to_string()));
                Err(response)
            }
        }
    }
}

/// Returns whether a node requests a host proof, or a session of logs or of the relay. Like control
/// channels, all nodes behind one address may request these at the same time.
fn is_session(path: &str) -> bool {
    path.starts_with(RELAY_PATH)
        || path == meetpoint_proto::host_proof::PATH
        || path
            .split('/')
            .nth(3)
            .is_some_and(|cluster| path.starts_with(&meetpoint_proto::logs::session_path(cluster)))
}

/// Counts a request, and refuses it if there were too many.
pub(crate) async fn rest(
    State(app): State<App>,
    ConnectInfo(client): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    if UNLIMITED_PATHS.contains(&request.uri().path()) || is_session(request.uri().path()) {
        return next.run(request).await;
    }
    match app.access.rest.count(Instant::now(), key(&app, client, &request)) {
        Verdict::Pass { remaining, reset } => {
            let mut response = next.run(request).await;
            app.access.rest.tell(&mut response, remaining, reset);
            response
        }
        Verdict::Refuse { wait } => {
            let Quota { max, window } = app.access.rest.0.lock().policy.quota;
            let detail =
                format!("rate limit exceeded: more than {max} requests in {} seconds", window.as_secs());
            let mut response = Problem::new(ProblemCode::RateLimited, detail).into_response();
            let headers = response.headers_mut();
            headers.insert(RETRY_AFTER, value(seconds(wait).to_string()));
            headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
            app.access.rest.tell(&mut response, 0, wait);
            response
        }
    }
}

/// The principal that a request is counted for: by a valid token, else by its source address.
fn key(app: &App, client: SocketAddr, request: &Request) -> Key {
    let presented = app.access.admin_networks.check(request.extensions()).and(bearer(request.headers()));
    let Ok(token) = presented else { return Key::source(client.ip()) };
    let Some(token) = app.keys.api_tokens.verify(UnixMs::now(), token) else {
        return Key::source(client.ip());
    };
    match token.holder {
        Holder::Role(Role::Admin) => Key::Admin,
        Holder::Role(Role::Viewer) => Key::Viewer,
        Holder::Scoped(_) => Key::Token(token.digest()),
    }
}

/// Refuses a request whose head is too long. The listener reads somewhat more than this limit, so that the refusal can be a problem
/// detail.
pub(crate) async fn head(request: Request, next: Next) -> Response {
    let url = request.uri().path_and_query().map_or(0, |url| url.as_str().len());
    if url > MAX_URL_BYTES {
        let detail = format!("URL is too long: {url} bytes (limit {MAX_URL_BYTES})");
        return Problem::new(ProblemCode::UrlTooLong, detail).into_response();
    }
    let headers =
        request.headers().iter().map(|(name, value)| name.as_str().len() + value.len()).sum::<usize>();
    if headers > MAX_HEADER_BYTES {
        let detail = format!("request headers are too large: {headers} bytes (limit {MAX_HEADER_BYTES})");
        return Problem::new(ProblemCode::HeadersTooLarge, detail).into_response();
    }
    next.run(request).await
}

/// A duration in whole seconds, rounded up.
fn seconds(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

/// Converts a text that is known to be a valid header value.
fn value(text: String) -> HeaderValue {
    HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static(""))
}
