//! The Meetpoint rendezvous server, which admits nodes to clusters, introduces them to each other,
//! and provides STUN, TURN and a REST API.
//!
//! A join request arrives in `http/control.rs`, is processed by the broker (the signaling state
//! machine, run by `broker.rs`), and is checked against the registry (the server's database) in
//! `service/admit.rs`. Packet relaying is implemented in the `meetpoint-relay` crate.
//!
//! To run a server, parse the command-line flags into [`ServeArgs`] and call
//! [`ServeArgs::validate`] to get a [`ServeConfig`]. Then call [`Server::bind`] to bind the sockets
//! and open the data directory, and [`Server::run`] to start serving. These two methods return
//! boxed futures because an `async fn` would be recompiled in every crate that calls it.
//!
//! # Features
//!
//! All features are enabled by default. Even with all of them disabled, the server still provides
//! rendezvous, STUN, TURN, the registry and the REST API.
//!
//! * `blocks`: a directory that tracks which nodes store which blocks of data.
//! * `logs`: logs and stored messages.
//! * `notify`: operator notifications.
//! * `publish`: public addresses for services running on nodes.
//! * `replication`: replicated servers that share one registry. This feature also enables the other
//!   four.
//!
//! # Modules
//!
//! Each module may depend only on the modules listed above it. The one exception is that the core
//! calls the hooks in `addons`. A test in `tests/workspace` enforces this order.
//!
//! * `util`: the clock, randomness, pagination and other small utilities.
//! * `types`: error codes, scopes, limits, warnings and other shared types.
//! * `telemetry`: metrics, events and the metrics history.
//! * `config`: flags, the configuration file, and the data directory with its secrets.
//! * `store`: all SQL, and the single task that writes to the registry.
//! * `net`: sockets, addresses, the TLS identity and connection limits.
//! * `relay`: configures the STUN and TURN server, and links it to other servers and seeds.
//! * `service`: the business logic, organized into use cases such as admitting a node or restoring
//!   a backup.
//! * `seeds`: verifies a cluster's seeds (the addresses that nodes connect to) and maintains links
//!   to remote seeds.
//! * `broker`: the task that drives the broker state machine.
//! * `lifecycle`: configuration reload, draining and shutdown.
//! * `http`: the listener, the REST API, the control channel and the dashboard.
//! * `run`: assembles a [`Server`], a [`Seed`] or an embedded server.
//! * `addons`: one module for each optional feature.
//!
//! Tasks communicate over bounded channels. If any task exits unexpectedly, the server shuts down
//! with an error.
//!
//! Policy decisions about nodes are intentionally left to the broker and rules crates. Terminal
//! output and signal handling are left to the binary.
#![cfg_attr(
    not(feature = "replication"),
    allow(
        dead_code,
        reason = "some core code is only used by add-ons; the full build still checks for dead code"
    )
)]

mod addons;
mod broker;
mod config;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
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
pub use config::data_dir::{DataError, give_to_owner_of, has_registry, is_of_server, locate as locate_data};
pub use config::secrets::SecretsError;
pub use config::{
    AccessArgs, AccessLimits, AcmeArgs, ClusterArgs, ConfigError, DisabledTransports, FORMER_SECRET_FILE,
    ForeignCluster, GivenToken, Invocation, LayerError, Layered, LimitArgs, ListenArgs, MAX_ADMIN_TOKEN_LEN,
    MIN_ADMIN_TOKEN_LEN, Origin, PortRange, ProgramSources, PublicAddr, QuotaArgs, RaftArgs, RaftSecret,
    RaftSettings, RegisterWith, RelayAddr, RelayArgs, RelayAuth, RelayAuthArgs, RelaySettings, Secret,
    SeedArgs, SeedTiming, ServeArgs, ServeConfig, Setting, StreamAddr, StreamAddrs, TlsArgs, TlsFiles,
    TurnsPort,
};
pub use http::state::member::Member;
pub use lifecycle::config_reload::{ConfigSource, ReloadedConfig};
pub use lifecycle::controls::Controls;
pub use lifecycle::drain::Drain;
pub use lifecycle::reload_handle::ReloadHandle;
pub use meetpoint_broker::{OriginError, OriginPattern};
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
pub use types::warning::{CapacityWarning, CertificateWarning, Dependency, Trouble, Warning};

/// The REST contract, as it is committed in `openapi.yaml`.
#[must_use]
pub fn openapi_yaml() -> String {
    http::contract()
}

/// The `tracing` target of the log lines about failed TURN logins. These lines are already rate
/// limited, and tools such as fail2ban need each of them, so a subscriber must not deduplicate
/// them.
pub const FAILED_LOGIN_TARGET: &str = "meetpoint_server::failed_login";
