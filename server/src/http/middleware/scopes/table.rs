//! The table of scopes required by each route.

use crate::types::api_scope::ApiScope::{
    self, Admin, Invite, Logs, Nodes, Read, RelayCredentials, RelayIssue, RelayQuotas, Seeds,
};

/// The prefix that the routes of [`Reach::Cluster`] omit.
const CLUSTER: &str = "/v1/clusters/{cluster}";

/// What a route is about. This decides whether a token that is bound to a cluster may use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// The cluster in its path.
    Cluster,
    /// The whole server, or something that clusters share.
    Server,
    /// The handler confines the token to its cluster.
    Confined,
}

/// Routes that need the same rights.
pub(super) struct Group {
    /// A token needs one of these.
    pub(super) scopes: &'static [ApiScope],
    pub(super) reach: Reach,
    /// Each route's methods, separated by spaces, and its path.
    routes: &'static [(&'static str, &'static str)],
}

/// The rights for a route that is in no group.
pub(super) const UNLISTED: Group = Group { scopes: &[Admin], reach: Reach::Server, routes: &[] };

const GROUPS: &[Group] = &[
    Group {
        scopes: &[Read],
        reach: Reach::Cluster,
        routes: &[
            ("GET", ""),
            ("GET", "/blocks"),
            ("GET", "/blocks/{block}"),
            ("GET", "/blocks/{block}/metadata"),
            ("GET", "/issuers"),
            ("GET", "/issuers/{name}"),
            ("GET", "/leases"),
            ("GET", "/members"),
            ("GET", "/messages"),
            ("POST", "/passes/check"),
            ("GET", "/paths"),
            ("GET", "/paths/{a}/{b}"),
            ("GET", "/peers"),
            ("GET", "/publications"),
            ("GET", "/publishers"),
            ("GET", "/publishers/{publisher}"),
            ("GET", "/refusals"),
            ("GET", "/rules"),
            ("GET", "/rules/explain"),
            ("GET", "/secrets"),
            ("POST", "/sync/metadata"),
            ("POST", "/sync/temperature"),
        ],
    },
    Group {
        scopes: &[Read],
        reach: Reach::Confined,
        routes: &[("GET", "/v1/events"), ("POST", "/v1/events/tickets")],
    },
    Group {
        scopes: &[Read],
        reach: Reach::Server,
        routes: &[
            ("GET", "/blocks/{block}"),
            ("GET", "/blocks/{block}/metadata"),
            ("GET", "/messages"),
            ("GET", "/metrics"),
            ("GET", "/node/info"),
            ("GET", "/node/peers"),
            ("GET", "/node/status"),
            ("POST", "/sync/metadata"),
            ("POST", "/sync/temperature"),
            ("GET", "/v1/api-tokens"),
            ("GET", "/v1/audit"),
            ("GET", "/v1/clusters"),
            ("GET", "/v1/history"),
            ("GET", "/v1/relay/endpoints"),
            ("GET", "/v1/relay/refusals"),
            ("GET", "/v1/relay/revocations/{user}"),
            ("GET", "/v1/relay/secrets"),
            ("GET", "/v1/relay/sessions"),
            ("GET", "/v1/relay/quotas"),
            ("GET", "/v1/relay/quotas/{user}"),
            ("GET", "/v1/relay/usage"),
            ("GET", "/v1/relay/usage.csv"),
            ("GET", "/v1/relay/users"),
            ("GET", "/v1/relay/users/{name}"),
            ("GET", "/v1/scoped-tokens"),
            ("GET", "/v1/servers"),
            ("GET", "/v1/sites"),
        ],
    },
    Group {
        scopes: &[RelayIssue, RelayCredentials],
        reach: Reach::Confined,
        routes: &[("POST", "/v1/relay/credentials")],
    },
    Group {
        scopes: &[RelayQuotas, RelayCredentials],
        reach: Reach::Confined,
        routes: &[("PUT DELETE", "/v1/relay/quotas/{user}")],
    },
    Group {
        scopes: &[Read, Invite],
        reach: Reach::Cluster,
        routes: &[("GET", "/invitations/{id}"), ("GET", "/join-tokens"), ("GET", "/join-tokens/{id}")],
    },
    Group {
        scopes: &[Invite],
        reach: Reach::Cluster,
        routes: &[("POST", "/invitations"), ("POST", "/join-tokens"), ("DELETE", "/join-tokens/{id}")],
    },
    Group {
        scopes: &[Read, Seeds],
        reach: Reach::Cluster,
        routes: &[("GET", "/seeds"), ("GET", "/seeds/{name}"), ("GET", "/seeds/{name}/drain")],
    },
    Group {
        scopes: &[Seeds],
        reach: Reach::Cluster,
        routes: &[
            ("POST", "/seeds/invitations"),
            ("PUT PATCH DELETE", "/seeds/{name}"),
            ("PUT DELETE", "/seeds/{name}/drain"),
        ],
    },
    Group {
        scopes: &[Read, Nodes],
        reach: Reach::Cluster,
        routes: &[
            ("GET", "/lockouts"),
            ("GET", "/lockouts/{owner}"),
            ("GET", "/nodes"),
            ("GET", "/nodes/{id}"),
            ("GET", "/nodes/{id}/attributes"),
            ("GET", "/pending"),
            ("GET", "/revocations"),
            ("GET", "/rooms"),
            ("GET", "/rooms/{room}"),
        ],
    },
    Group {
        scopes: &[Nodes],
        reach: Reach::Cluster,
        routes: &[
            ("DELETE", "/join-tokens/{id}/nodes"),
            ("PUT DELETE", "/lockouts/{owner}"),
            ("DELETE", "/nodes"),
            ("PATCH DELETE", "/nodes/{id}"),
            ("PUT", "/nodes/{id}/attributes"),
            ("POST", "/nodes/{id}/replace"),
            ("DELETE", "/nodes/{id}/session"),
            ("POST", "/pending/{id}/approve"),
            ("POST", "/pending/{id}/deny"),
            ("DELETE", "/revocations/{id}"),
            ("DELETE", "/rooms/{room}"),
            ("DELETE", "/rooms/{room}/members/{id}"),
        ],
    },
    Group {
        scopes: &[Read, Logs],
        reach: Reach::Cluster,
        routes: &[("GET", "/logs"), ("GET", "/logs/{log}"), ("GET", "/mailboxes")],
    },
    Group {
        scopes: &[Logs],
        reach: Reach::Cluster,
        routes: &[
            ("PUT DELETE", "/logs/{log}"),
            ("GET POST DELETE", "/logs/{log}/entries"),
            ("DELETE", "/logs/{log}/groups/{group}"),
            ("GET DELETE", "/logs/{log}/groups/{group}/aside"),
            ("POST", "/logs/{log}/groups/{group}/aside/retry"),
            ("GET DELETE", "/logs/{log}/groups/{group}/dead-letters"),
            ("POST", "/logs/{log}/groups/{group}/dead-letters/retry"),
            ("GET", "/logs/{log}/socket"),
            ("DELETE", "/mailboxes/{member}"),
        ],
    },
    Group {
        scopes: &[Admin],
        reach: Reach::Cluster,
        routes: &[
            ("POST", "/blocks/{block}/location"),
            ("POST", "/blocks/{block}/temperature"),
            ("PUT DELETE", "/issuers/{name}"),
            ("DELETE", "/leases/{name}"),
            ("POST", "/peers/announce"),
            ("POST", "/peers/disconnect"),
            ("DELETE", "/publications/{address}"),
            ("DELETE", "/publishers/{publisher}"),
            ("PUT DELETE", "/rules"),
            ("POST", "/secrets"),
            ("DELETE", "/secrets/{id}"),
        ],
    },
    Group {
        scopes: &[Admin],
        reach: Reach::Server,
        routes: &[
            ("POST", "/blocks/{block}/location"),
            ("POST", "/blocks/{block}/temperature"),
            ("POST", "/peers/announce"),
            ("POST", "/peers/disconnect"),
            ("POST", "/v1/api-tokens/{role}"),
            ("DELETE", "/v1/api-tokens/{role}/before"),
            ("POST", "/v1/backup"),
            ("POST", "/v1/clusters"),
            // A cluster must not raise its own quota, or grant itself public addresses.
            ("PATCH DELETE", "/v1/clusters/{cluster}"),
            ("PUT", "/v1/clusters/{cluster}/publishers/{publisher}"),
            ("POST", "/v1/drain"),
            ("GET", "/v1/notifications"),
            ("POST", "/v1/notifications/test"),
            ("POST", "/v1/relay/secrets"),
            ("DELETE", "/v1/relay/secrets/{id}"),
            ("DELETE", "/v1/relay/sessions/{id}"),
            ("PUT DELETE", "/v1/relay/revocations/{user}"),
            ("PUT DELETE", "/v1/relay/users/{name}"),
            ("POST", "/v1/reload"),
            ("POST", "/v1/scoped-tokens"),
            ("DELETE", "/v1/scoped-tokens/{name}"),
            ("DELETE", "/v1/servers/{server}"),
            ("POST", "/v1/servers/{server}/restart"),
        ],
    },
];

/// The group of a route, whose `path` is as in the contract.
pub(super) fn find(method: &str, path: &str) -> Option<&'static Group> {
    GROUPS.iter().find(|group| {
        let path = if group.reach == Reach::Cluster { path.strip_prefix(CLUSTER) } else { Some(path) };
        let at_path = group.routes.iter().filter(|(_, listed)| Some(*listed) == path);
        at_path.flat_map(|(methods, _)| methods.split(' ')).any(|listed| listed == method)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tokens outlive releases, so a route that is added to their scope gives them a permission
    /// that their creator never granted. Put such a route into a new scope instead, unless it only
    /// returns what the scope can already read elsewhere.
    #[test]
    fn no_scope_gains_a_route() {
        let mut granted = std::collections::BTreeSet::new();
        for group in GROUPS {
            let prefix = if group.reach == Reach::Cluster { "..." } else { "" };
            for scope in group.scopes.iter().filter(|scope| **scope != Admin) {
                for (methods, path) in group.routes {
                    let line = |method| format!("{} {method} {prefix}{path}", scope.as_str());
                    granted.extend(methods.split(' ').map(line));
                }
            }
        }

        let released = include_str!("released_routes.txt").lines().map(str::to_owned).collect();
        let changed: Vec<_> = granted.symmetric_difference(&released).collect();
        assert!(changed.is_empty(), "these routes differ from released_routes.txt: {changed:#?}");
    }

    #[test]
    fn a_new_route_inherits_no_scope() {
        assert!(find("GET", "/v1/clusters/{cluster}/nodes").is_some());
        assert!(find("PUT", "/v1/clusters/{cluster}/nodes").is_none());
        assert!(find("GET", "/v1/clusters/{cluster}/nodes/{id}/key").is_none());
        assert!(find("GET", "/nodes").is_none());
    }
}
