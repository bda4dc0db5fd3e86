//! Registers REST handlers without instantiating axum's generic services for each one.
//!
//! For every generic wrapper around a handler, the compiler has to re-prove that the handler's
//! future and [`App`] are `Send`. With more than a hundred handlers, this would account for a large
//! part of the crate's build time.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures_util::future::BoxFuture;
use utoipa::openapi::HttpMethod;
use utoipa::openapi::path::Operation;
use utoipa_axum::PathItemExt as _;
use utoipa_axum::router::UtoipaMethodRouter;

use crate::http::App;

/// Like [`utoipa_axum::routes`], but wraps each handler in a [`BoxedHandler`].
macro_rules! routes {
    ($($handler:path),+) => {{
        let mut routes = utoipa_axum::router::UtoipaMethodRouter::default();
        $(
            let schemas = &mut routes.0;
            let description = utoipa_axum::routes!(@resolve_types $handler : (*schemas));
            $crate::http::middleware::boxed_handler::BoxedHandler::new($handler)
                .register(&mut routes, description);
        )+
        routes
    }};
}

pub(crate) use routes;

type ResponseFuture = BoxFuture<'static, Response>;

/// A type-erased handler.
#[derive(Clone)]
pub(crate) struct BoxedHandler(Arc<dyn Fn(Request, App) -> ResponseFuture + Send + Sync>);

impl BoxedHandler {
    pub(crate) fn new<T>(handler: impl Handler<T, App, Future = ResponseFuture>) -> Self {
        Self(Arc::new(move |request, app| handler.clone().call(request, app)))
    }

    /// Adds this handler to `routes`, and its operation to their part of the OpenAPI contract.
    pub(crate) fn register(
        self,
        (_, paths, router): &mut UtoipaMethodRouter<App>,
        (path, operation, methods): (String, Operation, Vec<HttpMethod>),
    ) {
        for method in &methods {
            *router = std::mem::take(router).on(method.to_method_filter(), self.clone());
        }
        paths.add_path_operation(path, methods, operation);
    }
}

impl Handler<Self, App> for BoxedHandler {
    type Future = ResponseFuture;

    fn call(self, request: Request, app: App) -> Self::Future {
        self.0(request, app)
    }
}
