//! The side that offers a UDP port.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use meetpoint::Connection;
use parking_lot::Mutex;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{interval, timeout};

use super::flows::Flows;
use super::parts::Reassembler;
use super::service::{Addresses, ServiceSocket};
use super::{FlowSender, IDLE_CHECK_INTERVAL, MAX_LEN};
use crate::addons::reach::answer::{ANSWER_TIMEOUT, refuse};
use crate::addons::reach::offer_table::OfferTable;
use crate::addons::reach::offer_user::OfferUser;
use crate::addons::reach::wire::{self, Ask, OpenResponse};
use crate::args::Address;

/// Serves a connection, which uses one offer.
pub(in crate::addons::reach) async fn serve_user(table: Arc<OfferTable>, connection: Connection) {
    if let Err(error) = serve(&table, &connection).await {
        tracing::debug!(peer = connection.peer_name(), %error, "connection to UDP service closed");
    }
}

async fn serve(table: &Arc<OfferTable>, connection: &Connection) -> io::Result<()> {
    let (mut send, mut recv) = timeout(ANSWER_TIMEOUT, connection.accept_bi()).await??;
    let Ask::Open(offer) = timeout(ANSWER_TIMEOUT, wire::read(&mut recv)).await?? else {
        return refuse(
            &mut send,
            "unsupported request: expected a request to connect to a service".to_owned(),
        )
        .await;
    };
    let user = OfferUser::from(connection);
    let opened = match table.take(&user, &offer) {
        Ok((in_use, Address::Udp(address))) => match Addresses::resolve(&address).await {
            Some(found) => Ok((in_use, found)),
            None => Err(format!("failed to connect to offer {offer}: could not resolve {address}")),
        },
        Ok(_) => Err(format!("{offer} is not a UDP port; remove the `udp:` prefix")),
        Err(reason) => Err(reason),
    };
    match opened {
        Ok((in_use, address)) => {
            wire::write(&mut send, &OpenResponse::Opened).await?;
            tokio::select! {
                ended = carry(connection, address) => ended,
                error = user.denied(&in_use.offers) => Err(error),
            }
        }
        Err(reason) => refuse(&mut send, reason).await,
    }
}

/// The flows of a user, each with a socket of its own.
type Sockets = Flows<Socket>;

/// The socket of a flow. Dropping this aborts the task that forwards its answers.
struct Socket {
    socket: Arc<ServiceSocket>,
    answers: AbortHandle,
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.answers.abort();
    }
}

/// Passes datagrams on until the connection ends.
async fn carry(connection: &Connection, addresses: Addresses) -> io::Result<()> {
    let out = Arc::new(FlowSender::new(connection));
    let flows = Arc::new(Mutex::new(Sockets::default()));
    let (mut answers, mut reassembler) = (JoinSet::new(), Reassembler::default());
    let mut idle_check = interval(IDLE_CHECK_INTERVAL);
    loop {
        tokio::select! {
            part = connection.read_datagram() => {
                let part = part?;
                let Some((flow, payload)) = reassembler.take(&part) else { continue };
                if !flows.lock().has(flow) {
                    let Ok(socket) = ServiceSocket::open(addresses).await else { continue };
                    let socket = Arc::new(socket);
                    let answers = answers.spawn(answer(flow, socket.clone(), flows.clone(), out.clone()));
                    flows.lock().begin(Instant::now(), flow, Socket { socket, answers });
                }
                let socket = flows.lock().heard(Instant::now(), flow).map(|known| known.socket.clone());
                if let Some(socket) = socket {
                    socket.send(&payload).await;
                }
            }
            _ = idle_check.tick() => {
                flows.lock().end_silent(Instant::now());
                while answers.try_join_next().is_some() {}
            }
        }
    }
}

/// Forwards the offered service's answers to a flow.
async fn answer(flow: u32, socket: Arc<ServiceSocket>, flows: Arc<Mutex<Sockets>>, out: Arc<FlowSender>) {
    let mut payload = Vec::with_capacity(MAX_LEN);
    loop {
        payload.clear();
        socket.receive(&mut payload).await;
        flows.lock().heard(Instant::now(), flow);
        if out.send(flow, &payload).is_err() {
            return;
        }
    }
}
