//! The accept loops of a replicated server: for clients while it does not lead, and for other
//! servers.

use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_io::tasks::Tasks;
use meetpoint_raft::{Consensus, Handler};
use meetpoint_relay::ConnectionPermit;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tracing::trace;

use crate::net::gate::Gate;

/// The connections at `--raft-addr` that have not proven the secret yet.
const MAX_UNPROVEN: usize = 16_384;
/// The same for one source. Several servers may share an address, and each opens about a dozen
/// connections after an election.
const MAX_UNPROVEN_PER_SOURCE: usize = 256;

/// Serves each client in a task of `tasks`. Open connections continue after this is dropped.
pub(super) async fn clients<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    gate: &Gate,
    tasks: &Tasks,
    serve: impl FnOnce(TcpStream, SocketAddr, ConnectionPermit) -> F + Clone + Send + 'static,
) {
    loop {
        let (mut stream, peer, mut permit) = gate.accept(&listener).await;
        let gate = gate.clone();
        let serve = serve.clone();
        tasks.spawn("connection", async move {
            match gate.identify(&mut stream, peer, &mut permit).await {
                Ok(client) => serve(stream, client, permit).await,
                Err(error) => trace!(%peer, %error, "connection closed before the first request"),
            }
        });
    }
}

/// Serves other servers until `tasks` are stopped.
pub(super) fn spawn_for_servers(
    listener: TcpListener,
    consensus: Consensus,
    tls: TlsAcceptor,
    handler: Arc<dyn Handler>,
    tasks: &Tasks,
) {
    let gate = Gate::new(MAX_UNPROVEN, MAX_UNPROVEN_PER_SOURCE, &[]);
    let stop = tasks.stop();
    tasks.spawn_essential("Raft listener", async move {
        while let Some((stream, peer, permit)) = stop.run_until_cancelled(gate.accept(&listener)).await {
            consensus.accept(stream, peer, tls.clone(), Arc::clone(&handler), permit);
        }
    });
}
