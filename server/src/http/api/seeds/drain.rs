//! Endpoints for draining a seed's relay and for putting it back into service.

use axum::Json;
use axum::extract::State;

use super::SeedView;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Path, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;

/// Get a seed if it is being drained
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/seeds/{name}/drain", tag = "seeds", operation_id = "get_seed_drain", security(("viewer" = []), ("admin" = [])),
    params(("name" = String, Path, description = "The seed's name")),
    responses((status = OK, body = SeedView, description = "The draining seed"))
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<Json<SeedView>, Problem> {
    let row = app.service.seed(&cluster, &name)?;
    if !row.is_draining {
        return Err(Problem::new(ProblemCode::NotSet, "the seed is not being drained"));
    }
    Ok(Json(SeedView::new(&app, &cluster, row)))
}

/// Drain a seed
///
/// Nodes move to other relays, and new `iceServers` lists point to other relays. Existing
/// allocations are not deleted. The drain is complete when the seed's `allocations` count reaches
/// zero.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/seeds/{name}/drain", tag = "seeds", operation_id = "drain_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name")),
    responses((status = OK, body = SeedView, description = "The updated seed"))
)]
pub(crate) async fn begin(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<Json<SeedView>, Problem> {
    if !app.links.linker.sites.is_remote(&app.service.seed(&cluster, &name)?) {
        return Err(Problem::new(
            ProblemCode::NotDrainable,
            format!(
                "cannot drain seed {name:?}: only public seeds running on a separate machine can \
                     be drained"
            ),
        ));
    }
    let row = app.service.drain_seed(UnixMs::now(), &actor, &cluster, &name, true).await?;
    Ok(Json(SeedView::new(&app, &cluster, row)))
}

/// Stop draining a seed
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/seeds/{name}/drain", tag = "seeds", operation_id = "undrain_seed", security(("admin" = [])),
    params(("name" = String, Path, description = "The seed's name")),
    responses((status = OK, body = SeedView, description = "The updated seed"))
)]
pub(crate) async fn end(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<Json<SeedView>, Problem> {
    let row = app.service.drain_seed(UnixMs::now(), &actor, &cluster, &name, false).await?;
    Ok(Json(SeedView::new(&app, &cluster, row)))
}
