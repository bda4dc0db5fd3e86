//! A private cluster on a network that also has global IPv6 addresses.

use meetpoint_lab::{SERVER_ADDRS_V6, SERVER_PRIVATE_ADDR};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::lab::{EtcFiles, lab_or_skip};
use meetpoint_test_support::networks::Site;

#[test]
fn a_node_joins_a_private_cluster_by_a_name_that_also_has_a_global_address() {
    let Some(mut lab) = lab_or_skip("a_node_joins_a_private_cluster_by_a_name") else { return };
    let office = Site::new(&mut lab);
    lab.link_privately(&office.gateway).expect("a private link");
    lab.enable_ipv6().expect("IPv6");
    lab.add_ipv6(&office.host).expect("an IPv6 address");

    let global = SERVER_ADDRS_V6[0];
    let names = format!("{global} both.test global.test\n{SERVER_PRIVATE_ADDR} both.test\n");
    let _names = EtcFiles::of(&office.host, &[("hosts", &names)]);

    let server = Server::start(lab.server().command(meetpoint()), &office.folder.path().join("data"), &[]);
    let start = |host_name: &str, name: &str, flags: &[&str]| {
        let url = format!("https://{host_name}:8080");
        Node::start(office.host.command(meetpoint()), &url, name, Some(&server.join_token()), flags)
    };

    // IPv6 works, but a private cluster does not admit a node from a global address.
    let mut outsider = start("global.test", "outsider", &[]);
    assert_eq!(outsider.event("rejected")["code"], "public_node_in_private_cluster");

    let mut desk = start("both.test", "desk", &["--echo"]);
    assert_eq!(desk.event("joined")["effective"], "PRIVATE");
    start("both.test", "laptop", &["--connect", "desk"]).event("echo");
}
