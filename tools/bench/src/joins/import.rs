//! An import into a log at full rate. It has its own thread and runtime, so that no joining node waits behind its tasks.

use std::time::Instant;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use meetpoint::Node;
use meetpoint::logs::Settings;
use meetpoint_proto::logs::MAX_OPEN_CHANGES;
use meetpoint_test_support::binary::Server;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::HarnessError;

const ENTRY_BYTES: usize = 8_000;
/// Older entries are removed, so that a long run does not fill the disk.
const LOG_BYTES: u64 = 256 << 20;

pub(super) struct Import {
    running: DropGuard,
    task: JoinHandle<Result<f64, HarnessError>>,
}

impl Import {
    /// Returns when the first entry is stored.
    pub(super) async fn start(server: &Server) -> Self {
        let url = server.url();
        let token = server.join_token();
        let stop = CancellationToken::new();
        let running = stop.clone().drop_guard();
        let (started, has_started) = oneshot::channel();
        let task = spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(HarnessError::io("the runtime"))?.block_on(import(&url, &token, started, &stop))
        });
        // `finish` reports a failure.
        let _ = has_started.await;
        Self { running, task }
    }

    /// Ends the import, and returns its bytes a second.
    pub(super) async fn finish(self) -> Result<f64, HarnessError> {
        drop(self.running);
        self.task.await?
    }
}

async fn import(
    url: &str,
    token: &str,
    started: oneshot::Sender<()>,
    stop: &CancellationToken,
) -> Result<f64, HarnessError> {
    // This runs outside the lab, and must not open ports on a real router.
    let node = Node::builder(url).name("importer").join_token(token).port_mapping(false).start().await?;
    let log = node.logs().open_with("import", Settings::default().max_bytes(LOG_BYTES)).await?;
    let payload = Bytes::from(vec![b'x'; ENTRY_BYTES]);
    log.append(payload.clone()).await?;
    let _ = started.send(());
    let began = Instant::now();
    let appends = std::iter::repeat_with(|| log.append(payload.clone())).take_while(|_| !stop.is_cancelled());
    let mut appends = stream::iter(appends).buffer_unordered(MAX_OPEN_CHANGES);
    let mut bytes = 0;
    while let Some(appended) = appends.next().await {
        appended?;
        bytes += ENTRY_BYTES;
    }
    Ok(bytes as f64 / began.elapsed().as_secs_f64())
}
