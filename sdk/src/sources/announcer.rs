//! Announces a server on the LAN, for the sources `Multicast` and `Mdns` of nodes there.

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

/// Why nothing is announced.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AnnouncerError {
    /// The system refuses a socket.
    #[error("multicast is not available on this machine: {0}")]
    Io(io::Error),
    /// The announcement does not fit into a datagram.
    #[error("announcement is too large (limit {MAX_LEN} bytes)")]
    TooLong,
    /// The mDNS daemon has failed.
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

/// Announces a server on this machine's private links for as long as it runs.
#[derive(Debug, Clone)]
pub struct Announcer {
    announcement: Announcement,
    group: MulticastGroup,
    interval: Duration,
    only: Option<IpAddr>,
}

impl Announcer {
    /// Announces to the usual group, every five seconds.
    #[must_use]
    pub fn new(announcement: Announcement) -> Self {
        Self { announcement, group: MulticastGroup::default(), interval: ANNOUNCE_INTERVAL, only: None }
    }

    /// Announces to another group.
    #[must_use]
    pub fn group(mut self, group: MulticastGroup) -> Self {
        self.group = group;
        self
    }

    /// How often it announces, at most ten times a second.
    #[must_use]
    pub fn interval(mut self, interval: Duration) -> Self {
        self.interval = interval.max(MIN_ANNOUNCE_INTERVAL);
        self
    }

    /// Announces on the link of this address only, for a server that does not answer at others.
    #[must_use]
    pub fn only(mut self, ip: IpAddr) -> Self {
        self.only = Some(ip.to_canonical());
        self
    }

    /// Announces by datagrams to the group, until it is dropped. If sending on a link fails it is tried again.
    ///
    /// # Errors
    /// [`AnnouncerError`], at its start only.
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

    /// Announces by mDNS, as a service `_meetpoint._tcp`, until it is dropped.
    ///
    /// # Errors
    /// [`AnnouncerError`], at its start only.
    #[cfg(feature = "mdns")]
    pub async fn mdns(&self) -> Result<std::convert::Infallible, AnnouncerError> {
        let _daemon = super::mdns::announce(&self.announcement, self.only)?;
        std::future::pending().await
    }
}

/// Sends one datagram on the link of this address. It does not leave the link, so the gate need not be asked.
#[allow(clippy::disallowed_methods, reason = "a server's announcement, which no router passes on")]
fn send(socket: &Socket, by: Ipv4Addr, group: SocketAddrV4, message: &[u8]) -> io::Result<()> {
    socket.set_multicast_if_v4(&by)?;
    socket.send_to(message, &SocketAddr::V4(group).into()).map(|_| ())
}
