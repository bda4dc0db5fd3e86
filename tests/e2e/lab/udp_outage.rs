//! The reachability of an idle node follows its network in both directions.

use std::time::Duration;

use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::networks::Site;
use serde_json::Value;

/// An idle node only notices a change at its next STUN request, about three times a minute.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn reachability_follows_a_block_of_udp_and_its_removal() {
    let Some(mut lab) = lab_or_skip("reachability_follows_a_block_of_udp_and_its_removal") else { return };
    let home = Site::new(&mut lab);
    let server = Server::on_the_internet(&lab, &home.folder.path().join("data"), &[]);
    let token = server.join_token();
    let mut node = Node::start(home.host.command(meetpoint()), &server.url(), "nas", Some(&token), &[]);

    // Waits for the node's report, checks that the server agrees, and returns the public address.
    let mut expect = |reachability: &str| -> Value {
        while node.event_within("classified", DETECTION_TIMEOUT)["reachability"] != reachability {}

        let (_, nodes) = server.operate(lab.server(), "GET", "/v1/clusters/default/nodes", "");
        assert_eq!(nodes["items"][0]["reachability"], reachability, "{nodes}");
        nodes["items"][0]["public_address"].clone()
    };

    let address = expect("hole_punching");
    assert!(address.as_str().is_some_and(|text| text.starts_with(&format!("{}:", home.gateway.addr()))));

    home.filter("meta l4proto udp drop");
    assert_eq!(expect("private_only"), Value::Null);

    shell(&home.router, "nft delete table ip office");
    assert_eq!(expect("hole_punching"), address);
}
