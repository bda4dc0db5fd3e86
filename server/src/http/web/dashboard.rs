//! Serves the dashboard at `/` from static files embedded in the binary.
//!
//! The files do not require authentication because they contain no server data. The page reads and
//! modifies data through the REST API, using a token that the operator enters. The token is sent in
//! a header rather than a cookie, which prevents cross-site request forgery. The content security
//! policy forbids cross-origin resources, framing, and creating markup from strings.

use std::io::Write;
use std::sync::LazyLock;

use axum::Router;
use axum::body::Bytes;
use axum::extract::Request;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get};
use data_encoding::HEXLOWER;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

use crate::http::App;
use crate::http::middleware::gzip::accepts_gzip;

/// Allows only the server's own scripts and style sheets, no framing, and no markup made from text (trusted types), because nodes
/// choose their own names.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";
/// Browsers revalidate these files each time, so that they never mix two versions after an upgrade of the server.
const REVALIDATE: &str = "no-cache";
/// Files with a version in their name never change.
const IMMUTABLE: &str = "public, max-age=31536000, immutable";
/// Bytes of a file's hash that form its ETag.
const TAG_BYTES: usize = 12;

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const SHEET: &str = "text/css; charset=utf-8";
const IMAGE: &str = "image/svg+xml";

struct File {
    path: &'static str,
    media_type: &'static str,
    caching: &'static str,
    text: &'static str,
}

macro_rules! files {
    ($($path:literal = $file:literal, $media_type:expr, $caching:expr;)+) => {
        const FILES: &[File] = &[$(File {
            path: $path,
            media_type: $media_type,
            caching: $caching,
            text: include_str!(concat!("../../../dashboard/", $file)),
        }),+];
    };
}

files! {
    "/" = "index.html", HTML, REVALIDATE;
    "/dashboard/icon.svg" = "icon.svg", IMAGE, REVALIDATE;
    "/dashboard/style.css" = "style.css", SHEET, REVALIDATE;
    "/dashboard/api.js" = "api.js", SCRIPT, REVALIDATE;
    "/dashboard/app.js" = "app.js", SCRIPT, REVALIDATE;
    "/dashboard/charts.js" = "charts.js", SCRIPT, REVALIDATE;
    "/dashboard/dialog.js" = "dialog.js", SCRIPT, REVALIDATE;
    "/dashboard/docs/page.js" = "docs/page.js", SCRIPT, REVALIDATE;
    "/dashboard/docs/style.css" = "docs/style.css", SHEET, REVALIDATE;
    "/dashboard/docs/views.js" = "docs/views.js", SCRIPT, REVALIDATE;
    "/dashboard/dom.js" = "dom.js", SCRIPT, REVALIDATE;
    "/dashboard/graph.js" = "graph.js", SCRIPT, REVALIDATE;
    "/dashboard/parts.js" = "parts.js", SCRIPT, REVALIDATE;
    "/dashboard/remedies.js" = "remedies.js", SCRIPT, REVALIDATE;
    "/dashboard/store.js" = "store.js", SCRIPT, REVALIDATE;
    "/dashboard/table.js" = "table.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/access.js" = "actions/access.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/invite.js" = "actions/invite.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/logs.js" = "actions/logs.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/nodes.js" = "actions/nodes.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/publishing.js" = "actions/publishing.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/rooms.js" = "actions/rooms.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/seeds.js" = "actions/seeds.js", SCRIPT, REVALIDATE;
    "/dashboard/actions/tokens.js" = "actions/tokens.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/access.js" = "pages/access.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/audit.js" = "pages/audit.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/blocks.js" = "pages/blocks.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/curves.js" = "pages/curves.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/events.js" = "pages/events.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/latency.js" = "pages/latency.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/logs.js" = "pages/logs.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/members.js" = "pages/members.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/node.js" = "pages/node.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/nodes.js" = "pages/nodes.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/overview.js" = "pages/overview.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/paths.js" = "pages/paths.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/published.js" = "pages/published.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/relay.js" = "pages/relay.js", SCRIPT, REVALIDATE;
    "/dashboard/relay/activity.js" = "relay/activity.js", SCRIPT, REVALIDATE;
    "/dashboard/relay/call.js" = "relay/call.js", SCRIPT, REVALIDATE;
    "/dashboard/relay/diagnosis.js" = "relay/diagnosis.js", SCRIPT, REVALIDATE;
    "/dashboard/relay/endpoints.js" = "relay/endpoints.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/rooms.js" = "pages/rooms.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/rules.js" = "pages/rules.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/servers.js" = "pages/servers.js", SCRIPT, REVALIDATE;
    "/dashboard/pages/tokens.js" = "pages/tokens.js", SCRIPT, REVALIDATE;
    "/dashboard/vendor/uplot-1.6.32.min.js" = "vendor/uplot-1.6.32.min.js", SCRIPT, IMMUTABLE;
    "/dashboard/vendor/uplot-1.6.32.min.css" = "vendor/uplot-1.6.32.min.css", SHEET, IMMUTABLE;
}

/// A file prepared for sending.
struct Asset {
    file: &'static File,
    tag: String,
    /// The content compressed with gzip.
    gzipped: Bytes,
}

/// Built at the first request, so that an unused dashboard costs nothing.
static ASSETS: LazyLock<Vec<Asset>> = LazyLock::new(|| FILES.iter().map(Asset::new).collect());

impl Asset {
    fn new(file: &'static File) -> Self {
        let hash = Sha256::digest(file.text);
        let tag = HEXLOWER.encode(&hash[..TAG_BYTES]);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        // Writing to memory can't fail. If it did, the result would be empty, and the file would be sent uncompressed.
        let gzipped =
            encoder.write_all(file.text.as_bytes()).and_then(|()| encoder.finish()).unwrap_or_default();
        Self { file, tag, gzipped: gzipped.into() }
    }

    fn answer(&self, headers: &HeaderMap) -> Response {
        let is_gzipped = !self.gzipped.is_empty() && accepts_gzip(headers);
        let tag = if is_gzipped { format!("\"{}-gz\"", self.tag) } else { format!("\"{}\"", self.tag) };
        let file = self.file;
        let fixed = [
            (CONTENT_TYPE, file.media_type),
            (CACHE_CONTROL, file.caching),
            (CONTENT_SECURITY_POLICY, POLICY),
            (VARY, "accept-encoding"),
            (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        ];
        let fixed = fixed.map(|(name, value)| (name, HeaderValue::from_static(value)));
        let known =
            |value: &HeaderValue| value.to_str().is_ok_and(|tags| tags == "*" || tags.contains(&self.tag));
        if headers.get_all(IF_NONE_MATCH).iter().any(known) {
            return (StatusCode::NOT_MODIFIED, fixed, [(ETAG, tag)]).into_response();
        }
        if is_gzipped {
            let encoding = [(CONTENT_ENCODING, HeaderValue::from_static("gzip"))];
            return (fixed, encoding, [(ETAG, tag)], self.gzipped.clone()).into_response();
        }
        (fixed, [(ETAG, tag)], file.text).into_response()
    }
}

fn serve(at: usize) -> MethodRouter<App> {
    get(move |request: Request| async move { ASSETS[at].answer(request.headers()) })
}

/// The page and its files.
pub(crate) fn routes() -> Router<App> {
    let files = FILES.iter().enumerate();
    let router = files.fold(Router::new(), |router, (at, file)| router.route(file.path, serve(at)));
    // Other servers have their dashboard at this path. The redirect is relative, for proxies that add a path prefix.
    let lead = |to: &'static str| get(move || std::future::ready(Redirect::temporary(to)));
    router.route("/dashboard", lead("./")).route("/dashboard/", lead("../"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vendored_files_match_their_table() {
        let table = include_str!("../../../dashboard/vendor/README.md");
        let vendored: Vec<&File> = FILES.iter().filter(|file| file.path.contains("/vendor/")).collect();
        assert_eq!(vendored.len(), 2);
        for file in vendored {
            let name = file.path.rsplit('/').next().unwrap();
            let row = table.lines().find(|line| line.contains(&format!("`{name}`"))).unwrap();
            assert!(row.contains(&HEXLOWER.encode(&Sha256::digest(file.text))), "{name} was changed");
        }
    }

    /// Every file that another one refers to is compiled in.
    #[test]
    fn referenced_files_exist() {
        for file in FILES {
            let quoted = file.text.split(['"', '\'']).filter(|_| !file.path.contains("/vendor/"));
            let folder = file.path.rsplit_once('/').unwrap().0;
            for name in quoted {
                let path = match name.split_once('/') {
                    Some(("dashboard" | "..", rest)) => format!("/dashboard/{rest}"),
                    Some((".", rest)) => format!("{folder}/{rest}"),
                    _ => continue,
                };
                assert!(FILES.iter().any(|file| file.path == path), "{}: {name}", file.path);
            }
        }
    }
}
