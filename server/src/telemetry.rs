//! Metrics, events and the metrics history.
//!
//! Reading this data never blocks node traffic.

pub(crate) mod events;
pub(crate) mod history;
pub(crate) mod metrics;
