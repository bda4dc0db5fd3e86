//! Accepts TCP connections, with error handling shared by all listeners.

use std::io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tracing::{trace, warn};

/// The pause after `accept` has failed, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Returns the next connection. Errors are logged and retried. This function is cancel safe.
pub async fn next_connection(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        let error = match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => error,
        };

        if matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted) {
            trace!(%error, "connection closed before it was accepted");
        } else {
            warn!(%error, "failed to accept connection; check the open file limit");
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}
