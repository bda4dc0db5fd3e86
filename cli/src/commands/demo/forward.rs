//! Forwards a loopback port on the host to the demo server, which runs in a network namespace.

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::Either;
use meetpoint_lab::Host;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::exit::Failure;
use crate::log::target;

/// Pause after a failed accept, because the next one may fail at once for the same reason.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Returns the address at which a browser on this machine reaches the server, and the future that forwards its connections. Without a
/// namespace, the address is the server's own.
pub(super) async fn open(
    host: Option<Host>,
    http: SocketAddr,
) -> Result<(SocketAddr, impl Future<Output = Infallible>), Failure> {
    let Some(host) = host else { return Ok((http, Either::Left(pending()))) };
    let listener = TcpListener::bind("127.0.0.1:0").await.map_err(Failure::failed)?;
    let ui = listener.local_addr().map_err(Failure::failed)?;
    Ok((ui, Either::Right(accept(listener, host, http))))
}

async fn accept(listener: TcpListener, host: Host, http: SocketAddr) -> Infallible {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok((browser, _)) => {
                connections.spawn(carry(browser, host.clone(), http));
            }
            Err(error) => {
                tracing::warn!(target: target::DEMO_FORWARD, %error, "failed to accept browser connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
}

async fn carry(mut browser: TcpStream, host: Host, http: SocketAddr) {
    let connect = move || host.run_in(|| std::net::TcpStream::connect(http));
    let Ok(Ok(Ok(server))) = tokio::task::spawn_blocking(connect).await else { return };
    let ready = server.set_nonblocking(true).and_then(|()| TcpStream::from_std(server));
    let Ok(mut server) = ready else { return };
    // Each side may close the connection at any time.
    let _ = tokio::io::copy_bidirectional(&mut browser, &mut server).await;
}
