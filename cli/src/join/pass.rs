//! Supplies a node with passes (JWTs) from `--pass-file` or `--pass-command`.
//!
//! An interactive login takes longer than the SDK waits for its callback. The first pass is
//! therefore fetched before the node starts, and each renewal runs in a task that outlives the
//! call.

use std::future::ready;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use meetpoint::{Builder, NodeId, NodeKey};
use meetpoint_io::file::read_small;
use meetpoint_proto::access::MAX_PASS_BYTES;
use meetpoint_proto::shown;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::args::{NODE_ID_VARIABLE, PassSourceArgs};
use crate::exit::Failure;
use crate::input::jwt;
use crate::os::shell;
use crate::output;

/// When to report that a source is slow. This is shorter than the SDK's timeout for the callback.
const SLOW_AFTER: Duration = Duration::from_secs(15);

type Fetch = AbortOnDropHandle<Result<String, String>>;

/// Fetches the first pass and sets up renewal. Without a pass option, returns `builder` unchanged.
pub(crate) async fn configure(
    builder: Builder,
    args: &PassSourceArgs,
    key_file: Option<&Path>,
) -> Result<Builder, Failure> {
    let source = match (&args.file, &args.command) {
        (Some(file), _) => Source::File(file.clone()),
        (None, Some(line)) => Source::Command { line: line.clone(), limit: args.timeout },
        (None, None) => return Ok(builder),
    };
    let key = key_file.map_or_else(NodeKey::ephemeral, NodeKey::load_or_create);
    let key = key.map_err(|error| Failure::usage(format!("--key: {error}")))?;

    let first = source.fetch_first(key.id()).await.map_err(|error| match key_file {
        Some(_) => Failure::usage(format!("{error} (this node's ID is {})", key.id())),
        None => Failure::usage(error),
    })?;
    if args.file.is_some() && key_file.is_none() {
        return Err(Failure::usage(
            "--pass-file requires --key, because a pass is valid for only one node ID; run `meetpoint \
             passes node-id --key FILE` to create a key and print its ID",
        ));
    }
    source.warn_if_expired(&first);

    let first = AbortOnDropHandle::new(tokio::spawn(ready(Ok(first))));
    let pending = Arc::new(Mutex::new(Some(first)));
    Ok(builder.key(key).pass(move |id| async move { source.resume(&mut *pending.lock().await, id).await }))
}

#[derive(Clone)]
enum Source {
    File(PathBuf),
    Command { line: String, limit: Duration },
}

impl Source {
    async fn fetch_first(&self, id: NodeId) -> Result<String, String> {
        let mut fetch = Box::pin(self.clone().fetch(id));
        if let Ok(outcome) = timeout(SLOW_AFTER, &mut fetch).await {
            return outcome;
        }

        output::warn(self.still_waiting());
        fetch.await
    }

    /// Waits for the pending fetch or starts a new one, so that a user never sees two prompts.
    async fn resume(&self, pending: &mut Option<Fetch>, id: NodeId) -> Result<String, String> {
        let fetch =
            pending.get_or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(self.clone().fetch(id))));
        let outcome = timeout(SLOW_AFTER, fetch).await.map_err(|_| self.still_waiting())?;

        *pending = None;
        outcome.map_err(|error| error.to_string())?
    }

    async fn fetch(self, id: NodeId) -> Result<String, String> {
        let bytes = match &self {
            Self::File(file) => read(file.clone()).await,
            Self::Command { line, limit } => run(line, *limit, id).await,
        };

        let pass = bytes.and_then(|bytes| parse(&bytes));
        pass.map_err(|error| format!("failed to get a pass from {}: {error}", self.flag()))
    }

    /// This is not an error, because only the server's clock counts.
    fn warn_if_expired(&self, pass: &str) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();

        if let Some(age) = jwt::expiry(pass).and_then(|expiry| now.checked_sub(expiry)) {
            output::warn(format_args!("the pass from {} expired {age} s ago; get a new one", self.flag()));
        }
    }

    fn still_waiting(&self) -> String {
        format!("still waiting for a pass from {}", self.flag())
    }

    /// Describes the source. A command line is omitted, because it often contains credentials.
    fn flag(&self) -> String {
        match self {
            Self::File(file) if jwt::is_jwt(&file.to_string_lossy()) => {
                "--pass-file (specify the path to a file, not the JWT itself)".to_owned()
            }
            Self::File(file) => format!("--pass-file {}", shown::secret_file(file)),
            Self::Command { .. } => "--pass-command".to_owned(),
        }
    }
}

async fn read(file: PathBuf) -> Result<Vec<u8>, String> {
    let read = spawn_blocking(move || read_small(&file)).await.map_err(|error| error.to_string())?;
    read.map_err(|error| error.to_string())
}

async fn run(line: &str, limit: Duration, id: NodeId) -> Result<Vec<u8>, String> {
    match timeout(limit, shell::capture(line, NODE_ID_VARIABLE, &id.to_string())).await {
        Ok(Ok((status, output))) if status.success() => Ok(output),
        Ok(Ok((status, _))) => Err(format!("the command failed ({status})")),
        Ok(Err(error)) => Err(format!("the shell failed: {error}")),
        Err(_) => {
            Err(format!("the command did not finish within {limit:?}; use --pass-timeout to wait longer"))
        }
    }
}

fn parse(bytes: &[u8]) -> Result<String, String> {
    let pass = jwt::extract(bytes)?;
    if pass.len() > MAX_PASS_BYTES {
        return Err(format!(
            "the JWT is {} bytes long (limit {MAX_PASS_BYTES}); configure its issuer to include fewer claims",
            pass.len()
        ));
    }
    Ok(pass)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_login_continues_across_calls() {
        let source = Source::File(PathBuf::new());
        let id = NodeId::from_bytes([1; 32]);
        let login = tokio::spawn(async {
            tokio::time::sleep(SLOW_AFTER * 3 / 2).await;
            Ok("pass".to_owned())
        });
        let mut pending = Some(AbortOnDropHandle::new(login));

        assert_eq!(source.resume(&mut pending, id).await, Err(source.still_waiting()));
        assert_eq!(source.resume(&mut pending, id).await.as_deref(), Ok("pass"));
        assert!(pending.is_none());
    }
}
