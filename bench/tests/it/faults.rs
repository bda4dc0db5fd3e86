//! Servers that have one registry lose nothing, whatever happens to one of them.

use std::time::Duration;

use meetpoint_bench::faults::{FaultsArgs, play};
use meetpoint_tests::binary::meetpoint;
use meetpoint_tests::lab::lab_or_skip;

#[test]
fn no_fault_loses_an_acknowledged_write() {
    let Some(mut lab) = lab_or_skip("no_fault_loses_an_acknowledged_write") else { return };
    // With this seed the leading server is killed, then all lose power, then the leading one is cut off.
    let args = FaultsArgs {
        rounds: 3,
        seed: 30,
        only: Vec::new(),
        servers: "3".to_owned(),
        outage: 2.5,
        meetpoint: None,
        keep: None,
    };
    let summary = play(&args, meetpoint(), &mut lab).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(summary.age, Duration::ZERO, "{summary}");
    assert!(summary.log.entries > 0, "{summary}");
}
