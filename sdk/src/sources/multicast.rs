//! Server discovery from multicast announcements on the LAN.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::str::FromStr;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use thiserror::Error;
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep_until, timeout};

use super::announcement::{self, Announcement};
use super::{Search, SeedSource, Seeds, SourceError};

/// The usual group and port. The group's range does not leave a site (RFC 2365).
const GROUP: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(239, 255, 77, 80), 27_480);
/// After so long without any announcement the source reports a failure.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(15);
/// How often the group is joined on links that have come up since.
const LINKS_INTERVAL: Duration = Duration::from_secs(5);

/// An IPv4 multicast address and port used for server announcements.
///
/// It can be parsed from a string of the form `GROUP:PORT`. The default is `239.255.77.80:27480`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MulticastGroup(pub(super) SocketAddrV4);

impl Default for MulticastGroup {
    fn default() -> Self {
        Self(GROUP)
    }
}

/// The error returned when a string cannot be parsed as a [`MulticastGroup`].
///
/// The string must consist of an IPv4 multicast address and a nonzero port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected GROUP:PORT with an IPv4 multicast address, as in {GROUP}")]
pub struct ParseGroupError;

impl FromStr for MulticastGroup {
    type Err = ParseGroupError;

    fn from_str(text: &str) -> Result<Self, ParseGroupError> {
        let group: SocketAddrV4 = text.parse().map_err(|_| ParseGroupError)?;
        let is_one = group.ip().is_multicast() && group.port() != 0;
        is_one.then_some(Self(group)).ok_or(ParseGroupError)
    }
}

impl fmt::Display for MulticastGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A source that discovers servers on the LAN by listening for multicast announcements.
///
/// The announcements are sent by an [`Announcer`](super::Announcer). This source only listens on
/// interfaces with private addresses and the loopback interface, and sends nothing itself.
#[derive(Debug, Clone, Copy, Default)]
pub struct Multicast {
    group: MulticastGroup,
    timeout: Option<Duration>,
}

impl Multicast {
    /// Creates a source that listens on `group`.
    ///
    /// Use `Multicast::default()` to listen on the default group.
    #[must_use]
    pub fn new(group: MulticastGroup) -> Self {
        Self { group, timeout: None }
    }

    /// Sets how long to wait for the first announcement. The default is 15 seconds.
    ///
    /// If none arrives in time, the source reports an error. The node then restarts the source, so
    /// later announcements are still received.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    fn listen(self) -> io::Result<UdpSocket> {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
        // Several nodes on this machine may listen.
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        // A socket that is bound to the group gets only what was sent to the group. Not every system allows that.
        let (ip, port) = if cfg!(unix) {
            (*self.group.0.ip(), self.group.0.port())
        } else {
            (Ipv4Addr::UNSPECIFIED, self.group.0.port())
        };
        socket.bind(&SocketAddr::from((ip, port)).into())?;
        // Otherwise it would also get datagrams from links on which only other programs have joined the group.
        #[cfg(target_os = "linux")]
        socket.set_multicast_all_v4(false)?;
        UdpSocket::from_std(socket.into())
    }

    async fn receive(self, seeds: &Seeds) -> Result<(), SourceError> {
        let socket = self.listen()?;
        let mut joined = BTreeSet::new();
        let mut rejoin_at = Instant::now();
        let mut deadline = Some(Instant::now() + self.timeout.unwrap_or(ANNOUNCEMENT_TIMEOUT));
        let mut buffer = [0; announcement::MAX_LEN];
        loop {
            if rejoin_at <= Instant::now() {
                join(&socket, *self.group.0.ip(), &mut joined)?;
                rejoin_at = Instant::now() + LINKS_INTERVAL;
            }
            let received = tokio::select! {
                received = timeout(LINKS_INTERVAL, socket.recv_from(&mut buffer)) => received,
                () = until(deadline) => {
                    let reason = format!("no server announcements received on {}", self.group);
                    return Err(SourceError::new(reason));
                }
            };
            let Ok(Ok((len, source))) = received else { continue };
            if let Some(seed) = Announcement::parse(&buffer[..len]).and_then(|told| told.seed(source.ip())) {
                deadline = None;
                seeds.tell(seed).await;
            }
        }
    }
}

async fn until(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Joins the group on links that have come up.
fn join(socket: &UdpSocket, group: Ipv4Addr, joined: &mut BTreeSet<Ipv4Addr>) -> io::Result<()> {
    let now: BTreeSet<Ipv4Addr> = announcement::local_addrs()?.into_iter().collect();
    for ip in now.difference(joined) {
        // Joining by the second address of a link is an error.
        if let Err(error) = socket.join_multicast_v4(group, *ip) {
            tracing::trace!(%ip, %error, "failed to join multicast group");
        }
    }
    *joined = now;
    Ok(())
}

impl SeedSource for Multicast {
    fn label(&self) -> String {
        format!("multicast {}", self.group)
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(self.receive(seeds))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multicast_groups_are_parsed_or_rejected() {
        for (text, good) in [
            ("239.255.77.80:27480", true),
            ("224.0.0.251:5353", true),
            ("10.0.0.1:1", false),
            ("239.1.1.1", false),
            ("239.1.1.1:0", false),
            ("[ff02::1]:1", false),
            ("", false),
        ] {
            assert_eq!(text.parse::<MulticastGroup>().is_ok(), good, "{text}");
        }
    }
}
