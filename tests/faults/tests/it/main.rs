//! Servers that have one registry lose nothing, whatever happens to one of them.
#![cfg(target_os = "linux")]

use std::time::Duration;

use meetpoint_faults::{FaultsArgs, Kind, play};
use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::lab::lab_or_skip;

#[test]
fn no_fault_loses_an_acknowledged_write() {
    let Some(mut lab) = lab_or_skip("no_fault_loses_an_acknowledged_write") else { return };
    let args = FaultsArgs {
        rounds: 5,
        seed: 30,
        only: vec![Kind::Kill, Kind::PowerCut, Kind::Partition, Kind::Pair, Kind::ServiceRestore],
        servers: "3".to_owned(),
        outage: 1.5,
        slowdown: 2,
        failover: false,
        meetpoint: None,
        keep: None,
    };
    let summary = play(&args, meetpoint(), &mut lab).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(summary.age, Duration::ZERO, "{summary}");
    assert!(summary.log.entries > 0 && summary.log.messages > 0 && summary.log.blocks > 0, "{summary}");
}
