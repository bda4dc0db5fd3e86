//! Scoped tokens at several servers.

use std::net::TcpStream;

use meetpoint_test_support::binary::request;
use meetpoint_test_support::poll::wait_until;
use serde_json::json;

use super::Servers;

#[test]
fn scoped_tokens_and_their_revocation_outlive_the_leader() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let tokens = ["kept", "revoked"].map(|name| {
        let body = json!({ "name": name, "scopes": ["read"] }).to_string();
        let mut value = None;
        // The leader refuses until it knows the releases of the other servers.
        let create = || {
            let (_, created) = servers.running[0].operate_here("POST", "/v1/scoped-tokens", &body);
            value = created["value"].as_str().map(str::to_owned);
            value.is_some()
        };
        wait_until(create, || servers.logs());
        value.expect("a token")
    });
    assert_eq!(servers.running[0].operate_here("DELETE", "/v1/scoped-tokens/revoked", "").0, 204);
    servers.kill(0);
    servers.create_eventually("after");
    for server in &servers.running {
        let status = |token: &String| {
            let stream = TcpStream::connect(server.http).expect("a connection");
            request(stream, token, "GET", "/v1/clusters", "").map_or(0, |(status, _)| status)
        };
        wait_until(|| tokens.each_ref().map(status) == [200, 401], || servers.logs());
    }
}
