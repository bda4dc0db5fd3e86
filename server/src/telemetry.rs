//! Metrics, events and the history of key figures. Reading them never delays a node.

pub(crate) mod events;
pub(crate) mod history;
pub(crate) mod metrics;
