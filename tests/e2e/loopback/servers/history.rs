//! What running programs notice when a restoration or a recovery replaces the history.

use std::process::Command;
use std::time::Duration;

use meetpoint::Node;
use meetpoint::logs::Refusal;
use meetpoint_proto::logs::Keep;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};
use tokio::time::timeout;

use super::Servers;

const TTL: Duration = Duration::from_secs(5);

async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(STEP_TIMEOUT, future).await.expect("in time")
}

async fn anna(servers: &Servers) -> Node {
    let server = &servers.running[0];
    Node::builder(server.url()).name("anna").join_token(server.join_token()).start().await.expect("it joins")
}

fn back_up(servers: &Servers) -> String {
    let file = servers.folder.path().join("backup").display().to_string();
    servers.operate(&servers.running[0], &["backup", &file]).expect("a backup");
    file
}

/// Stops all servers, runs a command on the first one's directory, and starts that one again.
fn restart_after(servers: &mut Servers, command: &[&str]) {
    servers.running.clear();
    let output = Command::new(meetpoint()).args(command).arg("--data").arg(servers.data(0)).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    servers.start(0, &[]);
    servers.create_eventually("after");
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_get_all_new_entries_or_an_error_after_each_restore() {
    let mut servers = Servers::bootstrap_stable();
    let node = anna(&servers).await;
    let log = node.logs().open("orders").await.expect("a log");
    let mut group = log.group("billing").await.expect("a group");
    log.append("old").await.expect("stored");
    soon(group.next()).await.expect("a job").ack().await.expect("stored");
    let file = back_up(&servers);
    for _ in 0..2 {
        let lost = log.append("lost").await.expect("stored");
        let stale = soon(group.next()).await.expect("a job");
        let mut running = log.read_new().await.expect("a reader");
        restart_after(&mut servers, &["restore", "--force", &file]);

        let new = log.append("new").await.expect("stored");
        assert!(new > lost, "{new} follows {lost}");
        assert_eq!(soon(running.next()).await, Err(Refusal::Replaced.into()));
        let path = format!("/v1/clusters/default/logs/orders/entries?from={}", lost + 1);
        let (_, problem) = servers.running[0].operate_here("GET", &path, "");
        assert!(problem.to_string().contains("history was replaced"), "{problem}");
        let mut fresh = log.read_from(1).await.expect("a reader");
        for number in [1, new] {
            assert_eq!(soon(fresh.next()).await.map(|entry| entry.number), Ok(number));
        }

        soon(stale.ack()).await.expect("it is ignored");
        assert_eq!(log.info().await.expect("the log").groups[0].behind, 1);
        let job = soon(group.next()).await.expect("a job");
        assert_eq!(job.number, new);
        job.ack().await.expect("stored");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_gets_new_kept_messages_despite_a_stale_removal() {
    let mut servers = Servers::bootstrap_stable();
    let node = anna(&servers).await;
    let logs = node.logs();
    let message = |text: &'static str| Keep {
        member: "anna".to_owned(),
        name: "job".to_owned(),
        payload: text.into(),
        id: None,
        keep_ms: 3_600_000,
        details: "".into(),
    };
    logs.keep(message("old")).await.expect("kept");
    let file = back_up(&servers);
    logs.keep(message("lost")).await.expect("kept");
    let mut running = logs.kept("job");
    soon(running.next()).await.expect("the old message");
    let lost = soon(running.next()).await.expect("a message");
    restart_after(&mut servers, &["restore", "--force", &file]);

    logs.keep(message("new")).await.expect("kept");
    running.removal(lost.number).send();
    logs.keep(message("newer")).await.expect("kept");
    for mut kept in [running, logs.kept("job")] {
        for text in ["old", "new", "newer"] {
            assert_eq!(soon(kept.next()).await.expect("a message").payload, text);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fencing_tokens_jump_after_each_restore_and_recovery() {
    let mut servers = Servers::bootstrap_stable();
    let node = anna(&servers).await;
    let file = back_up(&servers);
    let restore = ["restore", "--force", file.as_str()];
    let mut held = soon(node.lease("printer", TTL)).await.expect("a lease");
    for command in [restore, restore, ["servers", "recover", "--yes"]] {
        restart_after(&mut servers, &command);
        soon(held.lost()).await;
        let before = held.token();
        drop(held);
        held = soon(node.lease("printer", TTL)).await.expect("a lease");
        assert!(held.token() > before + 1_000, "{command:?}: {} follows {before}", held.token());
    }
}

#[test]
fn audit_cursor_of_a_lost_entry_is_refused() {
    let mut servers = Servers::bootstrap_stable();
    servers.create_eventually("old");
    let file = back_up(&servers);
    servers.create_eventually("lost");
    let (_, page) = servers.running[0].operate_here("GET", "/v1/audit", "");
    let entries = page["items"].as_array().expect("entries");
    restart_after(&mut servers, &["restore", "--force", &file]);
    for (entry, status) in [(&entries[0], 200), (&entries[entries.len() - 1], 400)] {
        let path = format!("/v1/audit?after={}:{}", entry["seq"], entry["hash"].as_str().expect("a hash"));
        assert_eq!(servers.running[0].operate_here("GET", &path, "").0, status);
    }
}
