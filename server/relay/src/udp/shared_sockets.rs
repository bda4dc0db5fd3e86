//! Opens the sockets of the shared relay ports and distributes them to the shards.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::sync::Arc;

use meetpoint_turn::{Family, RelayIp, ShardId, SharedSocket};

use super::StunError;
use super::inbox::{Inboxes, Message, SharedHandle};
use crate::sockets::bind_shared;

/// Keeps the shared ports bound to the relay's current addresses.
pub(crate) struct SharedSockets {
    ports: RangeInclusive<u16>,
    /// The address of the current sockets of each family.
    bound: [Option<IpAddr>; 2],
    /// The sockets that the shards have not received yet.
    pending: Vec<(Family, u16, Arc<UdpSocket>)>,
}

impl SharedSockets {
    pub(crate) const fn new(ports: RangeInclusive<u16>) -> Self {
        Self { ports, bound: [None; 2], pending: Vec::new() }
    }

    /// Opens the ports on each of these addresses, unless they are open there already.
    pub(crate) fn bind(&mut self, ips: [Option<RelayIp>; 2]) -> Result<(), StunError> {
        for RelayIp { bind: ip, .. } in ips.into_iter().flatten() {
            let family = Family::of(ip);
            if self.bound[family.index()] == Some(ip) {
                continue;
            }

            let mut sockets = Vec::new();
            for port in self.ports.clone() {
                let addr = SocketAddr::new(ip, port);
                let socket = bind_shared(addr).map_err(|error| StunError::SharedPort { addr, error })?;
                sockets.push((family, port - self.ports.start(), Arc::new(socket)));
            }

            self.pending.append(&mut sockets);
            self.bound[family.index()] = Some(ip);
        }
        Ok(())
    }

    /// Sends the new sockets to all shards, which close the ones that these replace.
    pub(crate) async fn distribute(&mut self, inboxes: &Inboxes) {
        let shards = inboxes.iter().count() as u8;

        for (family, offset, socket) in std::mem::take(&mut self.pending) {
            let SharedSocket { id, reader } = SharedSocket::new(family, offset, shards);
            for (inbox, shard) in inboxes.iter().zip(0..) {
                let handle =
                    SharedHandle { id, socket: Arc::clone(&socket), is_reader: reader == ShardId(shard) };
                // Sending only fails if the shard's thread has exited, which stops the server.
                let _ = inbox.send(Message::SharedSocket(handle)).await;
            }
        }
    }
}
