//! OpenAPI schema for [`meetpoint_proto::access::Document`].
//!
//! The schema is defined here because `meetpoint_proto` does not depend on `utoipa`.

#![allow(dead_code, reason = "only the schemas of these types are used")]

use serde::Deserialize;
use utoipa::ToSchema;

/// The access rules of a cluster. Any action that is not allowed by a rule is denied.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct AccessRules {
    /// The rules. Their order does not matter.
    #[schema(max_items = 2000)]
    rules: Vec<AccessRule>,
    /// Assertions about the rules. The document is rejected if any of them fails.
    #[serde(default)]
    #[schema(max_items = 2000)]
    tests: Vec<AccessTest>,
}

/// A rule that allows a set of nodes to perform a set of actions.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AccessRule {
    /// A name that identifies the rule when access decisions are explained.
    name: Option<String>,
    /// Selectors for the nodes that may perform the actions: `*`, `tag:NAME`, `owner:USER` or
    /// `name:NAME`.
    #[schema(min_items = 1, max_items = 64)]
    from: Vec<String>,
    /// Selectors for the target peers. Accepts the same values as `from`, plus `same-owner`,
    /// `same-room` and `same-tag:PREFIX`. Omit this field to allow actions on the server instead of
    /// on peers.
    #[schema(min_items = 1, max_items = 64)]
    to: Option<Vec<String>>,
    /// The allowed actions. A trailing `*` matches any suffix.
    ///
    /// * Actions on peers: `connect`, `protocol:NAME`, `offer:NAME` and `cluster:NAME`.
    /// * Actions on the server: `log-read:NAME`, `log-append:NAME`, `log-manage:NAME`,
    ///   `lease:NAME`, `room:NAME` and `blocks`.
    #[schema(min_items = 1, max_items = 64)]
    allow: Vec<String>,
}

/// A test that asserts which actions a hypothetical node is allowed or denied.
///
/// At least one of `allow` and `deny` must contain an action.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AccessTest {
    /// The node that performs the actions.
    from: AccessTestNode,
    /// The target peer. Omit this field to test actions on the server.
    to: Option<AccessTestNode>,
    /// Actions that must be allowed.
    #[serde(default)]
    #[schema(max_items = 64)]
    allow: Vec<String>,
    /// Actions that must be denied. Use `*` to assert that all actions are denied.
    #[serde(default)]
    #[schema(max_items = 64)]
    deny: Vec<String>,
}

/// A hypothetical node in an access rule test.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AccessTestNode {
    /// The node's name.
    name: Option<String>,
    /// The node's owner.
    owner: Option<String>,
    /// The node's tags.
    #[serde(default)]
    tags: Vec<String>,
    /// The rooms that the node has joined.
    #[serde(default)]
    rooms: Vec<String>,
}
