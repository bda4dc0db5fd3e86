//! A local UDP port that is forwarded to the offer of another node.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint::{Connection, Protocol};
use tokio::net::UdpSocket;
use tokio::time::{interval, sleep, timeout};

use super::flows::{Flows, MAX_FLOWS};
use super::parts::Reassembler;
use super::{FlowSender, IDLE_CHECK_INTERVAL, MAX_LEN};
use crate::addons::reach::CONNECT_TIMEOUT;
use crate::addons::reach::wire::{self, Ask};
use crate::args::Target;

/// Delay after a failure. Datagrams that arrive meanwhile are dropped.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Forwards datagrams until the future is dropped. The connection is open only while there are flows.
pub(in crate::addons::reach) async fn listen(
    protocol: Protocol,
    socket: UdpSocket,
    target: Target,
    warn: impl Fn(String),
) {
    loop {
        let carried = async {
            // The socket's buffer holds the datagrams until there is a connection.
            socket.readable().await?;
            let late = |_| {
                io::Error::other(format!("timed out connecting to {} after {CONNECT_TIMEOUT:?}", target.node))
            };
            let connection = timeout(CONNECT_TIMEOUT, open(&protocol, &target)).await.map_err(late)??;
            let ended = carry(&socket, &connection).await;
            connection.close(0, "no active flows");
            ended
        };
        if let Err(error) = carried.await {
            warn(format!("failed to forward datagrams to {target}: {error}"));
            sleep(RETRY_DELAY).await;
            while socket.try_recv_from(&mut [0]).is_ok() {}
        }
    }
}

/// Waits for the node, and asks for the offer.
async fn open(protocol: &Protocol, target: &Target) -> io::Result<Connection> {
    let connection = protocol.connect_when_present(&*target.node).await.map_err(io::Error::other)?;
    let (mut send, mut recv) = connection.open_bi().await?;
    wire::write(&mut send, &Ask::Open(target.offer.clone())).await?;
    wire::opened(&mut recv).await?;
    Ok(connection)
}

/// Passes datagrams on until all flows have ended.
async fn carry(socket: &UdpSocket, connection: &Connection) -> io::Result<()> {
    let (out, mut reassembler, mut senders) =
        (FlowSender::new(connection), Reassembler::default(), Senders::default());
    let mut idle_check = interval(IDLE_CHECK_INTERVAL);
    let mut payload = vec![0; MAX_LEN];
    loop {
        tokio::select! {
            received = socket.recv_from(&mut payload) => match received {
                Ok((len, from)) => out.send(senders.flow(Instant::now(), from), &payload[..len])?,
                // Windows reports here that an earlier answer found no program.
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {}
                Err(error) => return Err(error),
            },
            part = connection.read_datagram() => {
                if let Some((flow, payload)) = reassembler.take(&part?)
                    && let Some(sender) = senders.flows.heard(Instant::now(), flow)
                {
                    // The program may have gone.
                    let _ = socket.send_to(&payload, sender).await;
                }
            }
            _ = idle_check.tick() => if senders.all_silent(Instant::now()) {
                return Ok(());
            },
        }
    }
}

/// The programs that send to the port, each of which is a flow.
#[derive(Default)]
struct Senders {
    flows: Flows<SocketAddr>,
    numbers: HashMap<SocketAddr, u32>,
    next: u32,
}

impl Senders {
    /// The number of a sender's flow, which may begin now.
    fn flow(&mut self, now: Instant, sender: SocketAddr) -> u32 {
        let known = self.numbers.get(&sender).copied();
        if let Some(number) = known.filter(|number| self.flows.heard(now, *number).is_some()) {
            return number;
        }
        let number = self.next;
        self.next = self.next.wrapping_add(1);
        if let Some(ended) = self.flows.begin(now, number, sender) {
            self.numbers.remove(&ended);
        }
        self.numbers.insert(sender, number);
        number
    }

    /// Removes idle flows. Returns whether there were flows and none is left.
    fn all_silent(&mut self, now: Instant) -> bool {
        self.flows.end_silent(now);
        self.numbers.retain(|_, number| self.flows.has(*number));
        debug_assert!(self.numbers.len() <= MAX_FLOWS, "every number must belong to a flow");
        self.next > 0 && self.flows.is_empty()
    }
}
