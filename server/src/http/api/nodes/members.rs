//! REST: lists the members of the cluster layer, as they see each other.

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

/// A node that runs the cluster layer, as the other members see it.
#[derive(Serialize, ToSchema)]
pub(crate) struct MemberView {
    /// The node's public key, in base32.
    id: String,
    /// The member's name, if the server has seen it recently.
    #[schema(example = "alice")]
    name: Option<String>,
    /// The state that most of the other members report: `alive`; `suspect`: it does not answer; `parted`: it is on the other side of a
    /// partition; `dead`: it has not answered for too long.
    #[schema(example = "alive")]
    state: &'static str,
    /// The number of other members that report this state.
    reported_by: usize,
    /// The number of other members that report anything.
    reporters: usize,
    /// The member's side of a partition; the largest side is 1. Members of one side see each other. `null` if there is no partition, or
    /// if the node itself does not report.
    side: Option<usize>,
    /// The services that the member offers.
    services: Vec<ServiceView>,
    /// Sessions that the member owns.
    sessions: u64,
    /// Sessions that the member has taken over from other members since it was started.
    sessions_moved: u64,
    /// The quality of the member's connections to other members, from 0 to 100. `null` if none was measured.
    link_score: Option<u8>,
}

/// The calls of a service at one member.
#[derive(Serialize, ToSchema)]
pub(crate) struct ServiceView {
    /// The service's name.
    #[schema(example = "search")]
    name: String,
    /// Calls that the member is working on.
    in_flight: u32,
    /// The maximum number of concurrent calls.
    limit: u32,
    /// Calls answered per second, recently.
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
    /// Ordered by id.
    items: Vec<MemberView>,
    /// Give it as `after` for the next page. Absent on the last one.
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

/// Lists the nodes that run the cluster layer.
///
/// The answer shows how the others see each of them.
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
