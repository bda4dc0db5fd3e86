//! The 5-tuple that identifies a TURN allocation (RFC 8656, section 3.2).

use std::net::{IpAddr, SocketAddr};

use crate::config::ListenerId;

/// A client and where it reaches the server. The listener stands for the server's port and the transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FiveTuple {
    pub(crate) listener: ListenerId,
    /// The server's address that the client sends to, if the listener is bound to all addresses of the machine. Datagrams to the
    /// client have to come from there: a NAT lets nothing else pass.
    pub(crate) local: Option<IpAddr>,
    /// The client's address and port, as the socket reports them.
    pub(crate) client: SocketAddr,
}
