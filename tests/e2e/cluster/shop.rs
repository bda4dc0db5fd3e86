//! The example `shop`, as people run it.

use std::process::Command;

use meetpoint_test_support::binary::example;
use meetpoint_test_support::port::free_ports;

/// Each of the three servers has two.
const PORTS: u16 = 6;

#[test]
fn the_shop_loses_nothing_while_its_members_and_servers_are_killed() {
    let port = free_ports(PORTS);
    let output = Command::new(example("shop"))
        .env("SECONDS", "13")
        .env("PORT", port.to_string())
        .output()
        .expect("it runs");
    let said = String::from_utf8_lossy(&output.stdout);
    let complained = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success()
            && ["anna is killed", "north is killed"].iter().all(|kill| said.contains(kill)),
        "{said}\n{complained}"
    );
    assert!(said.contains("0 carts were lost") && said.contains("parcels were packed"), "{said}");
}
