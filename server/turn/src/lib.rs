//! A STUN and TURN server as a pure state machine.
//!
//! # The model
//!
//! A [`StunServer`] owns no socket, reads no clock and has no source of randomness. The program around it, its
//! **shell**, has one UDP socket for each [`Listener`] and does four things:
//!
//! 1. It gives each datagram, and about every second the wall time, to [`StunServer::handle`].
//! 2. It calls [`StunServer::handle_timeout`] at the time that [`StunServer::poll_timeout`] names.
//! 3. After either call it takes outputs from [`StunServer::poll_output`] until there are none, and carries them out.
//! 4. It reads [`StunServer::counters`] and [`StunServer::allocations`] for metrics and the operator.
//!
//! A connection of a [`StreamListener`] is cut into frames ([`frame`]). Each frame is given like a datagram, a response
//! is written to the connection, and its end is reported by [`Input::Disconnected`].
//!
//! If the server relays ([`Config::relay`]), the shell also opens a UDP socket for each [`Output::OpenRelay`] and passes on the
//! datagrams that arrive there. For relayed packets there are [`StunServer::datagram`] and [`StunServer::relayed`], which return
//! a [`Relay`] that borrows the packet; the two inputs of the same names copy it.
//!
//! A shell that has a faster way for packets sets [`RelayConfig::max_offloads`]. It then gets an [`Output::StartOffload`] for each busy
//! channel, and calls [`StunServer::renew_offload`] for each of them every [`RENEWAL_INTERVAL`].
//!
//! So a simulator runs the same server in virtual time, and one seed always gives the same run.
//!
//! # How a datagram is handled
//!
//! ChannelData is recognised by its first byte and relayed. Everything else is parsed by [`message`] without copying. A message
//! that is neither a request nor a Send indication is dropped without a response and counted (RFC 8489, section 6.3). Then
//! `response` finds out who sent the request:
//!
//! * A Binding request without username and integrity is **anonymous** and gets a plain response.
//! * All others need the long-term credential mechanism (`auth`), which checks the nonce, the budget and the credentials, in this
//!   order. The nonce (`nonce`) is a MAC over the source's address and port, so the server stores nothing about the clients it
//!   challenged, and a valid nonce proves that its sender receives at its source address. A response has the same integrity
//!   protection as its request. An authenticated Binding is reported as [`Output::Observed`]: by that the broker learns to which
//!   addresses nodes may punch.
//!
//! `binding` may respond from another listener or to another port (RFC 5780; `listeners` knows which). `relay` grants
//! allocations, permissions and channels (RFC 8656). Every response is paid from a [`budget`]. Probes that show whether
//! a node is publicly reachable (`dial_back`) leave from the alternate address.
//!
//! # Several cores
//!
//! A server can have several shards, each a [`StunServer`] of its own for the clients that the kernel gives it. Their shared
//! state is in [`Shared`]: budgets, quotas, and which shard has which relay port. A packet from a client of one shard to a client
//! of another is handed over by [`Relay::ToShard`]; whatever else a shard has to tell another is an [`Output::ToShard`] or an
//! [`Output::HandOver`].
//!
//! # Invariants
//!
//! * A datagram causes at most one response, which goes to the source address of the request. Dial-backs go to the
//!   address that the caller names, at most three times.
//! * Nothing is relayed without a permission, to a peer that the rules forbid, or between two nodes that were not
//!   introduced.
//! * Nobody gets an allocation without credentials, and no configuration allows that.
//! * Packets from strangers cannot make the server use more memory: the table of sources has a fixed size, nonces are
//!   not stored, the output queue and the dial-backs are bounded. Quotas bound the allocations and what each of them holds.
//! * More shards do not make any limit larger.
//! * No response carries SOFTWARE or a reason phrase. FINGERPRINT is in a response only if it was in the request.
//! * Neither an anonymous Binding nor a relayed packet allocates memory or takes a lock, except the packet that starts an offload.
//! * Nothing received from the network can panic.
//!
//! Deliberately absent: TLS, TCP towards peers (RFC 6062), and every decision about clusters.
//!
//! The server of the crate `turn` (0.17.2) was no alternative: it stores a nonce for each spoofed packet, relays to loopback
//! addresses, has no hook for quotas, and takes one lock for all clients at each packet.

mod auth;
mod binding;
pub mod budget;
mod config;
mod counters;
pub mod credentials;
mod dial_back;
mod five_tuple;
mod holder;
mod io;
mod listeners;
mod nonce;
mod relay;
mod response;
mod restrictions;
mod server;
mod shared;
mod stream_nonce;
pub mod users;

pub use auth::LoginFault;
pub use budget::Rate;
pub use config::{
    Config, ConfigError, Limits, Listener, ListenerId, ListenerRole, MAX_LISTENERS, MAX_REALM_LEN,
    MAX_SOURCE_SLOTS, MAX_STREAM_LISTENERS, StreamListener, Transport,
};
pub use counters::{
    BindingCounters, Counters, DialBackCounters, DropCounters, ErrorCounters, LoginCounters, MethodErrors,
    QuotaCounters, RelayCounters, RelayDropCounters, Traffic,
};
pub use credentials::{Secret, SecretError, SecretId, Secrets};
pub use holder::{Holder, is_node_user, node_presence, node_user};
pub use io::{Input, Output};
pub use meetpoint_stun::{
    Family, IntegrityKey, IntegrityKind, Payload, Writer, attr, frame, message, read_xor_address,
};
pub use relay::{
    Addresses, AllocationId, AllocationInfo, Allowance, ByteRate, Cidr, DEFAULT_PORTS, Head, InsidePair,
    Load, MAX_LIFETIME, MAX_PEER_BLOCKS, Offload, OffloadId, OffloadTraffic, ParseCidrError, Quota,
    QuotaRefusal, RENEWAL_INTERVAL, Relay, RelayConfig, RelayId, RelayIp, RelayLimits, RelayPolicy,
    ShardMessage, Usage,
};
pub use response::FailedLogin;
pub use restrictions::Restrictions;
pub use server::{MAX_OUTPUTS, StunServer};
pub use shared::{MAX_SHARDS, ShardId, Shared};
pub use users::{LongTermKeys, User, UserError, Users};
