//! The accept loop for the connections of clients and of other servers.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tracing::warn;

use crate::tasks::Tasks;

/// The maximum number of open connections of a listener that holds no nodes.
const MAX_CONNECTIONS: usize = 22_000;
/// The pause after a failed accept, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections until it is dropped, and serves each in a task of `tasks`. Open connections continue after the drop.
pub async fn accept_each<F>(
    listener: TcpListener,
    tasks: &Tasks,
    serve: impl Fn(TcpStream, SocketAddr) -> F + Send,
) where
    F: Future<Output = ()> + Send + 'static,
{
    accept_up_to(MAX_CONNECTIONS, listener, tasks, serve).await;
}

/// Like [`accept_each`], with at most `max_connections` open at a time.
pub async fn accept_up_to<F>(
    max_connections: usize,
    listener: TcpListener,
    tasks: &Tasks,
    serve: impl Fn(TcpStream, SocketAddr) -> F + Send,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let permits = Arc::new(Semaphore::new(max_connections));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, from)) => {
                let served = serve(stream, from);
                tasks.spawn("connection", async move {
                    let _permit = permit;
                    served.await;
                });
            }
            Err(error) => {
                warn!(%error, "accepting a connection failed; check the limit of open files");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}
