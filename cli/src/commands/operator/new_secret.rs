//! Adds a cluster secret or a relay secret, which is either read from `--secret-file` or generated
//! by the server.
//!
//! For backward compatibility, the path can also be set with `MEETPOINT_SECRET_FILE`. However,
//! replicated servers accept the same variable for their shared Raft secret, so it is ignored when
//! the command runs in the environment of such a server.

use std::path::Path;

use meetpoint_server::{FORMER_SECRET_FILE, Setting};
use serde_json::Value;

use super::client::Client;
use crate::exit::Failure;
use crate::input::secret_file;
use crate::output;

/// How a failure shows the problem code with which a server rejects its own secret.
const REJECTION: &str = "[raft_secret]";

/// Posts `body` to `path`, with the secret from `file` if there is one.
pub(super) async fn add(
    client: &Client,
    path: &str,
    body: Value,
    file: Option<&Path>,
    settings: &[Setting],
) -> Result<Value, Failure> {
    let post = async |secret: Option<String>| {
        let mut body = body.clone();
        body["secret"] = secret.into();
        client.post(path, &body).await
    };
    let is_ambiguous = settings.iter().any(|setting| setting.env.as_deref() == Some(FORMER_SECRET_FILE));
    // The server is not asked in this case, because earlier releases would accept their own secret.
    let is_beside_server = std::env::var_os("MEETPOINT_RAFT_ADDR").is_some_and(|addr| !addr.is_empty());

    if !(is_ambiguous && is_beside_server) {
        match post(secret_file::read_given("--secret-file", file)?).await {
            Err(failure) if is_ambiguous && failure.message().contains(REJECTION) => {}
            outcome => return outcome,
        }
    }

    output::warn(format_args!(
        "ignoring {FORMER_SECRET_FILE} because it holds the secret of the replicated \
         servers; generating a new secret instead (use --secret-file to provide your own)"
    ));
    post(None).await
}
