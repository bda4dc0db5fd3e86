//! Short paths, which storage networks use: `/blocks/{block}` is `/v1/clusters/default/blocks/{block}`.
//!
//! Both paths have the same handler. If the path names no cluster, [`ClusterPath`] and [`BlockPath`] use `default`.

use serde::Deserialize;
use utoipa::openapi::RefOr;
use utoipa::openapi::path::{Parameter, PathItem};
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

use crate::http::App;
use crate::http::web::path_item::{ALIAS_SUFFIX, operations};
use crate::service::DEFAULT_CLUSTER;

/// The prefix that a short path omits.
const CLUSTER: &str = "/v1/clusters/{cluster}";

/// Path parameters: a cluster.
#[derive(Deserialize)]
pub(super) struct ClusterPath {
    #[serde(default = "default_cluster")]
    pub(super) cluster: String,
}

/// Path parameters: a cluster and a block.
#[derive(Deserialize)]
pub(super) struct BlockPath {
    #[serde(default = "default_cluster")]
    pub(super) cluster: String,
    pub(super) block: String,
}

fn default_cluster() -> String {
    DEFAULT_CLUSTER.to_owned()
}

/// Adds to each route of a cluster an alias without the cluster in its path.
pub(super) fn with_alias(routes: UtoipaMethodRouter<App>) -> OpenApiRouter<App> {
    with_alias_at(routes, |path| path.replacen(CLUSTER, "", 1))
}

/// Adds to each route an alias at the path that `short_path` makes of its own.
pub(super) fn with_alias_at(
    routes: UtoipaMethodRouter<App>,
    short_path: impl Fn(&str) -> String,
) -> OpenApiRouter<App> {
    let mut alias = routes.clone();
    let paths = std::mem::take(&mut alias.1.paths).into_iter();
    alias.1.paths = paths.map(|(path, item)| (short_path(&path), without_cluster(item))).collect();
    OpenApiRouter::new().routes(routes).routes(alias)
}

fn without_cluster(mut item: PathItem) -> PathItem {
    let is_cluster =
        |parameter: &RefOr<Parameter>| matches!(parameter, RefOr::T(found) if found.name == "cluster");
    for (_, operation) in operations(&mut item) {
        operation.operation_id = operation.operation_id.take().map(|id| id + ALIAS_SUFFIX);
        if let Some(parameters) = &mut operation.parameters {
            parameters.retain(|parameter| !is_cluster(parameter));
        }
    }
    item
}
