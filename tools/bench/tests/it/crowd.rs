//! `joins` over several load processes and servers.

use std::process::Command;

use meetpoint_test_support::binary;

#[test]
fn nodes_of_all_processes_are_counted() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meetpoint-bench"));
    command.args("joins --tls --nodes 40 --hold 0.1 --processes 3 --followers 2 --spare-leader".split(' '));
    let output = command.arg("--meetpoint").arg(binary::meetpoint()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let answered = text.lines().find(|line| line.contains("requests answered")).unwrap();
    assert!(answered.split_whitespace().any(|word| word == "2"), "{text}");
}

#[test]
fn a_storm_that_runs_out_of_nodes_does_not_pass() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meetpoint-bench"));
    command
        .args("joins --tls --nodes 20 --processes 2 --storm 120 --capacity 100 --max-waiting 4".split(' '));
    let output = command.arg("--meetpoint").arg(binary::meetpoint()).output().unwrap();

    assert!(String::from_utf8_lossy(&output.stdout).contains("20 connected, 0 lost"), "{output:?}");
    assert!(!output.status.success(), "{output:?}");
}
