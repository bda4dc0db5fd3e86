//! The README's four steps on loopback. `lab::documents` runs the literal commands behind NATs.

use std::process::Command;

use meetpoint_test_support::binary::{Node, meetpoint};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::sdk::{serve, start};
use crate::common::nodes::soon;

#[tokio::test(flavor = "multi_thread")]
async fn a_program_dials_the_echo_node_and_the_operator_sees_both() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let token = server.join_token();
    let alice = start(&server, "alice").await;
    let _bob = Node::start(Command::new(meetpoint()), &server.url(), "bob", Some(&token), &["--echo"]);

    let mut stream = soon("the stream", alice.dial_when_present("bob", "echo")).await.expect("a stream");
    stream.write_all(b"hello").await.expect("the request is written");
    stream.shutdown().await.expect("the request is finished");

    let mut reply = String::new();
    soon("the reply", stream.read_to_string(&mut reply)).await.expect("a reply");
    assert_eq!(reply, "hello");

    // Outside the lab, this must be a dry run, because the server would probe the address.
    let seed = r#"{"host": "20.0.0.1", "port": 8080}"#;
    let (_, preview) = server.operate_here("PUT", "/v1/clusters/default/seeds/main?dry_run=true", seed);
    assert_eq!(preview["effect"]["effective_before"], "PRIVATE", "{preview}");
    assert_eq!(preview["effect"]["effective"], "PUBLIC", "{preview}");

    let (_, list) = server.operate_here("GET", "/v1/clusters/default/nodes", "");
    let nodes = list["items"].as_array().unwrap_or_else(|| panic!("{list}"));
    for name in ["alice", "bob"] {
        assert!(nodes.iter().any(|node| node["name"] == name && !node["reachability"].is_null()), "{list}");
    }
}
