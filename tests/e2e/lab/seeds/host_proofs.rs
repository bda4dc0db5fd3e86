//! The hosts that a server with a real remote seed confirms as its own.

use meetpoint_lab::{Host, NatKind};
use meetpoint_proto::JoinToken;
use meetpoint_proto::host_proof::Request;
use meetpoint_proto::id::{Fingerprint, Nonce};
use meetpoint_test_support::lab::lab_or_skip;

use super::Home;

#[test]
fn a_server_never_confirms_the_host_of_a_remote_seed() {
    let Some(mut lab) = lab_or_skip("a_server_never_confirms_the_host_of_a_remote_seed") else { return };
    let rented = lab.node(NatKind::Open).expect("a host");
    let proxy = lab.node(NatKind::Open).expect("a host");
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let _seed = home.add_seed("cloud", &rented);

    let token: JoinToken = home.server.join_token().parse().expect("a token");
    let result = |host: &Host| {
        let request = Request {
            nonce: Nonce::from_bytes([1; 32]),
            host: host.public_addr().to_string().parse().expect("a host"),
            key: Fingerprint::from_bytes([2; 32]),
            pins: token.fingerprint().into_iter().collect(),
        };
        home.get(&request.target())["result"].clone()
    };
    assert_eq!(result(&home.host), "proven");
    assert_eq!(result(&rented), "seed");

    // No node can verify a proxy by joining through it before the server has confirmed it.
    assert_eq!(result(&proxy), "unknown_host");
    home.run(&format!("seeds put proxy@{}:443", proxy.public_addr()));
    assert_eq!(result(&proxy), "proven");

    home.run("seeds delete cloud");
    assert_eq!(result(&rented), "unknown_host");
}
