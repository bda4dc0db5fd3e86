//! Runs the server on a dedicated runtime.
//!
//! Because the server does not depend on the test's runtime, `Drop` can wait for it to shut down,
//! even on a single-threaded runtime or during a panic.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::{fs, io};

use meetpoint_server::{ServeConfig, Server};
use tokio::runtime::{self, Handle, Runtime};
use tokio_util::sync::CancellationToken;

use crate::error::Error;

const THREAD_NAME: &str = "meetpoint-test-server";
/// Tests run in parallel, so one worker per core for each server would be wasteful.
const WORKER_THREADS: usize = 2;

/// The thread that owns the server. Dropping it stops the server and waits for it.
pub(crate) struct ServerThread {
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

/// The address, credentials and runtime of a running server.
pub(crate) struct ServerAccess {
    pub(crate) addr: SocketAddr,
    pub(crate) join_token: String,
    pub(crate) admin_token: String,
    pub(crate) runtime: Handle,
}

impl ServerThread {
    /// Starts the server, and blocks until it is listening.
    pub(crate) fn start(config: ServeConfig) -> Result<(Self, ServerAccess), Error> {
        let (report, started) = mpsc::channel();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let run = move || {
            let runtime = new_runtime().map_err(Error::start);
            let result = runtime.and_then(|runtime| runtime.block_on(serve(config, &report, stopped)));
            if let Err(error) = result {
                let _ = report.send(Err(error));
            }
        };

        let thread = thread::Builder::new().name(THREAD_NAME.to_owned()).spawn(run);
        let owner = Self { stop, thread: Some(thread.map_err(Error::start)?) };
        let access = started.recv().map_err(|_| Error::start("its thread panicked"))??;
        Ok((owner, access))
    }
}

impl Drop for ServerThread {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the panic hook has already reported it.
            let _ = thread.join();
        }
    }
}

fn new_runtime() -> io::Result<Runtime> {
    runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .thread_name(THREAD_NAME)
        .enable_all()
        .build()
}

/// Serves until `stop` is canceled. Only startup errors are returned.
async fn serve(
    config: ServeConfig,
    report: &mpsc::Sender<Result<ServerAccess, Error>>,
    stop: CancellationToken,
) -> Result<(), Error> {
    let given_token = config.admin_token.clone();
    let token_file = config.data.join("admin-token");
    let server = Server::bind(config).await.map_err(Error::start)?;

    let admin_token = match given_token {
        Some(given) => given.secret.reveal().to_owned(),
        None => fs::read_to_string(token_file).map_err(Error::start)?.trim().to_owned(),
    };
    let Some(join_token) = &server.info().join_token else {
        return Err(Error::start("its join token was revoked; use an empty directory for --data"));
    };
    let _ = report.send(Ok(ServerAccess {
        addr: server.info().http,
        join_token: join_token.reveal().to_owned(),
        admin_token,
        runtime: Handle::current(),
    }));

    if let Err(error) = server.run(stop).await {
        tracing::error!(%error, "test server failed");
    }
    Ok(())
}
