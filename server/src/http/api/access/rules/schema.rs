//! The contract's schema of [`meetpoint_proto::access::Document`], whose crate does not know OpenAPI.

#![allow(dead_code, reason = "only the schemas of these types are used")]

use serde::Deserialize;
use utoipa::ToSchema;

/// A cluster's access rules. Whatever no rule allows is denied.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct AccessRules {
    /// The rules, whose order has no meaning.
    #[schema(max_items = 2000)]
    rules: Vec<AccessRule>,
    /// The document is refused unless all of these hold.
    #[serde(default)]
    #[schema(max_items = 2000)]
    tests: Vec<AccessTest>,
}

/// Allows some nodes some actions.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AccessRule {
    /// Names the rule in explanations.
    name: Option<String>,
    /// The callers: `*`, `tag:NAME`, `owner:USER` or `name:NAME`.
    #[schema(min_items = 1, max_items = 64)]
    from: Vec<String>,
    /// Their peers: as `from`, or `same-owner` or `same-room`. A rule without `to` allows actions at the server.
    to: Option<Vec<String>>,
    /// At peers: `connect`, `protocol:NAME`, `offer:NAME`, `cluster:NAME`. At the server: `log-read:NAME`, `log-append:NAME`,
    /// `log-manage:NAME`, `lease:NAME`, `room:NAME`, `blocks`. A final `*` stands for any rest.
    #[schema(min_items = 1, max_items = 64)]
    allow: Vec<String>,
}

/// States what an imagined node may and may not do.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AccessTest {
    /// The caller.
    from: AccessTestNode,
    /// Its peer, for actions at a peer.
    to: Option<AccessTestNode>,
    /// Actions that must be allowed.
    #[serde(default)]
    allow: Vec<String>,
    /// Actions that must be denied. `*`: all of them.
    #[serde(default)]
    deny: Vec<String>,
}

/// A node of a test.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AccessTestNode {
    /// The node's name.
    name: Option<String>,
    /// Its owner.
    owner: Option<String>,
    /// Its tags.
    #[serde(default)]
    tags: Vec<String>,
    /// The rooms that it is in.
    #[serde(default)]
    rooms: Vec<String>,
}
