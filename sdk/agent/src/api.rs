//! The agent's configuration, inputs, outputs and events.

mod config;
mod event;
mod input;
mod lease;
mod limit;
mod output;
mod power;
mod room;
mod transport;

pub use meetpoint_proto::srv::Rank as ServerRank;

pub use config::{BackoffConfig, Config};
pub use event::Event;
pub use input::{DataLoss, Input, Interface, Trial, UNKNOWN_SERVER_IP};
pub use lease::{LeaseNews, LeaseWish};
pub use limit::{DEFAULT_MAX_PEERS, Limit};
pub use output::{Ended, Output};
pub use power::Power;
pub use room::RoomNews;
pub use transport::{
    AllocationId, Base, CandidatePair, Channel, Path, PathKind, Socket, StreamId, StreamTransport,
};
