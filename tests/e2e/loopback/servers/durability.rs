//! Acknowledged entries and blocks outlive changes of the servers, or their loss is reported.

use std::fs;
use std::process::Command;
use std::time::Duration;

use meetpoint::Node;
use meetpoint::directory::Metadata;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::harness::registry::log_rows;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::Servers;
use super::disks::copy;
use super::failover::recover;
use crate::common::election::ElectionTimeout;

const LOSS: &str = "acknowledged changes were lost";

impl Servers {
    /// Three servers that have grown from a single one, at which `first` was stored.
    fn grown() -> Self {
        let mut servers = Self::new(ElectionTimeout::Default, &[]);
        servers.running.push(Server::on_loopback(&servers.data(0), &[]));
        servers.store("first");
        servers.kill(0);
        servers.start(0, &[]);
        servers.join(1);
        servers.join(2);
        servers.until_all_have(&["first"]);
        servers
    }

    /// Has a new node append an entry and report a block. All three have this name.
    pub(super) fn store(&self, name: &str) {
        let token = fs::read_to_string(self.data(0).join("join-token")).expect("a token");
        let store = async {
            let node = Node::builder(self.running[0].url()).name(name).join_token(token.trim());
            let node = node.backoff(Duration::from_millis(50), Duration::from_millis(500));
            let node = node.port_mapping(false).start_timeout(STEP_TIMEOUT).start().await?;
            node.logs().open("orders").await?.append(name.to_owned()).await?;
            node.directory().announce(name, Metadata { size: Some(7), ..Metadata::default() }).await?;
            node.directory().flush().await?;
            node.leave().await;
            Ok::<(), Box<dyn std::error::Error>>(())
        };
        let stored =
            Runtime::new().expect("a runtime").block_on(async { timeout(STEP_TIMEOUT, store).await });
        assert!(matches!(stored, Ok(Ok(()))), "{name}: {stored:?}{}", self.logs());
    }

    /// Waits until each running server answers with these blocks, and has exactly these entries on its disk.
    pub(super) fn until_all_have(&self, names: &[&str]) {
        for name in names {
            self.until_all_answer(&format!("/v1/clusters/default/blocks/{name}"), |block| {
                block["metadata"]["size"] == 7
            });
        }
        let runtime = Runtime::new().expect("a runtime");
        for server in &self.running {
            poll(STEP_TIMEOUT, POLL_INTERVAL, || {
                let mut rows = runtime
                    .block_on(log_rows(&server.data))
                    .map_err(|error| format!("{error}{}", self.logs()))?;
                let entries = rows.remove("entries").unwrap_or_default();
                let payloads = names.iter().map(|name| data_encoding::HEXUPPER.encode(name.as_bytes()));
                let is_whole = entries.len() == names.len()
                    && entries.iter().zip(payloads).all(|(row, payload)| row.contains(&payload));
                is_whole.then_some(()).ok_or_else(|| format!("{entries:?}{}", self.logs()))
            });
        }
    }

    /// Stores `paid` without server 2. Then server 1 is killed, and its disk is rolled back to the time before.
    fn roll_back_one_of_two_holders(&mut self) {
        let snapshot = self.folder.path().join("snapshot");
        self.kill(2);
        self.kill(1);
        copy(&self.data(1), &snapshot);
        self.start(1, &[]);
        self.store("paid");
        self.until_all_have(&["first", "paid"]);
        self.kill(1);
        fs::remove_dir_all(self.data(1)).expect("its data");
        fs::rename(snapshot, self.data(1)).expect("an older copy");
    }
}

#[test]
fn the_data_of_a_single_server_outlives_it_among_three() {
    let mut servers = Servers::grown();
    servers.store("second");
    servers.kill(0);
    servers.store("third");
    servers.until_all_have(&["first", "second", "third"]);
}

#[test]
fn a_server_that_was_away_does_not_bring_back_its_old_state() {
    let mut servers = Servers::grown();
    servers.kill(2);
    servers.store("second");
    servers.kill(0);
    servers.kill(1);
    servers.start(2, &[]);
    servers.start(1, &[]);
    servers.until_all_have(&["first", "second"]);
    servers.start(0, &[]);
    servers.kill(1);
    servers.store("third");
    servers.until_all_have(&["first", "second", "third"]);
}

#[test]
fn entries_and_blocks_outlive_a_recovery() {
    let mut servers = Servers::grown();
    servers.store("second");
    servers.running.clear();
    recover(&servers.data(0), &["--yes"], Some(0));
    servers.start(0, &[]);
    servers.store("third");
    fs::remove_dir_all(servers.data(1)).expect("its data");
    servers.join(1);
    servers.until_all_have(&["first", "second", "third"]);
}

#[test]
fn a_server_gets_its_removed_logs_again() {
    let mut servers = Servers::grown();
    servers.store("second");
    servers.kill(2);
    fs::remove_dir_all(servers.data(2).join("entries")).expect("its logs");
    servers.start(2, &[]);
    servers.until_all_have(&["first", "second"]);
    servers.kill(0);
    servers.store("third");
    servers.until_all_have(&["first", "second", "third"]);
}

#[test]
fn a_server_that_learns_of_its_rollback_waits_for_both_others() {
    let mut servers = Servers::grown();
    servers.roll_back_one_of_two_holders();
    servers.start(1, &[]);
    let created = servers.operate(&servers.running[0], &["tokens", "create"]);
    assert_eq!(created, None, "{}", servers.logs());
    servers.start(2, &[]);
    servers.store("later");
    servers.until_all_have(&["first", "paid", "later"]);
    assert!(!servers.logs().contains(LOSS), "{}", servers.logs());
}

/// Neither of the first two servers can know of the rollback, so they go on.
#[test]
fn the_only_holder_of_lost_changes_keeps_them_aside_and_rejoins() {
    let mut servers = Servers::grown();
    servers.roll_back_one_of_two_holders();
    servers.kill(0);
    servers.start(1, &[]);
    servers.start(2, &[]);
    servers.store("later");
    servers.start(0, &[]);
    servers.running[2].process.expect_log(LOSS, STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    servers.until_all_have(&["first", "later"]);
    servers.until(|servers| servers.len() == 3 && servers.iter().all(|server| server["behind"] == 0));
    let [_, logs, _] = ["-registry", "-logs", "-blocks"].map(|store| {
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let copies = fs::read_dir(servers.data(0).join("diverged")).expect("a folder");
            let kept = copies
                .flatten()
                .map(|entry| entry.path())
                .find(|path| path.to_string_lossy().ends_with(store));
            kept.filter(|path| path.join("loss.txt").exists())
                .ok_or_else(|| format!("no *{store}{}", servers.logs()))
        })
    });
    succeeds(Command::new("grep").args(["-rqa", "paid"]).arg(logs));
}
