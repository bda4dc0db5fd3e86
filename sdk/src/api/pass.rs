//! Fetches passes (JWTs) from the application's backend.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_io::time::timeout;
use meetpoint_proto::NodeId;
use meetpoint_proto::access::MAX_PASS_BYTES;
use meetpoint_proto::text::trim;
use meetpoint_proto::wire::Pass;
use parking_lot::Mutex;

/// Timeout for a single call. A backend that starts on demand can take several seconds to respond.
const FETCH_TIMEOUT: Duration = Duration::from_secs(20);
pub(crate) const NO_ANSWER: &str = "the backend did not respond in time";

/// The callback passed to [`Builder::pass`].
///
/// [`Builder::pass`]: crate::Builder::pass
pub(crate) type Backend = Arc<dyn Fn(NodeId) -> BoxFuture<'static, Result<String, String>> + Send + Sync>;

/// Calls the backend once and logs the error if the call fails.
pub(crate) async fn fetch(backend: &Backend, key: NodeId) -> Result<Pass, String> {
    // The mutex makes this future `Sync`, like the one returned by `Builder::start`.
    let mut call = Mutex::new(backend(key));
    let answer = timeout(FETCH_TIMEOUT, poll_fn(move |cx| call.get_mut().as_mut().poll(cx))).await;
    let pass = answer.unwrap_or_else(|_| Err(NO_ANSWER.to_owned())).and_then(|text| parse(trim(&text)));
    pass.inspect_err(|error| tracing::warn!(%error, "failed to fetch pass; retrying"))
}

/// Rejects responses that are clearly not JWTs, such as error pages. Sending such a response to the
/// server would get the node rejected, which shuts it down.
fn parse(text: &str) -> Result<Pass, String> {
    let is_encoded = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if is_encoded && text.len() <= MAX_PASS_BYTES && text.split('.').count() == 3 {
        Ok(Pass(text.to_owned()))
    } else {
        Err(format!(
            "invalid response from the backend: expected a bare JWT of at most {MAX_PASS_BYTES} bytes"
        ))
    }
}
