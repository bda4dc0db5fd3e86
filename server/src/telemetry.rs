//! Metrics, events and the metrics history.
//!
//! Reading any of this data never delays a node.

pub(crate) mod events;
pub(crate) mod history;
pub(crate) mod metrics;
