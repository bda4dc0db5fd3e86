//! Who is in a cluster and who of them is alive, without any IO.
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
//! * `overlay`: each member has some sixteen neighbours, with whom it keeps paths open. Whoever knows the members can
//!   compute them.
//! * `detector`: neighbours probe each other. One that does not answer, neither here nor to other members that are asked
//!   to try, is suspect.
//! * `record`, `view`: a claim is an incarnation and a standing, and the greater one wins everywhere. A suspected member
//!   contradicts by a higher incarnation. If it does not within the time of `suspicion`, it is dead.
//! * `indirect`: whom this member probes for others.
//! * `gossip`: news travel on probes and, while there are any, to three neighbours five times a second. Now and then two
//!   neighbours compare digests of their views, which repairs what got lost.
//! * `partition`: when many members go silent together the network is to blame, and a quorum decides who goes on.
//! * `machine`: puts them together. `wire`: the frames.
//!
//! # Invariants
//!
//! * Silence of a server proves nothing; that it saw a connection close makes neighbours probe at once and no more.
//! * A member that was paused or starved blames itself: its probes begin anew.
//! * Everything is bounded: members, contacts, a frame's claims, the length of what a member tells of itself. News hold one
//!   entry a member, however often it restarts.
//!
//! Beside the membership are the machines of what members do with each other: `delivery` and `topics` of messages, `state` of shared
//! settings, `routing` of calls, `sessions` that outlive their member. `rank` says which member a key belongs to,
//! `link` how good a connection is.
//!
//! Deliberately absent: who may join (the server's registry and certificates decide), connections, names of hosts.

mod api;
mod config;
mod delivery;
mod detector;
mod gossip;
mod indirect;
mod link;
mod machine;
mod overlay;
mod partition;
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
pub use config::{Config, Quorum};
pub use delivery::{AckRanges, DeliveryOutcome, Inbox, Outbox};
pub use link::{Link, LinkHealth, LinkTraffic};
pub use machine::Membership;
pub use overlay::RINGS;
pub use record::{MAX_DETAILS, Member, Profile, Standing};
pub use routing::{
    Candidate, Choice, Hotspot, Hotspots, Key, Nearness, Offer, Outcome, Router, Strategy, Target, Weights,
};
pub use sessions::{
    Host, Presence, SessionAnswer, SessionCounters, SessionMessage, SessionOutput, SessionRequest, Sessions,
};
pub use state::{
    Change, Digest, MAX_KEY_LEN, MAX_WRITTEN_LEN, SharedState, Stamp, TOMBSTONE_TTL, WriteError,
};
pub use topics::{Gossip, MessageId, Output as TopicOutput, Published, Topics};
pub use view::MAX_MEMBERS;
pub use wire::MAX_FRAME;
