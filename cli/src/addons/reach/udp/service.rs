//! The socket by which one flow reaches an offered UDP service.
//!
//! A service at `localhost` may listen at either loopback address. Datagrams go to one of them, so that a service at both gets none twice.
//! When the system reports that the port is closed there, the flow moves to the other address, and repeats its latest datagrams.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::{UdpSocket, lookup_host};
use tokio::sync::{Mutex, watch};

use super::{MAX_LEN, bind};
use crate::addons::reach::local_service::split_address;

/// Most datagrams that are kept for the other address. Together they have at most [`MAX_LEN`] bytes.
const MAX_KEPT: usize = 8;

/// The address of a service, and the one to try if its port is closed there.
#[derive(Clone, Copy)]
pub(super) struct Addresses {
    current: SocketAddr,
    other: Option<SocketAddr>,
}

impl Addresses {
    /// Resolves HOST:PORT. IPv4 is preferred: more services listen there.
    pub(super) async fn resolve(address: &str) -> Option<Self> {
        let (host, port) = split_address(address)?;
        Some(if host.eq_ignore_ascii_case("localhost") {
            Self {
                current: (Ipv4Addr::LOCALHOST, port).into(),
                other: Some((Ipv6Addr::LOCALHOST, port).into()),
            }
        } else {
            Self { current: lookup_host(address).await.ok()?.min_by_key(SocketAddr::is_ipv6)?, other: None }
        })
    }
}

pub(super) struct ServiceSocket {
    socket: watch::Sender<Arc<UdpSocket>>,
    /// Locked while a datagram is sent, and while the socket is replaced.
    route: Mutex<Route>,
}

struct Route {
    addresses: Addresses,
    kept: VecDeque<Vec<u8>>,
}

impl Route {
    fn keep(&mut self, payload: &[u8]) {
        self.kept.extend(self.addresses.other.map(|_| payload.to_vec()));
        while self.kept.len() > MAX_KEPT || self.kept.iter().map(Vec::len).sum::<usize>() > MAX_LEN {
            self.kept.pop_front();
        }
    }
}

impl ServiceSocket {
    pub(super) async fn open(addresses: Addresses) -> io::Result<Self> {
        let socket = watch::Sender::new(connect(addresses.current).await?);
        Ok(Self { socket, route: Mutex::new(Route { addresses, kept: VecDeque::new() }) })
    }

    /// Sends a datagram, or drops it.
    pub(super) async fn send(&self, payload: &[u8]) {
        let mut route = self.route.lock().await;
        route.keep(payload);
        let socket = self.socket.borrow().clone();
        if let Err(error) = socket.send(payload).await {
            self.recover(&mut route, &socket, &error).await;
        }
    }

    /// Appends the service's next datagram to `payload`.
    pub(super) async fn receive(&self, payload: &mut Vec<u8>) {
        let mut sockets = self.socket.subscribe();
        loop {
            let socket = sockets.borrow_and_update().clone();
            let received = tokio::select! {
                received = socket.recv_buf(payload) => received,
                _ = sockets.changed() => continue,
            };
            let Err(error) = received else { return };
            self.recover(&mut *self.route.lock().await, &socket, &error).await;
        }
    }

    /// Moves to the other address if the error says that an earlier datagram has found the port closed.
    async fn recover(&self, route: &mut Route, failed: &Arc<UdpSocket>, error: &io::Error) {
        // Windows reports a closed port as a reset.
        let is_closed = matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset);
        let is_current = Arc::ptr_eq(failed, &self.socket.borrow());
        let Some(other) = route.addresses.other.filter(|_| is_closed && is_current) else { return };
        let Ok(socket) = connect(other).await else { return };
        route.addresses = Addresses { current: other, other: Some(route.addresses.current) };
        while let Some(payload) = route.kept.pop_front() {
            // The port may be closed at both addresses.
            let _ = socket.send(&payload).await;
        }
        self.socket.send_replace(socket);
    }
}

async fn connect(address: SocketAddr) -> io::Result<Arc<UdpSocket>> {
    let own: SocketAddr =
        if address.is_ipv4() { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() };
    let socket = bind(own).await?;
    socket.connect(address).await?;
    Ok(Arc::new(socket))
}
