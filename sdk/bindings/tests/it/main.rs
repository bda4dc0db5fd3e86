//! Tests of the settings and the shared handles.

mod handles;

use meetpoint_bindings::builder;

#[test]
fn settings_are_parsed_and_checked() {
    for (name, value, expect) in [
        ("name", "alice", ""),
        ("metadata", "line=3", ""),
        ("metadata", "line", "metadata: expected KEY=VALUE"),
        ("expect_network", "private", ""),
        ("expect_network", "x", "expect_network: expected one of PRIVATE|PUBLIC|DYNAMIC"),
        ("udp_addr", "127.0.0.1:0", ""),
        ("udp_addr", "127.0.0.1", "udp_addr: invalid socket address syntax"),
        ("start_timeout", "2.5", ""),
        ("start_timeout", "-1", "start_timeout: expected a duration in seconds, between 0 and one year"),
        ("start_timeout", "NaN", "start_timeout: expected a duration in seconds, between 0 and one year"),
        ("insecure_http", "yes", "insecure_http: provided string was not `true` or `false`"),
        ("listen", "echo", ""),
        ("port_mapping", "false", ""),
        ("protocol", "chat/1", ""),
        ("trust_peer", "bob", "trust_peer: expected NAME=ID"),
        ("post_quantum", "require", ""),
        ("max_peers", "1000", ""),
        ("max_peers", "-1", "max_peers: invalid digit found in string"),
        ("max_streams", "1000", ""),
        ("max_streams", "-1", "max_streams: invalid digit found in string"),
        ("queue_connections", "true", ""),
        ("nmae", "alice", "unknown setting \"nmae\""),
    ] {
        let text = builder([(name, value)]).err().map(|failure| failure.text);
        assert_eq!(text.unwrap_or_default(), expect, "{name} = {value}");
    }
}
