//! Finding the value for `--fingerprint` without a join token.

use meetpoint_test_support::command::{fails, succeeds};

use super::deployment::Pair;
use super::server::{STEP_TIMEOUT, meetpoint};

#[test]
fn replicated_servers_print_the_fingerprint_that_they_share() {
    let directory = tempfile::tempdir().expect("a directory");
    let Pair { mut leader, mut follower } = Pair::start(directory.path(), &[]);

    let printed = |line: &str| line.strip_prefix("fingerprint ").map(str::to_owned);
    let shared = leader.process.expect_line("a fingerprint", STEP_TIMEOUT, printed).expect("it is printed");
    let own = follower.process.expect_line("a fingerprint", STEP_TIMEOUT, printed).expect("it is printed");
    assert_eq!(own, shared);

    let status = || {
        let mut command = meetpoint();
        command.current_dir(&directory).args(["status", "--server", &format!("https://{}", leader.http)]);
        command
    };
    assert!(succeeds(status().args(["--fingerprint", &shared])).contains(&format!("Fingerprint  {shared}")));
    fails(&mut status(), "--fingerprint");
    fails(status().args(["--fingerprint", &["C2"; 32].join(":")]), "run `meetpoint status`");
}
