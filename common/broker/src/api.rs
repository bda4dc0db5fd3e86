//! The public types of the broker: inputs, outputs, events and views of its state.

mod event;
mod holder;
mod input;
mod lease;
mod limit;
pub(crate) mod origin;
mod output;
mod room;
mod seeds;
mod suspicion;
mod view;

pub use event::{Event, TicketSide};
pub use holder::{HolderOrder, HolderReport};
pub use input::{
    AnnouncedNode, ClusterConfig, ConnId, Disconnect, Input, RelayAccess, Site, Stamp, StunCredential,
};
pub use lease::{Author, LeaseAct, LeaseChange, LeaseChanged, LeaseHolder, LeaseTaker};
pub use limit::Limit;
pub use output::{AdmissionProof, AdmitRequest, Output, SecretProof, TokenProof};
pub use room::{BanTarget, Departure, RemovalPreview, RoomBan, RoomBanKey, RoomChange};
pub use seeds::{LinkedSeed, RelayRoundTrip, Seeds, seed_relay_id, server_relay_id};
pub use suspicion::{StunHost, Suspicion, Symptom};
pub use view::{
    Census, Forecast, MemberState, MemberView, NotAnnounced, PairAttempt, PathView, PeerView, PresenceView,
    RefusedView,
};
