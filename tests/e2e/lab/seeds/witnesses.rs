//! Reachability is proven although each machine has one address.

use meetpoint_lab::{Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::lab::lab_or_skip;

use super::{Home, event};

/// An address-restricted NAT lets in every port of the server that observes it, and must not pass for an open one.
fn only_the_open_node_is_proven(lab: &mut Lab, home: &Home) {
    let [open, restricted] =
        [NatKind::FullCone, NatKind::AddressRestricted].map(|kind| lab.node(kind).expect("a host"));
    let mut open = home.node(&open, SERVER_ADDRS[0], "open", &[]);
    assert_eq!(event(&mut open, "classified", "evidence", "proven")["class"], "PublicReachable");
    let mut restricted = home.node(&restricted, SERVER_ADDRS[0], "restricted", &[]);
    assert_eq!(restricted.event("classified")["class"], "Private");
}

#[test]
fn a_second_seed_is_a_witness() {
    let Some(mut lab) = lab_or_skip("a_second_seed_is_a_witness") else { return };
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let _seed = home.add_seed("cloud", &lab.node(NatKind::Open).expect("a host"));
    only_the_open_node_is_proven(&mut lab, &home);
}

#[test]
fn a_reachable_node_is_a_witness() {
    let Some(mut lab) = lab_or_skip("a_reachable_node_is_a_witness") else { return };
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let public = lab.node(NatKind::Open).expect("a host");
    let mut witness = home.node(&public, SERVER_ADDRS[0], "witness", &["--node-network-type", "PUBLIC"]);
    witness.event("classified");
    only_the_open_node_is_proven(&mut lab, &home);
}
