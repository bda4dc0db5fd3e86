//! The requests that local commands send to `meetpoint up` itself, and the responses.

use std::time::Duration;

use meetpoint::Offer;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Question {
    /// Answered by [`Machines`].
    Machines,
    /// Answered by [`Changed`], or by the reason for a refusal.
    Change(Change),
    /// Answered by whether `up` is a service. If so it ends, and its service manager starts it again.
    Restart,
    /// Answered like [`Question::Change`].
    Publish(Publishing),
    /// Answered by a `Report` on each public address.
    Published,
    /// Answered by the links, or by the reason for a refusal.
    Link { offer: String, lifetime: Duration },
    /// Answered like [`Question::Link`], without links.
    RevokeLinks,
}

/// The machines that are present.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Machines {
    pub(super) own: String,
    pub(super) offers: Vec<Offer>,
    pub(super) others: Vec<String>,
}

/// Offers to withdraw and to add, in the syntax of the flags of `meetpoint up`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) removed: Vec<String>,
    pub(super) added: Vec<String>,
    pub(super) allowed: Vec<String>,
}

/// Offers whose public addresses are withdrawn, and the flags for others.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Publishing {
    pub(super) unpublished: Vec<String>,
    pub(super) published: Vec<String>,
    pub(super) options: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Changed {
    pub(super) summary: String,
    /// Whether the change survives a restart.
    pub(super) is_kept: bool,
}
