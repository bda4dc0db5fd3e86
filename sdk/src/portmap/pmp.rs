//! Port mapping using PCP (RFC 6887), with a fallback to NAT-PMP (RFC 6886).
//!
//! The router is probed with both protocols concurrently, because many routers silently ignore
//! protocols they do not support.
//!
//! Every response includes the age of the router's mapping table ([`Epoch`]), which is reset when
//! the router restarts. A router also announces a restart by multicast. That announcement can be
//! lost, so the router is polled once a minute as well.

use std::future::pending;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, Type};
use thiserror::Error;
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::MIN_CHECK_INTERVAL;
use super::messages::{
    self, Epoch, HELLO, Header, MAP, MAX_LEN, Mapped, Nonce, Protocol, UNSUPPORTED_VERSION,
};
use crate::network::egress::Egress;
use crate::network::interfaces;

/// The port at which routers answer to both protocols.
const ROUTER_PORT: u16 = 5_351;
/// The port at which hosts receive a router's restart announcements (RFC 6886, section 3.2.1; RFC 6887, section 14.1.2).
const HOST_PORT: u16 = 5_350;
/// When a request is sent and resent, and when it times out, counted from the first send. The times are short because the router
/// is one hop away.
const SEND_TIMES: [Duration; 3] = [Duration::ZERO, Duration::from_millis(250), Duration::from_millis(750)];
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1_750);
/// How long a router that has answered by NAT-PMP may take to answer by PCP. If it knows both, it answers to both at
/// once.
const PCP_TIMEOUT: Duration = Duration::from_millis(100);

/// Why there is no mapping.
#[derive(Debug, Error)]
pub(super) enum PmpError {
    /// The node has no address towards the router.
    #[error("no local address to map")]
    Nothing,
    /// No socket, or the router can't be reached.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Nothing answered.
    #[error("no response to PCP or NAT-PMP requests")]
    NoAnswer,
    /// The router refuses, by this result code (RFC 6887, section 7.4; RFC 6886, section 3.5).
    #[error("the router rejected the {0} request with result code {1}")]
    Refused(Protocol, u16),
    /// The router has no address on the internet.
    #[error("the router is not connected to the internet")]
    NotConnected,
}

/// Where a router answers, and where it announces itself.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    router: SocketAddr,
    host: u16,
}

impl From<IpAddr> for Ports {
    fn from(router: IpAddr) -> Self {
        Self { router: SocketAddr::new(router, ROUTER_PORT), host: HOST_PORT }
    }
}

/// Asks one router.
#[derive(Debug)]
pub(super) struct Client {
    socket: UdpSocket,
    router: SocketAddr,
    local: IpAddr,
    egress: Arc<Egress>,
}

impl Client {
    pub(super) async fn new(egress: &Arc<Egress>, ports: Ports) -> Result<Self, PmpError> {
        let router = ports.router;
        let local = interfaces::source_towards(router).ok_or(PmpError::Nothing)?;
        let socket = UdpSocket::bind((local, 0)).await?;
        Ok(Self { socket, router, local, egress: Arc::clone(egress) })
    }

    /// Sends and resends the requests until `read` accepts a response, or until the timeout.
    pub(super) async fn ask<T>(
        &self,
        requests: &[Vec<u8>],
        mut read: impl FnMut(Header, &[u8]) -> Option<T>,
    ) -> Option<T> {
        let started = Instant::now();
        let mut buffer = [0; MAX_LEN + 1];
        for copy in 0..SEND_TIMES.len() {
            for request in requests {
                // The network may be unreachable at this moment; the request is resent.
                let _ = self.egress.send_to(&SockRef::from(&self.socket), self.router, request);
            }
            let until = started + SEND_TIMES.get(copy + 1).copied().unwrap_or(ANSWER_TIMEOUT);
            while let Ok(received) = timeout_at(until, self.socket.recv_from(&mut buffer)).await {
                // Ignore errors, which are late ICMP reports, and datagrams from other senders.
                let Some((len, _)) = received.ok().filter(|(_, source)| *source == self.router) else {
                    continue;
                };
                let header = messages::header(&buffer[..len]);
                if let Some(found) = header.and_then(|header| read(header, &buffer[..len])) {
                    return Some(found);
                }
            }
        }
        None
    }

    /// Encodes the request that probes for the router.
    pub(super) fn hello_of(&self, protocol: Protocol) -> Vec<u8> {
        messages::hello(protocol, self.local)
    }

    /// Asks whether the router is there, by any of these protocols.
    async fn hello(&self, protocols: &[Protocol]) -> Option<Hello> {
        let requests: Vec<_> = protocols.iter().map(|protocol| self.hello_of(*protocol)).collect();
        let read = |header: Header, answer: &[u8]| {
            // A router that knows NAT-PMP only answers PCP like this (RFC 6887, section 9), and NAT-PMP too.
            let is_known = protocols.contains(&header.protocol) && header.result != UNSUPPORTED_VERSION;
            (is_known && header.opcode == HELLO).then(|| Hello {
                protocol: header.protocol,
                external: messages::external(answer)
                    .filter(|_| header.protocol == Protocol::NatPmp && header.result == 0),
                epoch: Epoch { epoch_s: header.epoch_s, at: Instant::now() },
            })
        };
        self.ask(&requests, read).await
    }

    /// The newest protocol that the router knows.
    async fn meet(&self) -> Option<Hello> {
        let first = self.hello(&[Protocol::Pcp, Protocol::NatPmp]).await?;
        if first.protocol == Protocol::Pcp {
            return Some(first);
        }
        let pcp = timeout(PCP_TIMEOUT, self.hello(&[Protocol::Pcp])).await;
        Some(pcp.ok().flatten().unwrap_or(first))
    }
}

/// A router that has answered.
#[derive(Debug)]
struct Hello {
    protocol: Protocol,
    /// The router's address on the internet; only NAT-PMP says it here.
    external: Option<IpAddr>,
    epoch: Epoch,
}

/// A mapping.
#[derive(Debug)]
pub(super) struct Lease {
    client: Client,
    protocol: Protocol,
    nonce: Nonce,
    /// The node's own port.
    port: u16,
    /// The external address that the router maps to the port.
    external: SocketAddr,
    /// The lifetime that is asked for, and the one that the router has granted.
    asked_s: u32,
    granted_s: u32,
    epoch: Epoch,
    /// Receives the router's restart announcements; `None` if the port could not be bound.
    announcements: Option<UdpSocket>,
}

impl Lease {
    /// Requests a mapping, preferably with the same external port.
    pub(super) async fn ask(
        egress: &Arc<Egress>,
        ports: Ports,
        port: u16,
        lifetime: Duration,
    ) -> Result<Self, PmpError> {
        if port == 0 {
            return Err(PmpError::Nothing);
        }
        let client = Client::new(egress, ports).await?;
        let Hello { protocol, external, epoch } = client.meet().await.ok_or(PmpError::NoAnswer)?;
        let mut nonce = [0; 12];
        getrandom::fill(&mut nonce).map_err(io::Error::other)?;
        let announcements = listen(ports.host)
            .inspect_err(|error| tracing::debug!(%error, "failed to listen for router announcements"))
            .ok();
        let asked_s = u32::try_from(lifetime.as_secs()).unwrap_or(u32::MAX);
        let external = SocketAddr::new(external.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), port);
        let mut lease =
            Self { client, protocol, nonce, port, external, asked_s, granted_s: 0, epoch, announcements };
        lease.map().await?;
        Ok(lease)
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.external
    }

    pub(super) fn lifetime(&self) -> Duration {
        Duration::from_secs(self.granted_s.into())
    }

    /// Renews the mapping. The external address may change.
    pub(super) async fn renew(&mut self) -> Result<(), PmpError> {
        if self.protocol == Protocol::NatPmp {
            let hello = self.client.hello(&[self.protocol]).await.ok_or(PmpError::NoAnswer)?;
            self.external.set_ip(hello.external.ok_or(PmpError::NotConnected)?);
        }
        self.map().await
    }

    pub(super) async fn remove(mut self) -> Result<(), PmpError> {
        self.request(0).await.map(|_| ())
    }

    /// Returns whether the router has lost its mappings or has another address.
    pub(super) async fn is_lost(&mut self) -> bool {
        // A silent router may be restarting. The epoch in its next response will show that.
        let Some(hello) = self.client.hello(&[self.protocol]).await else { return false };
        let has_ended = self.epoch.has_ended(self.protocol, hello.epoch);
        self.epoch = hello.epoch;
        has_ended || (self.protocol == Protocol::NatPmp && hello.external != Some(self.external.ip()))
    }

    /// Waits for a multicast announcement from the router.
    pub(super) async fn announced(&self) {
        let Some(socket) = &self.announcements else { return pending().await };
        loop {
            match socket.recv_from(&mut [0; MAX_LEN]).await {
                Ok((_, source)) if source.ip() == self.client.router.ip() => return,
                Ok(_) => {}
                Err(_) => sleep(MIN_CHECK_INTERVAL).await,
            }
        }
    }

    async fn map(&mut self) -> Result<(), PmpError> {
        let mapped = self.request(self.asked_s).await?;
        let external = mapped.external.unwrap_or(self.external.ip());
        if external.is_unspecified() {
            return Err(PmpError::NotConnected);
        }
        self.external = SocketAddr::new(external, mapped.port);
        self.granted_s = mapped.lifetime_s;
        Ok(())
    }

    /// Requests the mapping. Lifetime 0 deletes it.
    async fn request(&mut self, lifetime_s: u32) -> Result<Mapped, PmpError> {
        let Self { client, protocol, nonce, port, external, .. } = self;
        let request = messages::map(*protocol, client.local, nonce, *port, *external, lifetime_s);
        let read = |header: Header, answer: &[u8]| {
            if (header.protocol, header.opcode) != (*protocol, MAP) {
                return None;
            }
            let epoch = Epoch { epoch_s: header.epoch_s, at: Instant::now() };
            let mapped = match header.result {
                0 => Ok(messages::mapped(*protocol, answer, nonce, *port)?),
                result => Err(PmpError::Refused(*protocol, result)),
            };
            Some((epoch, mapped))
        };
        let (epoch, mapped) = client.ask(&[request], read).await.ok_or(PmpError::NoAnswer)?;
        self.epoch = epoch;
        mapped
    }
}

/// Binds the announcement port with `SO_REUSEADDR`, because several programs on one machine may listen.
fn listen(port: u16) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
    socket.set_reuse_address(true)?;
    // BSD sockets only share a wildcard address with this option (RFC 6886, section 3.2.1).
    #[cfg(any(target_vendor = "apple", target_os = "freebsd", target_os = "netbsd", target_os = "openbsd"))]
    socket.set_reuse_port(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).into())?;
    UdpSocket::from_std(socket.into())
}

#[cfg(test)]
pub(super) mod model;
