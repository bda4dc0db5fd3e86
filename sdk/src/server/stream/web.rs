//! Opens a page's WebSockets to a server.
//!
//! The browser verifies the certificate, so the fingerprint in a join token is not used, and only
//! the URL decides whether the connection uses TLS.

use meetpoint_io::time::timeout;
use meetpoint_io::web::{WebSocket, global, property};

use super::url::ServerUrl;

mod error;
mod options;
mod outage;

use error::CONTROL_PATH;
pub use error::{OpenError, OpenStage};
pub(crate) use options::{ClosesConnections, OPEN_TIMEOUT, OpenOptions};
use outage::Attempt;

/// A page cannot read the response in which a seed or a proxy reports this.
const SEED_HINT: &str = "If this is a seed or a reverse proxy, the server behind it may be down";

/// A page cannot resolve host names, so it does not know whether its server has a private address.
const LOCAL_NETWORK_HINT: &str = "If the server is on a private network or on this device, Chrome \
    also requires the local network access permission; allow it in the site settings";

/// Opens a WebSocket to the server's control endpoint. `query` is empty or starts with `?`.
pub(super) async fn open_websocket(
    options: &OpenOptions,
    query: &str,
    protocols: &[&str],
) -> Result<WebSocket, OpenError> {
    let server = &options.server;
    let forbidden = |reason| OpenError::Forbidden { server: server.clone(), reason };
    if !server.tls && !server.is_loopback() && !options.insecure_http {
        let reason = "plain HTTP to a remote host would expose the node's credentials; use an \
                      https:// URL, or set insecureHttp";
        return Err(forbidden(reason.to_owned()));
    }

    let scheme = if server.tls { "wss" } else { "ws" };
    let url = format!("{scheme}://{}{CONTROL_PATH}{query}", server.authority());

    let hint = match timeout(OPEN_TIMEOUT, try_open(server, &url, protocols)).await {
        Ok(Ok(Some(socket))) => return Ok(socket),
        Ok(Ok(None)) => likely_causes(server),
        Ok(Err(reason)) => return Err(forbidden(reason)),
        Err(_) => format!("timed out after {OPEN_TIMEOUT:?}; {}", likely_causes(server)),
    };
    Err(OpenError::Upgrade { server: server.clone(), hint })
}

/// Returns `None` if the WebSocket does not open, and an error if the browser forbids it.
async fn try_open(server: &ServerUrl, url: &str, protocols: &[&str]) -> Result<Option<WebSocket>, String> {
    let Some(attempt) = Attempt::begin(server).await else { return Ok(None) };

    let socket = match WebSocket::connect(url, protocols) {
        Ok(socket) => socket,
        Err(reason) => {
            attempt.finish(false);
            return Err(reason);
        }
    };

    let has_opened = socket.opened().await;
    attempt.finish(has_opened);
    Ok(has_opened.then_some(socket))
}

fn likely_causes(server: &ServerUrl) -> String {
    if property(&global("navigator"), "onLine") == false && !server.is_loopback() {
        return "the browser is offline; check this device's network connection".to_owned();
    }

    let Some(origin) = global("origin").as_string() else {
        return format!(
            "the likely causes are an unreachable server or an untrusted certificate (Node.js \
             reads additional authorities from NODE_EXTRA_CA_CERTS). {SEED_HINT}"
        );
    };
    let mixed_content = if origin.starts_with("https:") && !server.tls {
        ". Browsers may also block an http:// server in an https:// page as mixed content"
    } else {
        ""
    };

    format!(
        "the browser only shows the cause in its console. The likely causes are an unreachable \
         server, an untrusted certificate (a page cannot use a self-signed one), a disallowed \
         origin ({origin}), or a Content-Security-Policy that lacks the server in connect-src. \
         Open {server}/healthz in this browser to check the first two{mixed_content}. \
         {LOCAL_NETWORK_HINT}. {SEED_HINT}"
    )
}
