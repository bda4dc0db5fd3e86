//! Revoked rights at several servers.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::poll::wait_until;

use super::Servers;

#[test]
fn a_replaced_token_ends_its_streams_at_every_server() {
    let mut servers = Servers::bootstrap_stable();
    servers.join(1);
    let head = format!(
        "GET /v1/events HTTP/1.0\r\nhost: localhost\r\nauthorization: Bearer {}\r\n\r\n",
        servers.admin_token()
    );
    let streams = [0, 1].map(|number| {
        let mut stream = TcpStream::connect(servers.running[number].http).expect("a connection");
        stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
        stream.write_all(head.as_bytes()).expect("sent");
        let lines = BufReader::new(stream).lines().map(|line| line.expect("a line or the end"));
        let mut pings = lines.filter(|line| line.starts_with("data:") && line.contains("system:ping"));
        assert!(pings.next().is_some(), "the stream begins");
        pings
    });
    let replaced = servers.running[0].operate_here("POST", "/v1/api-tokens/admin", r#"{"overlap_s": 0}"#);
    assert_eq!(replaced.0, 201);
    for mut pings in streams {
        assert_eq!(pings.nth(1), None, "the stream goes on");
    }
}

/// A server that takes the lead reads the tokens from its files.
#[test]
fn every_server_learns_that_a_token_has_ended() {
    let mut servers = Servers::bootstrap_stable();
    servers.join(1);
    let files = |number| {
        ["viewer-token", "viewer-token.before"]
            .map(|name| std::fs::read(servers.data(number).join(name)).ok())
    };
    for (method, path, body) in
        [("POST", "/v1/api-tokens/viewer", "{}"), ("DELETE", "/v1/api-tokens/viewer/before", "")]
    {
        assert!(servers.running[0].operate_here(method, path, body).0 < 300);
        wait_until(|| files(0) == files(1), || format!("the files differ after {method} {path}"));
    }
}
