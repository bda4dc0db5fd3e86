//! The egress filter, which checks every datagram, connection and DNS lookup that leaves a node.
//!
//! A node that is configured to require a PRIVATE cluster is *sealed*. From its very first packet,
//! it sends only to private and loopback addresses, no matter what a server or peer asks it to do.
//! The agent follows the same rule, but this module enforces it even if the agent has a bug.
//! Blocked attempts are counted in `SocketStats::blocked`.
//!
//! A `clippy.toml` forbids socket calls that would bypass the filter. The one exception is the
//! `mdns-sd` crate, which opens its own sockets. It is restricted to interfaces with private
//! addresses.
//!
//! Addresses are classified as they appear on the wire. An IPv6 address that embeds an IPv4 address
//! (NAT64, 6to4) counts as public, even if the embedded address is private.
//!
//! DNS lookups also send packets, so a sealed node checks the hosts file first. Before falling back
//! to the system resolver, it verifies that every name server has a private or loopback address.
//! With a local stub resolver, this includes the upstream servers that systemd reports. The lookup
//! is blocked if any name server is public or if the name servers cannot be determined. Multicast
//! lookups for `.local` names never leave the local link.
//!
//! This module only filters traffic. It does not decide what to send, or where.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use meetpoint_io::dial::{Dial, Gate, GateFuture};
use meetpoint_io::nat64::Nat64;
use meetpoint_io::proxy::{InvalidProxy, Proxy, Variables};
use meetpoint_proto::text::trim;
use meetpoint_proto::{AddressClass, addr};
use socket2::Socket;
use thiserror::Error;
use tokio::net::{TcpSocket, TcpStream, lookup_host};

use super::lookups::Lookups;
use super::nat64::NodeNat64;
use super::roots::Roots;
use super::udp::UdpSocket;
use crate::tasks::SyncBoxFuture;

/// Segments of this size fit IPv6's minimum MTU of 1,280 bytes, so they pass tunnels that drop longer packets without ICMP.
#[cfg(target_os = "linux")]
const PUBLIC_TCP_MSS: u32 = 1_220;
/// The names that this machine knows without a name server.
const HOSTS_FILE: &str = if cfg!(windows) { r"C:\Windows\System32\drivers\etc\hosts" } else { "/etc/hosts" };
/// The first file names the servers that the system's resolver asks. If that is systemd's stub, the second one names those
/// that the stub asks.
const RESOLVER_FILES: [&str; 2] = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

/// The reason why outgoing traffic was blocked.
///
/// Traffic is only blocked on a node that requires a PRIVATE cluster (see
/// [`Builder::expect_network`](crate::Builder::expect_network)). Such a node never sends anything
/// outside the private network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Blocked {
    /// The destination is neither a private nor a loopback address.
    #[error("{0} is not a private address, and this node is restricted to a PRIVATE cluster")]
    Address(SocketAddr),
    /// Port mapping was blocked, because it would expose the node to the internet.
    #[error("port mapping is disabled because this node is restricted to a PRIVATE cluster")]
    PortMapping,
    /// A DNS lookup was blocked, because the given name server does not have a private address.
    #[error(
        "cannot use public DNS server {0} because this node is restricted to a PRIVATE cluster; \
         specify the Meetpoint server by IP address or add its host name to {HOSTS_FILE}"
    )]
    NameServer(IpAddr),
    /// A DNS lookup was blocked, because the system's name servers could not be determined.
    #[error(
        "DNS lookup blocked: this node is restricted to a PRIVATE cluster and cannot verify that \
         this machine's DNS servers are private; specify the Meetpoint server by IP address or add \
         its host name to {HOSTS_FILE}"
    )]
    UnknownNameServers,
}

impl From<Blocked> for io::Error {
    fn from(blocked: Blocked) -> Self {
        Self::new(io::ErrorKind::PermissionDenied, blocked)
    }
}

/// A socket on a port that the system chooses. Its datagrams leave by [`Egress::send_to`].
pub(crate) fn fresh_socket(ipv6: bool) -> io::Result<UdpSocket> {
    let any = if ipv6 { IpAddr::from(Ipv6Addr::UNSPECIFIED) } else { Ipv4Addr::UNSPECIFIED.into() };
    let socket = std::net::UdpSocket::bind((any, 0))?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

/// The gate. All parts of a node share one.
#[derive(Debug, Default)]
pub(crate) struct Egress {
    sealed: bool,
    blocked: AtomicU64,
    /// Whether a host's private addresses are tried before its public ones.
    prefers_private: AtomicBool,
    lookups: Lookups,
    pub(crate) proxy: ProxySetting,
    pub(crate) nat64: NodeNat64,
    pub(crate) roots: Roots,
}

/// The proxy for a node's TCP connections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum ProxySetting {
    #[default]
    Environment,
    Given(Proxy),
    None,
}

impl Egress {
    /// A sealed gate lets through what stays private; any other lets all through.
    pub(crate) fn new(sealed: bool) -> Self {
        Self { sealed, ..Self::default() }
    }

    /// Overrides the environment's proxy. An empty URL disables proxies.
    pub(crate) fn set_proxy(&mut self, url: &str) -> Result<(), InvalidProxy> {
        self.proxy = match trim(url) {
            "" => ProxySetting::None,
            url => ProxySetting::Given(url.parse()?),
        };
        Ok(())
    }

    /// Returns the proxy that TLS connections to `host` use.
    pub(crate) fn proxy_to(&self, host: &str) -> Option<Proxy> {
        self.proxy_for(host, true).ok()?
    }

    /// Prepares a TCP connection whose look-ups and sockets all pass this gate.
    pub(crate) fn dial<'a>(&'a self, host: &'a str, port: u16) -> Dial<'a> {
        Dial::through(self, host, port)
    }

    /// Sends, connections and look-ups that were stopped so far.
    pub(crate) fn blocked(&self) -> u64 {
        self.blocked.load(Ordering::Relaxed)
    }

    /// Whether something may be sent to this address. Counts it if not.
    ///
    /// # Errors
    /// [`Blocked`] if nothing may go there.
    pub(crate) fn check(&self, to: SocketAddr) -> Result<(), Blocked> {
        if !self.sealed || stays_private(to.ip()) {
            return Ok(());
        }
        Err(self.block(Blocked::Address(to)))
    }

    /// Whether a router may be asked for a port. Counts it if not.
    ///
    /// # Errors
    /// [`Blocked`] if none may be.
    #[cfg_attr(not(feature = "portmap"), allow(dead_code, reason = "only used by the portmap feature"))]
    pub(crate) fn check_port_mapping(&self) -> Result<(), Blocked> {
        if self.sealed { Err(self.block(Blocked::PortMapping)) } else { Ok(()) }
    }

    fn block(&self, what: Blocked) -> Blocked {
        if self.blocked.fetch_add(1, Ordering::Relaxed) == 0 {
            tracing::warn!(%what, "blocked outbound traffic; further occurrences are counted but not logged");
        }
        what
    }

    /// Sends one datagram without waiting.
    ///
    /// # Errors
    /// The operating system's error; `PermissionDenied` with [`Blocked`] inside if nothing may go there.
    #[allow(clippy::disallowed_methods, reason = "this is the egress filter")]
    pub(crate) fn send_to(&self, socket: &Socket, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        self.check(to)?;
        // Not by the runtime's socket, which takes a new socket for busy until the runtime has polled it: the node's
        // very first datagram would be lost.
        socket.send_to(bytes, &self.nat64.outgoing(to).into()).map(|_| ())
    }

    /// Sends a datagram with a time to live of its own.
    ///
    /// # Errors
    /// As [`Egress::send_to`].
    pub(crate) fn send_with_ttl(
        &self,
        socket: &Socket,
        to: SocketAddr,
        bytes: &[u8],
        ttl: Option<u8>,
    ) -> io::Result<()> {
        let Some(ttl) = ttl else { return self.send_to(socket, to, bytes) };
        self.check(to)?;
        send_with_ttl(socket, self.nat64.outgoing(to), bytes, ttl)
    }

    /// Connects by TCP to an address as it appears on the wire.
    ///
    /// # Errors
    /// The operating system's error; `PermissionDenied` with [`Blocked`] inside if nothing may go there.
    #[allow(clippy::disallowed_methods, reason = "this is the egress filter")]
    pub(crate) async fn connect(&self, to: SocketAddr) -> io::Result<TcpStream> {
        self.check(to)?;
        #[cfg(feature = "simulation")]
        if crate::simulation::current_host().is_some() {
            // A simulated node must never reach the real network.
            return Err(io::ErrorKind::Unsupported.into());
        }

        let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        #[cfg(target_os = "linux")]
        if !stays_private(to.ip()) {
            // A sandbox may refuse the option, and most paths do not need it.
            let _ = socket2::SockRef::from(&socket).set_tcp_mss(PUBLIC_TCP_MSS);
        }

        let stream = socket.connect(to).await?;
        meetpoint_io::frame_queue::tune_socket(&socket2::SockRef::from(&stream));
        Ok(stream)
    }

    /// The addresses of a host, without those that nothing may go to.
    ///
    /// # Errors
    /// The resolver's error, or `PermissionDenied` with [`Blocked`] inside.
    pub(crate) fn resolve<'a>(
        &'a self,
        host: &'a str,
        port: u16,
    ) -> SyncBoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move {
            if let Ok(ip) = host.parse::<IpAddr>() {
                return self.passing(&[SocketAddr::new(ip, port)]);
            }
            if self.sealed {
                let known = in_hosts_file(&read(HOSTS_FILE).unwrap_or_default(), host);
                if !known.is_empty() {
                    let known: Vec<_> = known.into_iter().map(|ip| SocketAddr::new(ip, port)).collect();
                    return self.passing(&known);
                }
                self.check_look_up()?;
            }
            let mut found = self.lookups.or_last_answer(host, look_up(host.to_owned())).await?;
            for address in &mut found {
                address.set_port(port);
            }
            if self.prefers_private.load(Ordering::Relaxed) {
                found.sort_by_key(|address| addr::is_public(address.ip()));
            }
            self.passing(&found)
        })
    }

    /// Makes all further connections try private addresses first. Returns whether that is a change.
    pub(crate) fn prefer_private(&self) -> bool {
        !self.prefers_private.swap(true, Ordering::Relaxed)
    }

    fn passing(&self, found: &[SocketAddr]) -> io::Result<Vec<SocketAddr>> {
        let mut blocked = None;
        let mut passes = |to: &SocketAddr| match self.check(*to) {
            Ok(()) => true,
            Err(why) => {
                blocked = Some(why);
                false
            }
        };
        let passing: Vec<SocketAddr> = found.iter().copied().filter(|to| passes(to)).collect();
        match blocked {
            _ if !passing.is_empty() => Ok(passing),
            Some(why) => Err(why.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// Whether this machine's resolver may be asked. To be called before each look-up, since the machine may have moved to
    /// another network.
    ///
    /// # Errors
    /// [`Blocked`] if a look-up would leave the private network, as far as that is known.
    pub(crate) fn check_look_up(&self) -> Result<(), Blocked> {
        if !self.sealed {
            return Ok(());
        }
        // On other systems the file may exist without being used by the resolver.
        let files = if cfg!(target_os = "linux") { RESOLVER_FILES.map(read) } else { [None, None] };
        judge(&files).map_err(|what| self.block(what))
    }
}

impl Gate for Egress {
    fn addresses<'a>(&'a self, host: &'a str, port: u16) -> GateFuture<'a, Vec<SocketAddr>> {
        self.resolve(host, port)
    }

    fn open(&self, to: SocketAddr) -> GateFuture<'_, TcpStream> {
        Box::pin(self.connect(to))
    }

    /// A sealed node uses no proxy, because it could not tell where a proxy sends its packets.
    fn proxy_for(&self, host: &str, is_tls: bool) -> io::Result<Option<Proxy>> {
        match &self.proxy {
            _ if self.sealed => Ok(None),
            ProxySetting::Environment => Variables::of_process().proxy_for(host, is_tls),
            ProxySetting::Given(proxy) => Ok(Some(proxy.clone())),
            ProxySetting::None => Ok(None),
        }
    }

    fn requires_proxy(&self) -> bool {
        self.proxy != ProxySetting::Environment
    }

    /// A sealed node translates nothing, because it could not tell where the translator is.
    fn nat64(&self) -> Option<&Nat64> {
        (!self.sealed).then_some(&*self.nat64)
    }
}

#[allow(clippy::disallowed_methods, reason = "this is the egress filter")]
async fn look_up(host: String) -> io::Result<Vec<SocketAddr>> {
    Ok(lookup_host((host, 0)).await?.collect())
}

#[cfg(target_os = "linux")]
fn send_with_ttl(socket: &Socket, to: SocketAddr, bytes: &[u8], ttl: u8) -> io::Result<()> {
    use nix::sys::socket::{ControlMessage, MsgFlags, SockaddrIn, SockaddrIn6, sendmsg};
    use std::os::fd::AsRawFd;

    let (fd, parts, ttl) = (socket.as_raw_fd(), [io::IoSlice::new(bytes)], i32::from(ttl));
    let sent = match to {
        SocketAddr::V4(to) => {
            let control = [ControlMessage::Ipv4Ttl(&ttl)];
            sendmsg(fd, &parts, &control, MsgFlags::empty(), Some(&SockaddrIn::from(to)))
        }
        SocketAddr::V6(to) => {
            let control = [ControlMessage::Ipv6HopLimit(&ttl)];
            sendmsg(fd, &parts, &control, MsgFlags::empty(), Some(&SockaddrIn6::from(to)))
        }
    };
    sent.map(|_| ()).map_err(io::Error::from)
}

/// Other systems have this option for a socket, and not for a datagram. A packet that QUIC sends in the same moment gets the short time
/// to live too, and is repeated like any lost one.
#[cfg(not(target_os = "linux"))]
#[allow(clippy::disallowed_methods, reason = "this is the egress filter")]
fn send_with_ttl(socket: &Socket, to: SocketAddr, bytes: &[u8], ttl: u8) -> io::Result<()> {
    let usual = if to.is_ipv4() { socket.ttl_v4() } else { socket.unicast_hops_v6() }?;
    let set = |ttl| if to.is_ipv4() { socket.set_ttl_v4(ttl) } else { socket.set_unicast_hops_v6(ttl) };
    set(ttl.into())?;
    let sent = socket.send_to(bytes, &to.into());
    set(usual)?;
    sent.map(drop)
}

/// A short file of the system; `None` if there is none to be read.
fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

fn stays_private(ip: IpAddr) -> bool {
    let on_the_wire = ip.to_canonical();
    let is_translated = addr::canonical(on_the_wire) != on_the_wire;
    let class = addr::classify(on_the_wire);
    !is_translated && matches!(class, AddressClass::Loopback | AddressClass::Private)
}

/// Whether all name servers that these files name are private.
fn judge(files: &[Option<String>; 2]) -> Result<(), Blocked> {
    let [Some(system), upstream] = files else { return Err(Blocked::UnknownNameServers) };
    let upstream = upstream.as_deref().unwrap_or_default();
    for line in system.lines().chain(upstream.lines()) {
        let Some(server) = name_server(line) else { continue };
        let server = server.map_err(|()| Blocked::UnknownNameServers)?;
        if !stays_private(server) {
            return Err(Blocked::NameServer(server));
        }
    }
    Ok(())
}

/// The address in a line `nameserver ADDRESS`; `None` for a line that says something else.
fn name_server(line: &str) -> Option<Result<IpAddr, ()>> {
    let mut words = line.split_whitespace();
    words.next().filter(|word| *word == "nameserver")?;
    let address = words.next().unwrap_or_default();
    // A link-local server is written with its interface.
    let address = address.split_once('%').map_or(address, |(address, _interface)| address);
    Some(address.parse().map_err(|_| ()))
}

/// The addresses of a name in a hosts file, and those of `localhost` (RFC 6761, section 6.3).
fn in_hosts_file(text: &str, name: &str) -> Vec<IpAddr> {
    let name = name.strip_suffix('.').unwrap_or(name);
    let mut found = Vec::new();
    for line in text.lines() {
        let line = line.split_once('#').map_or(line, |(line, _comment)| line);
        let mut words = line.split_whitespace();
        let Some(ip) = words.next().and_then(|ip| ip.parse().ok()) else { continue };
        if words.any(|known| known.eq_ignore_ascii_case(name)) {
            found.push(ip);
        }
    }
    if found.is_empty() && name.eq_ignore_ascii_case("localhost") {
        found.extend([IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()]);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sealed_gate_passes_only_private_addresses() {
        let sealed = Egress::new(true);
        let cases = [
            ("127.0.0.1", true),
            ("10.1.2.3", true),
            ("100.64.0.1", true),
            ("169.254.1.1", true),
            ("::ffff:10.0.0.1", true),
            ("fd00::1", true),
            ("fe80::1", true),
            ("::1", true),
            ("20.0.0.1", false),
            ("::ffff:20.0.0.1", false),
            ("2606:4700::1111", false),
            // Private inside, public outside.
            ("64:ff9b::a00:1", false),
            ("2002:a00:1::1", false),
            ("::10.0.0.1", false),
            // Nobody's address.
            ("0.0.0.0", false),
            ("255.255.255.255", false),
            ("224.0.0.251", false),
            ("192.0.2.1", false),
        ];
        let mut blocked = 0;
        for (ip, passes) in cases {
            let to = SocketAddr::new(ip.parse().unwrap(), 9);
            assert_eq!(sealed.check(to).is_ok(), passes, "{ip}");
            blocked += u64::from(!passes);
            assert_eq!(sealed.blocked(), blocked, "{ip}");
            assert_eq!(Egress::new(false).check(to), Ok(()), "{ip}");
        }
    }

    #[test]
    fn look_up_is_allowed_only_with_private_name_servers() {
        let public = |ip: &str| Err(Blocked::NameServer(ip.parse().unwrap()));
        let unknown = Err(Blocked::UnknownNameServers);
        for (system, upstream, expect) in [
            (Some("nameserver 10.0.0.1\nsearch lan"), None, Ok(())),
            (Some("# nameserver 8.8.8.8\noptions edns0"), None, Ok(())),
            (Some("nameserver 10.0.0.1\n nameserver\t8.8.8.8 # dns"), None, public("8.8.8.8")),
            (Some("nameserver 2001:4860:4860::8888"), None, public("2001:4860:4860::8888")),
            (Some("nameserver fe80::1%eth0"), None, Ok(())),
            (Some("nameserver what"), None, unknown),
            (Some("nameserver"), None, unknown),
            // The stub is on this machine, but whom does it ask?
            (Some("nameserver 127.0.0.53"), Some("nameserver 1.1.1.1"), public("1.1.1.1")),
            (Some("nameserver 127.0.0.53"), Some("nameserver 192.168.1.1"), Ok(())),
            (None, None, unknown),
            (None, Some("nameserver 10.0.0.1"), unknown),
        ] {
            let files = [system.map(str::to_owned), upstream.map(str::to_owned)];
            assert_eq!(judge(&files), expect, "{files:?}");
        }
    }

    #[test]
    fn names_are_found_in_the_hosts_file() {
        let text = "127.0.0.1 localhost\n10.0.0.5\tseed.lan Seed # not 10.0.0.6 other\n\nfd00::5 seed.lan\nbad seed.lan";
        for (name, expect) in [
            ("seed.lan", "10.0.0.5 fd00::5"),
            ("SEED.lan.", "10.0.0.5 fd00::5"),
            ("seed", "10.0.0.5"),
            ("other", ""),
            ("localhost", "127.0.0.1"),
        ] {
            let found: Vec<_> = in_hosts_file(text, name).iter().map(ToString::to_string).collect();
            assert_eq!(found.join(" "), expect, "{name}");
        }
        assert_eq!(in_hosts_file("", "localhost").len(), 2);
    }

    #[tokio::test]
    async fn sealed_gate_blocks_all_kinds_of_public_traffic() {
        let sealed = Egress::new(true);
        let public: SocketAddr = "20.0.0.1:9".parse().unwrap();
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let error = sealed.send_to(&socket2::SockRef::from(&socket), public, b"x").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert_eq!(sealed.connect(public).await.unwrap_err().kind(), io::ErrorKind::PermissionDenied);
        let error = sealed.resolve("20.0.0.1", 9).await.unwrap_err();
        assert_eq!(error.downcast::<Blocked>().unwrap(), Blocked::Address(public));
        assert_eq!(sealed.check_port_mapping(), Err(Blocked::PortMapping));
        assert_eq!(Egress::new(false).check_port_mapping(), Ok(()));
        assert_eq!(sealed.blocked(), 4);

        let own = socket.local_addr().unwrap();
        sealed.send_to(&socket2::SockRef::from(&socket), own, b"x").unwrap();
        assert!(!sealed.resolve("localhost", 9).await.unwrap().is_empty());
        // The private addresses of a name are used, whatever other addresses it has.
        let passing = sealed.passing(&[public, own]).unwrap();
        assert_eq!(passing, [own]);
        assert_eq!(sealed.blocked(), 5);

        // The dialer cannot bypass the gate with addresses that it did not resolve there.
        let error = sealed.dial("example.org", 9).addresses(&[public]).connect(true).await.err().unwrap();
        assert_eq!((io::Error::from(error).kind(), sealed.blocked()), (io::ErrorKind::PermissionDenied, 6));
    }

    /// On the loopback interface there is no router that drops it, so it arrives.
    #[cfg(target_os = "linux")]
    #[test]
    fn datagram_is_sent_with_its_own_ttl() {
        let receiver = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let sender = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let sender = socket2::SockRef::from(&sender);
        let sealed = Egress::new(true);
        sealed.send_with_ttl(&sender, receiver.local_addr().unwrap(), b"opener", Some(2)).unwrap();
        let mut bytes = [0; 16];
        let (len, _) = receiver.recv_from(&mut bytes).unwrap();
        assert_eq!(&bytes[..len], b"opener");
        let error = sealed.send_with_ttl(&sender, "20.0.0.1:9".parse().unwrap(), b"x", Some(2)).unwrap_err();
        assert_eq!((error.kind(), sealed.blocked()), (io::ErrorKind::PermissionDenied, 1));
    }
}
