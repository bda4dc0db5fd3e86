//! Endpoint for listing cluster members (nodes running the cluster layer add-on).
//!
//! Each node's state is derived from what the other nodes report about it.

use axum::Json;
use axum::extract::State;
use meetpoint_broker::MemberView as Known;
use meetpoint_proto::NodeId;
use meetpoint_proto::wire::{MemberWork, ServiceWork};
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::Problem;
use crate::util::page::Page;

/// A node that runs the cluster layer, as seen by the other members.
#[derive(Serialize, ToSchema)]
pub(crate) struct MemberView {
    /// The node's ID, which is its public key in base32.
    id: String,
    /// The member's name, if the server has seen it recently.
    #[schema(example = "alice")]
    name: Option<String>,
    /// The member's state, as reported by most of the other members:
    ///
    /// * `alive`: the member is responding.
    /// * `suspect`: the member is not responding.
    /// * `parted`: the member is on the other side of a network partition.
    /// * `dead`: the member has been unresponsive for too long.
    #[schema(example = "alive")]
    state: &'static str,
    /// The number of other members that report this state.
    reported_by: usize,
    /// The total number of other members that report a state for this member.
    reporters: usize,
    /// Which side of a network partition the member is on. Members on the same side can reach each
    /// other, and the largest side is number 1. `null` if there is no partition or if this member
    /// does not send reports.
    side: Option<usize>,
    /// The services that the member offers.
    services: Vec<ServiceView>,
    /// The number of cluster layer sessions that the member owns.
    sessions: u64,
    /// The number of sessions that the member has taken over from other members since it started.
    sessions_moved: u64,
    /// The quality of the member's connections to other members, from 0 to 100. `null` if no
    /// connection has been measured.
    link_score: Option<u8>,
}

/// Call statistics for one service on one member.
#[derive(Serialize, ToSchema)]
pub(crate) struct ServiceView {
    /// The service's name.
    #[schema(example = "search")]
    name: String,
    /// The number of calls in progress.
    in_flight: u32,
    /// The maximum number of concurrent calls.
    limit: u32,
    /// The recent rate of completed calls per second.
    per_second: u32,
    /// The average duration of a call, in milliseconds.
    took_ms: f64,
}

impl From<ServiceWork> for ServiceView {
    fn from(ServiceWork { name, in_flight, limit, per_second, took_us }: ServiceWork) -> Self {
        Self { name, in_flight, limit, per_second, took_ms: f64::from(took_us) / 1e3 }
    }
}

/// A page of members.
#[derive(Serialize, ToSchema)]
pub(crate) struct MemberPage {
    /// The members, sorted by ID.
    items: Vec<MemberView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

impl From<Known> for MemberView {
    fn from(known: Known) -> Self {
        let MemberWork { services, sessions, moved, links } = known.work.unwrap_or_default();
        Self {
            id: known.node.to_string(),
            name: known.name.map(|name| name.to_string()),
            state: known.state.as_str(),
            reported_by: known.reported_by,
            reporters: known.reporters,
            side: known.side,
            services: services.into_iter().map(ServiceView::from).collect(),
            sessions,
            sessions_moved: moved,
            link_score: links,
        }
    }
}

/// List the members of the cluster layer
///
/// Returns the nodes that run the cluster layer, along with the state that the other members report
/// for each of them.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/members", tag = "nodes", operation_id = "list_members", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses(
        (status = OK, body = MemberPage, description = "A page of members")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<NodeId>>,
) -> Result<Json<MemberPage>, Problem> {
    let (after, limit) = page.parse::<NodeId>()?;
    let name = app.service.cluster_name(&cluster)?;
    app.service.effective(&name)?;
    let reports = app.broker.query(move |broker| broker.member_reports(&name)).await?;
    let is_on_page = |member: &Known| after.is_none_or(|after| member.node > after);
    let members = reports.merge().into_iter().filter(is_on_page).take(limit as usize + 1);
    let Page { items, next } = Page::of(members.collect(), limit, |member| member.node.to_string());
    Ok(Json(MemberPage { items: items.into_iter().map(MemberView::from).collect(), next }))
}
