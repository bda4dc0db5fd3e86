//! A leader whose upload is slow.

use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::command::{limit_upload, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::poll::wait_until;

use crate::common::election::ElectionTimeout;

/// With 8,000 bytes each, two copies take ten seconds at 8 Mbit/s.
const LINES: u64 = 600;

#[test]
fn an_import_ends_and_does_not_stop_other_logs() {
    let Some(mut lab) = lab_or_skip("an_import_ends_and_does_not_stop_other_logs") else { return };
    let data = tempfile::tempdir().expect("a directory");
    // A long timeout would hide heartbeats that the import delays.
    let [first, _second, _third] = super::start(ElectionTimeout::Default, &mut lab, data.path());
    let append = |args: [&str; 2]| {
        let mut command = lab.server().command("timeout");
        command.arg("60").arg(meetpoint()).args(["log", "append"]).args(args);
        command
            .args(["--server", "http://127.0.0.1:8080", "--admin-token-file"])
            .arg(first.data.join("admin-token"));
        command
    };
    let imported =
        || first.operate(lab.server(), "GET", "/v1/clusters/default/logs/history", "").1["last"].as_u64();
    let output = || first.process.output().to_string();
    succeeds(&mut append(["orders", "before"]));
    succeeds(&mut limit_upload(lab.server(), Some("8mbit")));
    let file = data.path().join("lines");
    std::fs::write(&file, ("x".repeat(8_000) + "\n").repeat(LINES as usize)).expect("a file");
    let lines = std::fs::File::open(file).expect("the file");
    let mut import = append(["history", "--lines"]);
    let import = std::thread::spawn(move || import.stdin(lines).output().expect("it runs"));
    wait_until(|| imported() > Some(0), output);
    succeeds(&mut append(["orders", "meanwhile"]));
    assert!(!import.is_finished(), "the append has waited for the whole import");
    let ended = import.join().expect("its output");
    assert!(ended.status.success(), "{ended:?}\n{}", output());
    assert_eq!(imported(), Some(LINES));
    succeeds(&mut append(["orders", "afterwards"]));
}
