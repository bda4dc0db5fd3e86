//! The Meetpoint rendezvous server: admits nodes to clusters, introduces them to each other, and serves STUN,
//! TURN and REST.
//!
//! A join arrives in `http/control.rs`, passes through the broker (`broker_task.rs`), and is checked against
//! the registry in `service/admit.rs`. Packets are relayed in the crate `meetpoint-relay`.
//!
//! [`ServeArgs`] are the flags, [`ServeArgs::validate`] makes a [`ServeConfig`] of them,
//! [`Server::bind`] takes the sockets and the data directory, [`Server::run`] serves.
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
//! # Who does what
//!
//! * `http` listens, answers the REST interface and carries the control channel's frames;
//! * `broker_task` is the task that runs the broker;
//! * `relay` configures and runs the STUN and TURN server, whose sockets and threads are in the crate `meetpoint-relay`;
//! * `controls` is the lifecycle that all kinds of servers share: reload, drain and stop;
//! * `gate` limits the connections of the listeners;
//! * `identity` is the certificate of all listeners, and is reloaded while they run;
//! * `api_tokens` has the admin and the viewer token, which can be replaced while the server runs;
//! * `unverified_tls` is TLS for connections on which the server is authenticated in another way;
//! * `embedded` is for programs that run a server inside themselves;
//! * `seeds` checks the seeds at the start, and verifies them while the server runs;
//! * `seed_link` is the link between a home server and a seed on another machine, and `seed` is the process there ([`Seed`]);
//! * [`programs`] are the files that new machines install;
//! * [`invitation`] has the lines that invite a machine, for REST and for the command;
//! * `events` has the last events, and their readers;
//! * `history` has the key figures of the last day;
//! * `limits` has the limits of rates and connections;
//! * `addons` has a folder for each add-on, and the points at which the core calls them;
//! * `replication` runs this server as one of several, on the consensus of `meetpoint-raft`;
//! * `service` has the use cases, `store` the SQL and the one task that writes. What a commit changes is published by one task
//!   (`service/publisher.rs`).
//!
//! The modules are in layers, each of which uses only those below it. `structure.rs` of the package `meetpoint-tests` has their order.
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
mod addresses;
mod api_scope;
mod api_tokens;
mod audit_chain;
mod broker_channel;
mod broker_task;
mod clock;
mod config;
mod config_reload;
mod controls;
mod data_dir;
mod drain;
mod embedded;
mod events;
mod fleet;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod gate;
mod history;
mod hop;
mod http;
mod identity;
pub mod invitation;
mod limits;
mod listen;
mod metrics;
mod mux;
mod problem_code;
pub mod programs;
mod relay;
mod reload_handle;
#[cfg(feature = "replication")]
mod replication;
mod restore;
mod secrets;
mod seed;
mod seed_facts;
mod seed_link;
mod seeds;
mod server;
mod service;
mod store;
mod token_fault;
mod trusted_proxies;
mod unverified_tls;
mod uplink;
mod util;
mod warning;

#[cfg(feature = "notify")]
pub use addons::{NotifyArgs, NotifySettings};
#[cfg(feature = "publish")]
pub use addons::{PublicArgs, PublicProxy, PublicSettings};
pub use audit_chain::{
    AuditBroken, AuditChain, AuditEntry, AuditExtent, AuditHash, AuditHead, ParseHashError, canonical_json,
};
pub use config::{
    AccessArgs, AccessLimits, ClusterArgs, ConfigError, FORMER_SECRET_FILE, ForeignCluster, GivenToken,
    Invocation, LayerError, Layered, LimitArgs, ListenArgs, MAX_ADMIN_TOKEN_LEN, MIN_ADMIN_TOKEN_LEN, Origin,
    PortRange, ProgramSources, PublicAddr, QuotaArgs, RaftArgs, RaftSecret, RaftSettings, RegisterWith,
    RelayAddr, RelayArgs, RelaySettings, Secret, SeedArgs, SeedTiming, ServeArgs, ServeConfig, Setting,
    StreamAddr, StreamAddrs, TlsArgs, TlsFiles, parse_size,
};
pub use config_reload::{ConfigSource, ReloadedConfig};
pub use controls::Controls;
pub use data_dir::{DataError, give_to_owner_of, is_of_server};
pub use drain::Drain;
pub use embedded::ClusterSecrets;
pub use http::member::Member;
pub use identity::IdentityError;
pub use limits::{Block, ParsePolicyError, Policy, Quota};
pub use meetpoint_proto::shell;
pub use meetpoint_raft_types::MoveAside;
pub use meetpoint_relay::{StunError, machine_ips};
pub use reload_handle::ReloadHandle;
#[cfg(feature = "replication")]
pub use replication::{RaftServer, RecoverError, Survivor};
pub use restore::{BackupError, BackupInfo, Restored, restore, verify_backup};
pub use secrets::SecretsError;
pub use seed::Seed;
pub use server::{Info, Listening, RunError, Server, StartError};
pub use service::{AuditError, COMMAND_METADATA, is_temporary_name, verify_audit};
pub use store::{OpenError, newest_schema};
pub use unverified_tls::unverified_connector;
pub use util::date;
pub use util::text_file::{read_secret, read_text};
pub use warning::{CapacityWarning, CertificateWarning, Trouble, Warning};

/// The REST contract, as it is committed in `openapi.yaml`.
#[must_use]
pub fn openapi_yaml() -> String {
    http::contract()
}
