//! Tracks the server's listeners and selects the one that responds to a NAT behavior discovery
//! request (RFC 5780).
//!
//! Full discovery requires listeners on two IP addresses, each with the same two ports. A partial
//! setup is still useful, because a second port is enough to show whether a NAT filters by port as
//! well as by address. A CHANGE-REQUEST is therefore honored whenever the requested listener
//! exists. If the listener does not exist, the response is error 420. OTHER-ADDRESS is only sent if
//! all four listeners exist, as sections 6 and 7.4 require.
//!
//! Discovery is only supported over UDP. A request on a stream must get its response on the same
//! stream, so a stream listener behaves like a server without an alternate address (section 6).

use std::net::SocketAddr;

use crate::config::{
    ConfigError, Listener, ListenerId, ListenerRole, MAX_LISTENERS, MAX_STREAM_LISTENERS, StreamListener,
    Transport,
};

/// The "change IP" flag (RFC 5780, section 7.2).
const CHANGE_IP: u8 = 0x04;
/// The "change port" flag (RFC 5780, section 7.2).
const CHANGE_PORT: u8 = 0x02;

/// The flags of CHANGE-REQUEST: from where a client wants its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) ip: bool,
    pub(crate) port: bool,
}

impl Change {
    pub(crate) const BOTH: Self = Self { ip: true, port: true };
    pub(crate) const IP: Self = Self { ip: true, port: false };

    /// Reads CHANGE-REQUEST; `None` if its length is wrong.
    pub(crate) fn from_attribute(value: &[u8]) -> Option<Self> {
        let [_, _, _, flags] = value else { return None };
        Some(Self { ip: flags & CHANGE_IP != 0, port: flags & CHANGE_PORT != 0 })
    }
}

/// Reads RESPONSE-PORT (RFC 5780, section 7.5); `None` if its length is wrong or the port is 0.
pub(crate) fn response_port(value: &[u8]) -> Option<u16> {
    // Two bytes of padding follow the port. Some clients count them in the attribute's length, some do not.
    let ([high, low] | [high, low, _, _]) = value else {
        return None;
    };
    Some(u16::from_be_bytes([*high, *low])).filter(|port| *port != 0)
}

/// A listener for datagrams or for streams.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ListenerInfo {
    pub(crate) id: ListenerId,
    pub(crate) transport: Transport,
    pub(crate) addr: SocketAddr,
    /// The listener's role in RFC 5780, if it is for datagrams.
    role: Option<ListenerRole>,
}

impl From<Listener> for ListenerInfo {
    fn from(Listener { id, role, addr }: Listener) -> Self {
        Self { id, transport: Transport::Udp, addr, role: Some(role) }
    }
}

impl From<StreamListener> for ListenerInfo {
    fn from(StreamListener { id, transport, addr }: StreamListener) -> Self {
        Self { id, transport, addr, role: None }
    }
}

/// The datagram listeners of one address family, by [`ListenerRole::index`].
type ByRole = [Option<ListenerId>; 4];

/// All listeners.
pub(crate) struct Listeners {
    all: Vec<ListenerInfo>,
    ipv4: ByRole,
    ipv6: ByRole,
}

impl ListenerRole {
    /// Bit 1 is the address, bit 0 the port.
    const fn index(self) -> usize {
        match self {
            Self::PrimaryMain => 0,
            Self::PrimaryAlt => 1,
            Self::AlternateMain => 2,
            Self::AlternateAlt => 3,
        }
    }

    const fn changed(self, change: Change) -> usize {
        self.index() ^ ((change.ip as usize) << 1 | change.port as usize)
    }
}

impl Listeners {
    pub(crate) fn new(datagrams: &[Listener], streams: &[StreamListener]) -> Result<Self, ConfigError> {
        if datagrams.len() > MAX_LISTENERS || (datagrams.is_empty() && streams.is_empty()) {
            return Err(ConfigError::ListenerCount);
        }
        if streams.len() > MAX_STREAM_LISTENERS {
            return Err(ConfigError::StreamCount);
        }
        if let Some(stream) = streams.iter().find(|stream| !stream.transport.is_stream()) {
            return Err(ConfigError::NoStream(stream.addr));
        }
        let infos = datagrams.iter().copied().map(ListenerInfo::from);
        let all: Vec<ListenerInfo> = infos.chain(streams.iter().copied().map(ListenerInfo::from)).collect();
        for (index, info) in all.iter().enumerate() {
            if usize::from(info.id.0) != index {
                let id = info.id.0;
                return Err(ConfigError::ListenerId { index, id });
            }
            if info.addr.port() == 0 {
                return Err(ConfigError::NoPort(info.addr));
            }
        }
        Ok(Self {
            ipv4: by_role(datagrams, "IPv4", SocketAddr::is_ipv4)?,
            ipv6: by_role(datagrams, "IPv6", SocketAddr::is_ipv6)?,
            all,
        })
    }

    /// Returns the UDP listeners on the primary address and the main port, IPv4 first.
    pub(crate) fn main(&self) -> [Option<ListenerInfo>; 2] {
        [self.ipv4, self.ipv6].map(|by_role| self.get(by_role[ListenerRole::PrimaryMain.index()]?).copied())
    }

    /// Changes the addresses by which clients know the listeners, in the order of their ids.
    pub(crate) fn set_addrs(&mut self, addrs: &[SocketAddr]) {
        for (listener, addr) in self.all.iter_mut().zip(addrs) {
            listener.addr = *addr;
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ListenerInfo> {
        self.all.iter()
    }

    pub(crate) fn get(&self, id: ListenerId) -> Option<&ListenerInfo> {
        self.all.get(usize::from(id.0))
    }

    /// The listener that responds to a request to `at` with this CHANGE-REQUEST (RFC 5780, table 1).
    pub(crate) fn changed(&self, at: &ListenerInfo, change: Change) -> Option<&ListenerInfo> {
        let id = self.of_family(at.addr)[at.role?.changed(change)]?;
        self.get(id)
    }

    /// True if the family of `at` has more than one listener, so that a client can ask for another one and has to be told
    /// which one responded.
    pub(crate) fn has_alternates(&self, at: &ListenerInfo) -> bool {
        at.role.is_some() && self.of_family(at.addr).iter().flatten().count() > 1
    }

    /// The value of OTHER-ADDRESS, if there are two addresses with the same two ports (RFC 5780, section 6).
    pub(crate) fn other_address(&self, at: &ListenerInfo) -> Option<SocketAddr> {
        let same_port = self.changed(at, Change::IP)?.addr.port() == at.addr.port();
        let other = self.changed(at, Change::BOTH)?.addr;
        let port = Change { ip: false, port: true };
        let same_alternate_port = self.changed(at, port)?.addr.port() == other.port();
        (same_port && same_alternate_port && !other.ip().is_unspecified()).then_some(other)
    }

    /// The listener from whose address a dial-back to `to` leaves: an alternate one, because the target may have sent to the primary
    /// address. A server with one address is asked only as a witness for nodes that use another server.
    pub(crate) fn dial_back_from(&self, to: SocketAddr) -> Option<ListenerId> {
        let by_role = self.of_family(to);
        let roles = [ListenerRole::AlternateAlt, ListenerRole::AlternateMain, ListenerRole::PrimaryMain];
        roles.into_iter().find_map(|role| by_role[role.index()])
    }

    fn of_family(&self, addr: SocketAddr) -> &ByRole {
        match addr {
            SocketAddr::V4(_) => &self.ipv4,
            SocketAddr::V6(_) => &self.ipv6,
        }
    }
}

/// Sorts the listeners of one family by role, and checks that they have two addresses at most.
fn by_role(
    all: &[Listener],
    family: &'static str,
    is_of_family: impl Fn(&SocketAddr) -> bool,
) -> Result<ByRole, ConfigError> {
    let mut by_role = ByRole::default();
    let mut ips = [None; 2];
    for listener in all.iter().filter(|l| is_of_family(&l.addr)) {
        let role = listener.role;
        if by_role[role.index()].replace(listener.id).is_some() {
            return Err(ConfigError::DuplicateRole { role, family });
        }
        let ip = ips[role.index() >> 1].get_or_insert(listener.addr.ip());
        if *ip != listener.addr.ip() {
            return Err(ConfigError::NotASquare(family));
        }
    }
    if by_role.iter().any(Option::is_some) && by_role[0].is_none() {
        return Err(ConfigError::NoPrimary(family));
    }
    if ips[0].is_some() && ips[0] == ips[1] {
        return Err(ConfigError::NotASquare(family));
    }
    Ok(by_role)
}
