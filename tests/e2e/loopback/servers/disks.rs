//! A server's disk is lost, rolled back, or restored from a backup.

use std::path::Path;
use std::process::Command;

use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};

use super::Servers;

/// Copies a data directory.
pub(super) fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status().expect("cp");
    assert!(copied.success());
}

/// The disk comes from a backup, or from a snapshot of the machine. The server has to notice, and must not count for a majority before
/// it has all changes again that it had confirmed.
#[test]
fn a_server_with_a_rolled_back_disk_catches_up() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let (data, before) = (servers.data(2), servers.folder.path().join("before"));
    let mut last = servers.running.pop().expect("the third server");
    last.process.terminate().expect("a clean end");
    copy(&data, &before);
    servers.start(2, &[]);
    servers.until(|servers| servers.iter().all(|server| server["behind"] == 0));
    for change in 0..5 {
        servers.create(&format!("change {change}")).expect("a majority takes it");
    }
    servers.until(|servers| servers.iter().all(|server| server["behind"] == 0));
    servers.running.pop().expect("the third server").process.kill().expect("SIGKILL");
    std::fs::remove_dir_all(&data).expect("its data");
    std::fs::rename(&before, &data).expect("an older copy");
    servers.start(2, &[]);
    let set_back = &servers.running[2].process;
    set_back.expect_log("missing changes that it previously acknowledged", STEP_TIMEOUT).expect("it notices");
    set_back.expect_log("recovered all previously acknowledged changes", STEP_TIMEOUT).expect("it gets them");

    // The leading server is lost: the other two have to have everything.
    servers.running.remove(0).process.kill().expect("SIGKILL");
    servers.create_eventually("without the first server");
    let labels = servers.labels();
    assert!((0..5).all(|change| labels.contains(&format!("change {change}"))), "{labels:?}");
}

/// The first server of a `--join` list has lost its disk, while the other one still takes it for the leader.
#[test]
fn a_wiped_first_server_founds_no_second_group() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.running.clear();
    std::fs::remove_dir_all(servers.data(0)).expect("the directory");
    servers.start(1, &[]);
    let list = servers.raft.join(",");
    servers.start(0, &["--join", &list]);
    let wiped = &servers.running[1].process;
    wiped.expect_log("no leader is currently elected", STEP_TIMEOUT).expect("it waits for the other one");
    assert!(!servers.logs().contains("initialized as the first replicated server"), "{}", servers.logs());
}

#[test]
fn a_backup_of_several_servers_begins_a_new_service() {
    let mut servers = Servers::bootstrap_stable();
    servers.join(1);
    let file = servers.folder.path().join("backup");
    let file = file.to_str().expect("a path");
    servers.operate(&servers.running[1], &["backup", file]).expect("a backup by a server that does not lead");
    servers.create_eventually("after the backup");
    servers.running.clear();
    let mut restore = Command::new(meetpoint());
    let restored = restore.args(["restore", "--force", file, "--data"]).arg(servers.data(0)).output();
    assert!(restored.as_ref().is_ok_and(|output| output.status.success()), "{restored:?}");
    std::fs::remove_dir_all(servers.data(1)).expect("the directory");
    servers.start(0, &[]);
    servers.join(1);
    let labels = servers.labels();
    assert!(
        labels.contains(&"before".to_owned()) && !labels.contains(&"after the backup".to_owned()),
        "{labels:?}"
    );
}

/// The server's new id does not make it count twice, and messages for its former id do not reach it.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_lost_its_disk_comes_back() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    for lost in [1, 0] {
        // In the second round the leader loses its disk.
        servers.running.remove(lost).process.kill().expect("SIGKILL");
        let token = std::fs::read(servers.data(0).join("admin-token")).expect("a token");
        std::fs::remove_dir_all(servers.data(lost)).expect("its disk");
        let others = servers.raft.iter().enumerate().filter(|(number, _)| *number != lost);
        let others: Vec<&str> = others.map(|(_, addr)| addr.as_str()).collect();
        servers.start(lost, &["--join", &others.join(",")]);
        // The test's own commands need the token before the server has it again.
        std::fs::write(servers.data(0).join("admin-token"), token).expect("a file");
        servers.until(|servers| servers.len() == 3 && servers.iter().all(|server| server["behind"] == 0));
        servers.create_eventually("after");
    }
}
