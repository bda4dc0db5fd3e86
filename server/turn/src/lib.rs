//! A STUN and TURN server, implemented as a sans-I/O state machine.
//!
//! # Driving the server
//!
//! A [`StunServer`] does not own sockets, read the clock or obtain randomness itself. The code that
//! embeds it, called the **driver**, opens one UDP socket for each [`Listener`] and does four
//! things:
//!
//! 1. It passes each datagram to [`StunServer::handle`], and also passes in the wall-clock time
//!    about once per second.
//! 2. It calls [`StunServer::handle_timeout`] at the time returned by [`StunServer::poll_timeout`].
//! 3. After either call, it drains [`StunServer::poll_output`] and acts on each output.
//! 4. It reads [`StunServer::counters`] and [`StunServer::allocations`] to provide metrics and
//!    status information to the operator.
//!
//! For a [`StreamListener`], the driver splits each connection into frames ([`frame`]) and passes
//! each frame to the server as if it were a datagram. It writes responses back to the connection
//! and reports a closed connection with [`Input::Disconnected`].
//!
//! If relaying is enabled ([`Config::relay`]), the driver also opens a UDP socket for each
//! [`Output::OpenRelay`] and passes the datagrams that arrive on it to the server. For relayed
//! packets, [`StunServer::datagram`] and [`StunServer::relayed`] return a [`Relay`] that borrows
//! the packet. The equivalent [`Input`] variants copy the packet instead.
//!
//! A driver that has a faster way to forward packets sets [`RelayConfig::max_offloads`]. It then
//! receives an [`Output::StartOffload`] for each busy channel and must call
//! [`StunServer::renew_offload`] on each offloaded channel every [`RENEWAL_INTERVAL`].
//!
//! This design lets a simulator run the same server in virtual time, where a given random seed
//! always produces the same run.
//!
//! # How a datagram is handled
//!
//! ChannelData is recognized by its first byte and relayed. Everything else is parsed by
//! [`message`] without copying. A message that is neither a request nor a Send indication is
//! counted and silently dropped (RFC 8489, section 6.3). For a request, the `response` module then
//! identifies the sender:
//!
//! * A Binding request without a username or message integrity is **anonymous** and gets a plain
//!   response.
//! * All other requests must use the long-term credential mechanism (`auth`), which checks the
//!   nonce, the response budget and the credentials, in that order. The nonce (`nonce`) is a MAC
//!   over the source address and port. The server therefore stores nothing about the clients it has
//!   challenged, and a valid nonce proves that the sender can receive at its source address. A
//!   response uses the same integrity protection as its request. An authenticated Binding request
//!   is reported as [`Output::Observed`], which is how the broker learns which addresses nodes may
//!   use as hole punching targets.
//!
//! The `binding` module may respond from another listener or to another port (RFC 5780), and
//! `listeners` selects that listener. The `relay` module grants allocations, permissions and
//! channels (RFC 8656). Every response is charged to a [`budget`]. The probes that test whether a
//! node is publicly reachable (`dial_back`) are sent from the alternate address.
//!
//! # Using multiple cores
//!
//! A server can be split into shards. Each shard is a separate [`StunServer`] that serves whichever
//! clients the kernel assigns to it. [`Shared`] holds their common state: the budgets, the quotas
//! and the ownership of relay ports. A packet between clients on different shards is handed over
//! with [`Relay::ToShard`]. All other communication between shards uses [`Output::ToShard`] or
//! [`Output::HandOver`].
//!
//! # Invariants
//!
//! * A datagram causes at most one response, which is sent to the request's source address. A
//!   dial-back is sent at most three times, to the address that the caller specifies.
//! * Nothing is relayed without a permission, to a forbidden peer, or between two nodes that the
//!   broker has not introduced to each other.
//! * An allocation always requires credentials, regardless of the configuration.
//! * Unauthenticated packets cannot increase memory usage. The source table has a fixed size,
//!   nonces are not stored, and the output queue and the number of dial-backs are bounded. Quotas
//!   limit the number of allocations and the resources that each one holds.
//! * Adding shards does not raise any limit.
//! * Responses never include SOFTWARE or a reason phrase, and only include FINGERPRINT if the
//!   request did.
//! * Handling an anonymous Binding request or relaying a packet does not allocate memory or take a
//!   lock. The exceptions are a packet that triggers offloading of its channel, and the first
//!   packets that are recorded as [`Refusals`].
//! * No input from the network can cause a panic.
//!
//! # Scope
//!
//! This crate does not implement TLS, TCP allocations (RFC 6062) or any cluster logic.
//!
//! The server in the `turn` crate (0.17.2) was not suitable. It stores a nonce for every spoofed
//! packet, relays to loopback addresses, has no hook for quotas, and takes a global lock for every
//! packet.

mod auth;
mod binding;
pub mod budget;
mod config;
mod counters;
pub mod credentials;
mod dial_back;
mod failed_logins;
mod five_tuple;
mod holder;
mod io;
mod listeners;
mod nonce;
mod postponed;
mod refusals;
mod relay;
mod response;
mod restrictions;
mod server;
mod shared;
mod stream_nonce;
mod user_times;
pub mod users;

pub use auth::LoginFault;
pub use budget::Rate;
pub use config::{
    Config, ConfigError, Limits, Listener, ListenerId, ListenerRole, MAX_LISTENERS, MAX_REALM_LEN,
    MAX_SOURCE_SLOTS, MAX_STREAM_LISTENERS, StreamListener, Transport, check_realm,
};
pub use counters::{
    BindingCounters, Counters, DialBackCounters, DropCounters, ErrorCounters, LoginCounters, MethodErrors,
    QuotaCounters, RelayCounters, RelayDropCounters, Traffic,
};
pub use credentials::{Secret, SecretError, SecretId, Secrets};
pub use failed_logins::{FailedLogin, FailedLogins};
pub use holder::{Holder, is_node_user, node_presence, node_user, user_presence};
pub use io::{Input, Output};
pub use meetpoint_stun::{
    Family, IntegrityKey, IntegrityKind, Payload, Writer, attr, frame, message, read_xor_address,
};
pub use refusals::{
    MAX_RECENT_REFUSALS, PeerRestriction, RefusalHistory, RefusalReason, Refusals, RefusedClient,
};
pub use relay::{
    Addresses, AllocationId, AllocationInfo, Allowance, ByteRate, Cidr, DEFAULT_PORTS, Draining, Head,
    InsidePair, Load, MAX_LIFETIME, MAX_PEER_BLOCKS, Offload, OffloadId, OffloadTraffic, ParseCidrError,
    Quota, RENEWAL_INTERVAL, Relay, RelayConfig, RelayId, RelayIp, RelayLimits, RelayPolicy, ShardMessage,
    SharedSocket, Usage,
};
pub use restrictions::Restrictions;
pub use server::{MAX_OUTPUTS, StunServer};
pub use shared::{MAX_SHARDS, ShardId, Shared};
pub use user_times::UserTimes;
pub use users::{LongTermKeys, User, UserError, Users};
