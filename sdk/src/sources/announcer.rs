//! Announces a server on the LAN, so that nodes can find it using the `Multicast` or `Mdns` source.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use thiserror::Error;
use tokio::time::{MissedTickBehavior, interval};

use super::MulticastGroup;
use super::announcement::{Announcement, MAX_LEN, local_addrs};

/// Between two announcements. A new node waits half as long on average.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest interval that may be set.
const MIN_ANNOUNCE_INTERVAL: Duration = Duration::from_millis(100);
/// An announcement stays on its link.
const TTL: u32 = 1;

/// An error that prevents an [`Announcer`] from announcing a server.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AnnouncerError {
    /// The multicast socket could not be set up, or the network interfaces could not be listed.
    #[error("multicast is not available on this machine: {0}")]
    Io(io::Error),
    /// The encoded announcement exceeds the limit of 1,200 bytes.
    #[error("announcement is too large (limit {MAX_LEN} bytes)")]
    TooLong,
    /// The mDNS daemon could not be started, or the service could not be registered.
    #[cfg(feature = "mdns")]
    #[error("mDNS error: {0}")]
    Mdns(mdns_sd::Error),
}

#[cfg(feature = "mdns")]
impl From<mdns_sd::Error> for AnnouncerError {
    fn from(error: mdns_sd::Error) -> Self {
        Self::Mdns(error)
    }
}

impl From<io::Error> for AnnouncerError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Announces a server on this machine's private networks.
///
/// Creating an `Announcer` does not send anything. Await [`Announcer::multicast`] or, with the
/// `mdns` feature, `Announcer::mdns` to start announcing. Nodes receive the announcements using the
/// [`Multicast`](super::Multicast) or `Mdns` source.
#[derive(Debug, Clone)]
pub struct Announcer {
    announcement: Announcement,
    group: MulticastGroup,
    interval: Duration,
    only: Option<IpAddr>,
}

impl Announcer {
    /// Creates an announcer that uses the default [`MulticastGroup`] and an interval of five
    /// seconds.
    #[must_use]
    pub fn new(announcement: Announcement) -> Self {
        Self { announcement, group: MulticastGroup::default(), interval: ANNOUNCE_INTERVAL, only: None }
    }

    /// Sets the multicast group that announcements are sent to.
    #[must_use]
    pub fn group(mut self, group: MulticastGroup) -> Self {
        self.group = group;
        self
    }

    /// Sets the interval between multicast announcements.
    ///
    /// The default is five seconds. Values below 100 milliseconds are raised to 100 milliseconds.
    #[must_use]
    pub fn interval(mut self, interval: Duration) -> Self {
        self.interval = interval.max(MIN_ANNOUNCE_INTERVAL);
        self
    }

    /// Restricts announcements to the local address `ip`.
    ///
    /// Use this if the server listens on only one of the machine's addresses.
    #[must_use]
    pub fn only(mut self, ip: IpAddr) -> Self {
        self.only = Some(ip.to_canonical());
        self
    }

    /// Sends the announcement to the multicast group periodically, until the future is dropped.
    ///
    /// If sending fails on an interface, the failure is logged and the interface is tried again at
    /// the next interval.
    ///
    /// # Errors
    ///
    /// * [`AnnouncerError::TooLong`] if the announcement does not fit in one datagram.
    /// * [`AnnouncerError::Io`] if the socket cannot be set up, or if listing the network
    ///   interfaces fails at any point.
    pub async fn multicast(&self) -> Result<std::convert::Infallible, AnnouncerError> {
        let message = serde_json::to_vec(&self.announcement).map_err(|_| AnnouncerError::TooLong)?;
        if message.len() > MAX_LEN {
            return Err(AnnouncerError::TooLong);
        }
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_multicast_ttl_v4(TTL)?;
        let mut ticks = interval(self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let local = local_addrs()?.into_iter();
            for ip in local.filter(|ip| self.only.is_none_or(|only| only == *ip)) {
                if let Err(error) = send(&socket, ip, self.group.0, &message) {
                    tracing::debug!(%ip, %error, "failed to send announcement on interface");
                }
            }
        }
    }

    /// Advertises the server as a `_meetpoint._tcp` service using mDNS, until the future is
    /// dropped.
    ///
    /// # Errors
    ///
    /// Returns [`AnnouncerError::Mdns`] if the mDNS daemon cannot be started or the service cannot
    /// be registered. After a successful start, the future never completes.
    #[cfg(feature = "mdns")]
    pub async fn mdns(&self) -> Result<std::convert::Infallible, AnnouncerError> {
        let _daemon = super::mdns::announce(&self.announcement, self.only)?;
        std::future::pending().await
    }
}

/// Sends one datagram on the link of this address. It does not leave the link, so the gate need not be asked.
#[allow(clippy::disallowed_methods, reason = "announcements never leave the local link")]
fn send(socket: &Socket, by: Ipv4Addr, group: SocketAddrV4, message: &[u8]) -> io::Result<()> {
    socket.set_multicast_if_v4(&by)?;
    socket.send_to(message, &SocketAddr::V4(group).into()).map(|_| ())
}
