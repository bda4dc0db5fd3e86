//! The operations that the cluster's access rules can allow, and the names of the messages that belong to each.

use meetpoint::{Action, Connection};

/// The name of requests to restart or leave.
pub(crate) const ENDING: &str = "cluster:end";
/// The name of the messages between the keepers of sessions.
pub(crate) const SESSIONS: &str = "cluster:sessions";
pub(crate) const SERVICE_PREFIX: &str = "service:";
pub(crate) const TRANSACTION_PREFIX: &str = "transaction:";

/// The program's own messages, requests, streams, topics and shared state.
pub(crate) const MESSAGES: Action<'static> = Action::Cluster("messages");
const MEMBERSHIP: Action<'static> = Action::Cluster("membership");

/// The operation that the sender of a message needs.
pub(crate) fn operation(name: &str) -> Action<'static> {
    match name {
        ENDING => Action::Cluster("admin"),
        SESSIONS => Action::Cluster("sessions"),
        _ if name.starts_with(SERVICE_PREFIX) => Action::Cluster("services"),
        _ if name.starts_with(TRANSACTION_PREFIX) => Action::Cluster("transactions"),
        _ => MESSAGES,
    }
}

/// Whether two nodes exchange frames of the membership. A rule in one direction suffices, because probes need answers.
pub(crate) fn shares_membership(connection: &Connection) -> bool {
    connection.may(MEMBERSHIP) || connection.peer_may(MEMBERSHIP)
}
