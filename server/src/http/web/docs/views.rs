//! Tells the API page which operations to show first, which belong to add-ons, and which to show
//! last.
//!
//! This is an extension of the specification rather than a set of tags, because generated clients
//! name their classes after the tags.

use serde::Serialize;
use utoipa::openapi::OpenApi;

/// Operations that are shown together, in this order.
#[derive(Serialize)]
struct Group {
    name: &'static str,
    description: &'static str,
    operations: &'static [&'static str],
}

#[derive(Serialize)]
struct Views {
    /// The view with which the page opens.
    essentials: &'static [Group],
    /// The operations of add-ons that have a tag of the core. The description of an add-on's own
    /// tag starts with "Add-on".
    addons: &'static [Group],
    /// The operations that operators never call.
    internal: &'static [Group],
}

const VIEWS: Views = Views {
    essentials: &[
        Group { name: "status", description: "Check the server and its warnings.", operations: &["status"] },
        Group {
            name: "clusters",
            description: "See whether a cluster is private or public.",
            operations: &["list_clusters", "get_cluster"],
        },
        Group {
            name: "seeds",
            description: "Add a public seed to make a DYNAMIC cluster public.",
            operations: &["put_seed", "list_seeds", "invite_seed", "delete_seed"],
        },
        Group {
            name: "nodes",
            description: "See which nodes are online and how they can be reached.",
            operations: &["list_nodes", "get_node", "list_refusals", "remove_node"],
        },
        Group {
            name: "paths",
            description: "See whether nodes are connected directly, and why not.",
            operations: &["list_paths", "explain_path"],
        },
        Group {
            name: "join-tokens",
            description: "Manage the tokens that nodes use to join a cluster.",
            operations: &["create_join_token", "list_join_tokens", "revoke_join_token"],
        },
    ],
    addons: &[
        Group {
            name: "cluster-layer",
            description: "Add-on: the members of the cluster layer, and their leases.",
            operations: &["list_members", "list_leases", "break_lease"],
        },
        Group {
            name: "notifications",
            description: "Add-on: notify operators about problems.",
            operations: &["list_notifications", "test_notifications"],
        },
    ],
    internal: &[Group {
        name: "internal",
        description: "Servers and nodes call these operations. You do not need them to operate a server.",
        operations: &[
            "register_seed",
            "prove_seed",
            "tell_revocations",
            "log_in",
            "open_channel",
            "send_on_channel",
            "receive_on_channel",
        ],
    }],
};

pub(super) fn describe(contract: &mut OpenApi) {
    let views = serde_json::to_value(VIEWS).unwrap_or_default();
    contract.extensions.get_or_insert_default().insert("x-views".to_owned(), views);
}
