//! The endpoint that lists the requests and packets that the relays have rejected.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use utoipa::ToSchema;

use super::{MissingRelayView, unlinked_seeds};
use crate::http::App;
use crate::http::middleware::extract::Reader;
use crate::relay::fleet::RelayRefusals;
use crate::util::clock::UnixMs;

/// The refusals of all relays.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayRefusalList {
    /// The most recent refusals, newest first. Each relay keeps up to 16 entries for each reason.
    items: Vec<RelayRefusalView>,
    /// The number of refusals for each reason that has occurred since the relays started.
    totals: BTreeMap<String, u64>,
    /// The relays that could not be queried.
    missing: Vec<MissingRelayView>,
}

/// The refusals for one reason that have the same user, client IP address and peer IP address.
#[derive(Serialize, ToSchema)]
struct RelayRefusalView {
    /// A stable, machine-readable code.
    #[schema(example = "private_peer")]
    reason: &'static str,
    /// A human-readable description.
    message: &'static str,
    /// The flag or command that controls this refusal, if there is one.
    #[schema(example = "--relay-allow-peer")]
    setting: Option<&'static str>,
    /// The ID of the server or seed, as listed by `GET /v1/sites`, or `members`.
    relay: String,
    /// The cluster that the seed belongs to. `null` if the relay is not a seed.
    cluster: Option<String>,
    /// The user. It is not verified if the credentials were rejected, and it is empty if the
    /// request had no credentials.
    user: String,
    /// For a node with an owner, the name that usage and quotas use: `CLUSTER/OWNER`.
    account: Option<String>,
    /// The client's address.
    #[schema(example = "20.0.0.7:40001")]
    client: String,
    /// The peer's address, if the request or packet had one.
    #[schema(example = "10.0.0.5:10000")]
    peer: Option<String>,
    /// The number of rejected requests or dropped packets.
    count: u64,
    /// The time of the most recent refusal, in milliseconds since the Unix epoch.
    last_unix_ms: i64,
}

/// List relay refusals
///
/// Returns the requests and packets that the relays of all servers and seeds have rejected, and
/// the setting that caused each refusal. A relay forgets its refusals when it restarts.
#[utoipa::path(
    get, path = "/v1/relay/refusals", tag = "relay", operation_id = "list_relay_refusals", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = RelayRefusalList, description = "The refusals")
    )
)]
pub(crate) async fn list(_: Reader, State(app): State<App>) -> Json<RelayRefusalList> {
    let (refusals, missing) = app.service.fleet().refusals().await;
    let now = UnixMs::now();

    let mut items = Vec::new();
    let mut totals = BTreeMap::<String, u64>::new();
    for RelayRefusals { relay, cause, count, recent } in refusals {
        let total = totals.entry(cause.code.to_owned()).or_default();
        *total = total.saturating_add(count);

        items.extend(recent.into_iter().map(|refused| RelayRefusalView {
            reason: cause.code,
            message: cause.message,
            setting: cause.setting,
            relay: relay.id.clone(),
            cluster: relay.cluster.as_ref().map(ToString::to_string),
            account: app.service.node_accounts().account_of(&refused.user).as_deref().map(str::to_owned),
            user: refused.user,
            client: refused.client.to_string(),
            peer: refused.peer.map(|peer| peer.to_string()),
            count: refused.count,
            last_unix_ms: now.minus(Duration::from_millis(refused.age_ms)).0.max(0),
        }));
    }
    items.sort_by_key(|item| Reverse(item.last_unix_ms));

    let missing = missing.into_iter().chain(unlinked_seeds(&app)).map(MissingRelayView::from).collect();
    Json(RelayRefusalList { items, totals, missing })
}
