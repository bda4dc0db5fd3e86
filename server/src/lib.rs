//! The Meetpoint rendezvous server: admits nodes to clusters, introduces them to each other, and serves STUN,
//! TURN and REST.
//!
//! A join arrives in `http/control.rs`, passes through the broker (`broker.rs`), and is checked against
//! the registry in `service/admit.rs`. Packets are relayed in the crate `meetpoint-relay`.
//!
//! [`ServeArgs`] are the flags, [`ServeArgs::validate`] makes a [`ServeConfig`] of them,
//! [`Server::bind`] takes the sockets and the data directory, [`Server::run`] serves. Both return
//! boxed futures, because each crate that calls an `async fn` would compile its body again.
//!
//! # Features
//!
//! All are default. Without them the server has rendezvous, STUN, TURN, the registry and REST.
//!
//! * `blocks`: the directory of which node has which block;
//! * `logs`: logs and kept messages;
//! * `notify`: notifications to the operator;
//! * `publish`: public addresses for the offers of nodes;
//! * `replication`: several servers with one registry. It enables the other four.
//!
//! # Modules
//!
//! Each module uses only those above it in this list, except that the core calls the hooks in
//! `addons`. A test in `tests/workspace` enforces this order.
//!
//! * `util`: the clock, randomness, pagination and other small utilities.
//! * `types`: error codes, scopes, limits, warnings and other shared types.
//! * `telemetry`: metrics, events and the history of key figures.
//! * `config`: flags, the configuration file, the data directory and the secrets in it.
//! * `store`: all SQL, and the single task that writes to the registry.
//! * `net`: sockets, addresses, the TLS identity and connection limits.
//! * `relay`: configures the STUN and TURN server, and links it to other servers and seeds.
//! * `service`: the use cases, such as admitting a node or restoring a backup.
//! * `seeds`: verifies the seeds of a cluster and maintains the links to them.
//! * `broker`: the task that runs the broker's state machine.
//! * `lifecycle`: reloading, draining and stopping.
//! * `http`: the listener, the REST interface, the control channel and the dashboard.
//! * `run`: assembles a [`Server`], a [`Seed`] or an embedded server.
//! * `addons`: one module for each optional feature.
//!
//! Tasks talk by bounded channels. The unexpected end of any of them ends the server with an error.
//!
//! Deliberately absent: decisions about nodes (they are the broker's and the rules'), printing, and
//! the handling of signals (both are the binary's).
#![cfg_attr(
    not(feature = "replication"),
    allow(
        dead_code,
        reason = "parts of the core serve only add-ons; the build with all of them finds dead code"
    )
)]

mod addons;
mod broker;
mod config;
mod http;
mod lifecycle;
mod net;
mod relay;
mod run;
mod seeds;
mod service;
mod store;
mod telemetry;
mod types;
mod util;

#[cfg(feature = "replication")]
pub use addons::replication::{RaftServer, RecoverError, Survivor};
#[cfg(feature = "notify")]
pub use addons::{NotifyArgs, NotifySettings};
#[cfg(feature = "publish")]
pub use addons::{PublicArgs, PublicProxy, PublicSettings};
pub use config::data_dir::{DataError, give_to_owner_of, is_of_server};
pub use config::secrets::SecretsError;
pub use config::{
    AccessArgs, AccessLimits, ClusterArgs, ConfigError, FORMER_SECRET_FILE, ForeignCluster, GivenToken,
    Invocation, LayerError, Layered, LimitArgs, ListenArgs, MAX_ADMIN_TOKEN_LEN, MIN_ADMIN_TOKEN_LEN, Origin,
    PortRange, ProgramSources, PublicAddr, QuotaArgs, RaftArgs, RaftSecret, RaftSettings, RegisterWith,
    RelayAddr, RelayArgs, RelaySettings, Secret, SeedArgs, SeedTiming, ServeArgs, ServeConfig, Setting,
    StreamAddr, StreamAddrs, TlsArgs, TlsFiles,
};
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub use http::listener::fuzzing;
pub use http::state::member::Member;
pub use lifecycle::config_reload::{ConfigSource, ReloadedConfig};
pub use lifecycle::controls::Controls;
pub use lifecycle::drain::Drain;
pub use lifecycle::reload_handle::ReloadHandle;
pub use meetpoint_proto::shell;
pub use meetpoint_raft_types::MoveAside;
pub use meetpoint_relay::{StunError, machine_ips};
pub use net::identity::IdentityError;
pub use net::unverified_tls::unverified_connector;
pub use run::embedded::ClusterSecrets;
pub use run::seed_process::Seed;
pub use run::server::{Info, Listening, RunError, Server, StartError};
pub use service::programs;
pub use service::restore::{BackupError, BackupInfo, Restored, restore, verify_backup};
pub use service::{AuditError, COMMAND_METADATA, is_temporary_name, verify_audit};
pub use store::{OpenError, newest_schema};
pub use types::audit_chain::{
    AuditBroken, AuditChain, AuditEntry, AuditExtent, AuditHash, AuditHead, ParseHashError, canonical_json,
};
pub use types::invitation;
pub use types::limits::{Block, ParsePolicyError, Policy, Quota};
pub use types::warning::{CapacityWarning, CertificateWarning, Trouble, Warning};

/// The REST contract, as it is committed in `openapi.yaml`.
#[must_use]
pub fn openapi_yaml() -> String {
    http::contract()
}
