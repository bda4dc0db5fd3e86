//! Warns about user names that probably lack a cluster or an issuer's owner prefix.
//!
//! The server has no user directory, so any name is valid. If a lookup fails, for example because
//! the token lacks the `read` scope, the command continues without a warning.

use meetpoint_proto::shown::printable;
use meetpoint_proto::url::segment;
use serde_json::Value;

use super::client::Client;
use super::{PAGE_SIZE, answer};
use crate::output;

/// Limits the requests that are made to guess a missing cluster.
const MAX_SEARCHED_CLUSTERS: usize = 8;

/// Warns if no issuer can produce this owner, and no node has it.
pub(super) async fn check_owner(client: &Client, cluster: &str, owner: &str) {
    let Some(likely) = likely_owners(client, cluster, owner).await else { return };
    warn(owner, &likely, "no node has this owner, and the issuers use a different prefix");
}

/// Warns if a relay username looks like an incomplete `CLUSTER/OWNER`.
pub(super) async fn check_relay_user(client: &Client, user: &str) {
    if user == "*" {
        return;
    }

    let Some(likely) = likely_relay_users(client, user).await else { return };
    warn(user, &likely, "nodes and passes count as CLUSTER/OWNER, including any owner prefix");
}

fn warn(name: &str, likely: &[String], cause: &str) {
    if !likely.is_empty() && !likely.iter().any(|likely| likely == name) {
        let likely = printable(&likely.join(" or "));
        output::warn(format_args!("warning: {name:?} may not match anyone: {cause}; did you mean {likely}?"));
    }
}

/// Returns the owners that a name could refer to.
async fn likely_owners(client: &Client, cluster: &str, name: &str) -> Option<Vec<String>> {
    let base = format!("/v1/clusters/{}", segment(cluster));
    if !items(client, &format!("{base}/nodes?limit=1&owner={}", segment(name))).await?.is_empty() {
        return Some(vec![name.to_owned()]);
    }

    let name = name.strip_prefix(&format!("{cluster}/")).unwrap_or(name);
    let mut owners = Vec::new();
    for issuer in items(client, &format!("{base}/issuers")).await? {
        let prefix = issuer["owner_prefix"].as_str().unwrap_or_default();
        if name.starts_with(prefix) {
            return Some(vec![name.to_owned()]);
        }
        owners.push(format!("{prefix}{name}"));
    }

    owners.sort();
    owners.dedup();
    Some(owners)
}

/// Returns the accounts that a name could refer to, or `None` if it is a known relay user.
async fn likely_relay_users(client: &Client, user: &str) -> Option<Vec<String>> {
    let status = client.get("/v1/status").await.ok()?;
    let mut clusters: Vec<&str> =
        status["clusters"].as_array()?.iter().filter_map(|cluster| cluster["name"].as_str()).collect();
    let mut name = user;
    if let Some((cluster, owner)) = user.split_once('/')
        && clusters.contains(&cluster)
    {
        clusters = vec![cluster];
        name = owner;
    }

    let mut accounts = Vec::new();
    for cluster in clusters.into_iter().take(MAX_SEARCHED_CLUSTERS) {
        let owners = likely_owners(client, cluster, name).await.unwrap_or_default();
        accounts.extend(owners.iter().map(|owner| format!("{cluster}/{owner}")));
    }
    if accounts.iter().all(|account| account == user) {
        return None;
    }

    let usage = items(client, &format!("/v1/relay/usage?limit=1&user={}", segment(user))).await?;
    let stored = client.list("/v1/relay/users", PAGE_SIZE).await.ok()?;
    let is_known = !usage.is_empty() || stored.as_array()?.iter().any(|stored| stored["name"] == user);
    (!is_known).then_some(accounts)
}

async fn items(client: &Client, path: &str) -> Option<Vec<Value>> {
    answer::parse(&client.items(path).await.ok()?).ok()
}
