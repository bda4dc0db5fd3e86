//! A node's signed request for a tunnel, through which its published offers get their visitors.

use std::io;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, UPGRADE};
use axum::response::{IntoResponse as _, Response};
use hyper_util::rt::TokioIo;
use meetpoint_ingress::{ByteStream, TUNNEL_PROTOCOL};

use crate::http::App;
use crate::http::middleware::extract::Path;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::signed;

pub(super) async fn upgrade(
    State(app): State<App>,
    Path(cluster): Path<String>,
    mut request: Request,
) -> Result<Response, Problem> {
    let unsigned =
        || Problem::new(ProblemCode::Unauthorized, "missing node signature; only nodes can open a tunnel");
    let signature = signed::signature(request.headers()).ok_or_else(unsigned)?;
    let node = signed::signer(signature, &format!("GET {}", request.uri().path()))?;
    if app.service.came_by_pass(&cluster, &node).await? {
        let detail = "nodes that joined with a pass (JWT) cannot publish; use a join token instead";
        return Err(Problem::new(ProblemCode::MayNotPublish, detail));
    }
    let cluster = app.service.cluster(&cluster)?.id;
    let off = || Problem::new(ProblemCode::PublishingOff, "publishing is not enabled on this server");
    let publishing = app.publishing().ok_or_else(off)?;
    publishing.admit(cluster, node).await?;
    let headers = [(CONNECTION, "upgrade"), (UPGRADE, TUNNEL_PROTOCOL)];
    if request.headers().get(UPGRADE).is_none_or(|protocol| protocol != TUNNEL_PROTOCOL) {
        let detail = format!("missing `Upgrade: {TUNNEL_PROTOCOL}` header; a proxy may have removed it");
        return Ok((headers, Problem::new(ProblemCode::UpgradeRequired, detail)).into_response());
    }
    let upgrade = hyper::upgrade::on(&mut request);
    publishing.serve_tunnel(cluster, node, async {
        Ok(Box::new(TokioIo::new(upgrade.await.map_err(io::Error::other)?)) as Box<dyn ByteStream>)
    });
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}
