//! Cluster membership and failure detection, and the protocols built on them, as pure state machines.
//!
//! # The model
//!
//! A [`Membership`] is one member's view. It owns no socket, reads no clock and draws no randomness but from its seed.
//! The shell around it gives it frames and evidence ([`Membership::handle`]), calls [`Membership::handle_timeout`] when
//! [`Membership::poll_timeout`] has come, and does what [`Membership::poll_output`] says until that is empty. Frames are
//! datagrams that may get lost. The connection that brings one has proven the sender's identity and that it belongs to
//! the cluster; members are trusted to tell the truth.
//!
//! # How it works
//!
//! The protocol is SWIM with Lifeguard's refinements on a fixed overlay:
//!
//! * `overlay`: each member has some sixteen neighbours, with whom it keeps paths open. Any member that knows the others can compute them.
//! * `detector`: neighbours probe each other. One that does not answer, neither here nor to other members that are asked
//!   to try, is suspect.
//! * `record`, `view`: a claim is an incarnation and a standing, and the greater one wins everywhere. A suspected member refutes
//!   by a higher incarnation. If it does not within the time of `suspicion`, it is dead.
//! * `indirect`: the probes that this member makes for others.
//! * `gossip`: changes travel on probes and, while there are any, to three neighbours five times a second. Now and then two
//!   neighbours compare digests of their views, which repairs losses.
//! * `partition`: when many members go silent together that counts as a network failure.
//! * `quorum`: the rule that decides which side goes on then, and how all members change it together.
//! * `machine`: puts them together. `wire`: the frames.
//!
//! # Invariants
//!
//! * A server's silence proves nothing. Its report of a closed connection only makes neighbours probe at once.
//! * A member that was paused or starved does not accuse others: it restarts its probes.
//! * Everything is bounded: members, contacts, a frame's claims, the length of a member's details. The gossip queue has one entry
//!   for each member, however often it restarts.
//!
//! Further machines build on the membership: `topics` for messages, `state` for shared settings, `routing` for
//! calls, and `sessions` that outlive their member. `rank` assigns keys to members, and `link` rates a connection.
//!
//! Deliberately absent: admission (the server's registry and certificates decide), connections, names of hosts.

mod api;
mod config;
mod detector;
mod gossip;
mod indirect;
mod link;
mod machine;
mod overlay;
mod partition;
mod quorum;
mod rank;
mod record;
mod routing;
mod sessions;
mod state;
mod suspicion;
#[cfg(test)]
mod testing;
mod topics;
mod view;
mod wire;

pub use api::{Counters, Event, Input, Output, Reason};
pub use config::Config;
pub use link::{Link, LinkHealth, LinkTraffic};
pub use machine::Membership;
pub use meetpoint_proto::delivery::{AckRanges, DeliveryOutcome, Inbox, Outbox};
pub use overlay::RINGS;
pub use quorum::{ParseQuorumError, Quorum, QuorumRecord, QuorumRefusal, QuorumStatus, listed};
pub use record::{MAX_DETAILS, Member, Profile, Standing};
pub use routing::{
    Assessment, Candidate, Capacity, Choice, History, Hotspot, Hotspots, Key, Nearness, Outcome, Router,
    Strategy, Target, Weights,
};
pub use sessions::{
    Host, Presence, SessionAnswer, SessionCounters, SessionMessage, SessionOutput, SessionRequest, Sessions,
};
pub use state::{
    Change, Digest, MAX_KEY_LEN, MAX_WRITTEN_LEN, SharedState, Stamp, TOMBSTONE_TTL, WriteError,
};
pub use topics::{Gossip, MessageId, MessageRange, Output as TopicOutput, Published, Topics};
pub use view::MAX_MEMBERS;
pub use wire::MAX_FRAME;

/// The former name of [`Capacity`].
#[deprecated(note = "use Capacity")]
pub type Offer = Capacity;
