//! Groups core and add-on routes by the limits and middleware that apply to them.

use axum::Router;
use utoipa::openapi::OpenApi;
use utoipa_axum::router::OpenApiRouter;

use crate::http::App;

/// Routes, with their part of the contract. The core and the add-ons share each group's limit of concurrent requests.
#[derive(Default)]
pub(crate) struct Routes {
    /// Ordinary REST routes.
    pub(crate) api: OpenApiRouter<App>,
    /// Routes with a long timeout.
    pub(crate) slow: OpenApiRouter<App>,
    /// Routes for long polling.
    pub(crate) polling: OpenApiRouter<App>,
    /// Routes that upgrade a node's connection. They share the limits of `api`, and are not in the contract.
    pub(crate) upgrades: Router<App>,
    pub(crate) bulk: Vec<BulkRoutes>,
}

/// A group of routes for large bodies, whose concurrent requests are counted apart from all others.
pub(crate) struct BulkRoutes {
    pub(crate) routes: OpenApiRouter<App>,
    pub(crate) max_body_bytes: usize,
    /// Whether requests pass [`crate::http::api::servers::confirm`], as those of [`Routes::api`] do.
    pub(crate) confirms_leader: bool,
}

impl Routes {
    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            api: self.api.merge(other.api),
            slow: self.slow.merge(other.slow),
            polling: self.polling.merge(other.polling),
            upgrades: self.upgrades.merge(other.upgrades),
            bulk: self.bulk.into_iter().chain(other.bulk).collect(),
        }
    }

    pub(crate) fn into_openapi(self) -> OpenApi {
        let shared = self.api.merge(self.slow).merge(self.polling);
        self.bulk.into_iter().fold(shared, |all, bulk| all.merge(bulk.routes)).into_openapi()
    }
}
