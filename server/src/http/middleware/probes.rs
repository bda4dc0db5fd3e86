//! Allows a trailing slash on `/healthz`, `/readyz` and `/metrics`.

use axum::http::{Request, Uri};

const PATHS: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

/// Removes the trailing slash that some monitoring programs append. Other paths stay as they are: there a trailing slash may mean a
/// missing id, and the shorter path would be another resource.
pub(crate) fn trim_slash<B>(request: &mut Request<B>) {
    let trimmed = request.uri().path().strip_suffix('/');
    if let Some(path) = PATHS.into_iter().find(|path| trimmed == Some(path)) {
        *request.uri_mut() = Uri::from_static(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_probes_lose_their_slash() {
        let check = |path: &'static str, expect: &str| {
            let mut request = Request::new(());
            *request.uri_mut() = Uri::from_static(path);
            trim_slash(&mut request);
            assert_eq!(request.uri().path(), expect);
        };
        check("/metrics/", "/metrics");
        check("/readyz/?verbose", "/readyz");
        check("/healthz", "/healthz");
        check("/", "/");
        check("/v1/clusters/default/nodes/", "/v1/clusters/default/nodes/");
    }
}
