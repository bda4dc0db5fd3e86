//! Checks that replicated servers revoke the tokens that any of them replaces, and no others.

use std::thread::JoinHandle;

use tokio_util::sync::CancellationToken;

use super::{Member, until};
use crate::replaced_credentials::{accepts, admits, warns};

fn join_token(version: char) -> String {
    format!("the-join-token-number-{version}")
}

fn admin_token(version: char) -> String {
    format!("the-admin-token-number-{version}")
}

/// Three servers. Each has a join token and an admin token, which are identified by one letter.
struct Servers {
    members: [Member; 3],
    threads: [Option<JoinHandle<()>>; 3],
    nodes: u8,
}

impl Servers {
    fn start(&mut self, at: usize, version: char) {
        self.members[at].stop = CancellationToken::new();
        let seeds: Vec<String> =
            self.members.iter().enumerate().map(|(at, member)| format!("s{at}@{}", member.http)).collect();
        let founder = [&self.members[0]];

        let flags = ["--join-token", &join_token(version), "--admin-token", &admin_token(version)];
        let join = if at == 0 { &[][..] } else { &founder };
        self.threads[at] = Some(self.members[at].start_with(&seeds.join(","), join, &flags));
    }

    fn stop(&mut self, at: usize) {
        self.members[at].stop.cancel();
        self.threads[at].take().unwrap().join().unwrap();
    }

    /// Waits until all servers vote and are up to date, and returns the leader.
    async fn leader(&self, version: char) -> usize {
        let token = admin_token(version);
        let list = until(self.members[0].http, "/v1/servers", &token, |reply| {
            let is_voting =
                |server: &&serde_json::Value| server["caught_up"] == true && server["role"] != "learner";
            reply.status == 200
                && reply.json()["items"].as_array().unwrap().iter().filter(is_voting).count() == 3
        });
        let list = list.await.json();

        let leader =
            list["items"].as_array().unwrap().iter().find(|server| server["role"] == "leader").unwrap();
        self.members.iter().position(|member| leader["raft_addr"] == member.raft.to_string()).unwrap()
    }

    /// Checks which of the versions `a`, `b` and `c` are valid.
    async fn check(&mut self, join: &str, admin: char) {
        let http = self.members[self.leader(admin).await].http;
        for version in ['a', 'b', 'c'] {
            let is_admitted = admits(http, &join_token(version), &mut self.nodes).await;
            assert_eq!(is_admitted, join.contains(version), "join token {version}");
            assert_eq!(accepts(http, &admin_token(version)).await, version == admin, "admin token {version}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_change_on_the_same_server_replaces_a_token() {
    let dir = tempfile::tempdir().unwrap();
    let members = [(); 3].map(|()| Member::new(dir.path()));
    let mut servers = Servers { members, threads: [None, None, None], nodes: 0 };
    for (at, version) in ['a', 'b', 'b'].into_iter().enumerate() {
        servers.start(at, version);
    }
    servers.check("a", 'a').await;

    // A leader with other settings revokes nothing.
    servers.stop(0);
    servers.start(0, 'b');
    let leader = servers.leader('b').await;
    servers.check("ab", 'b').await;
    assert!(warns(servers.members[leader].http, "old_join_tokens").await);

    // During a rolling restart, the followers are changed first. One of them then takes over.
    for at in (0..3).filter(|at| *at != leader) {
        servers.stop(at);
        servers.start(at, 'c');
        servers.leader('b').await;
    }
    servers.stop(leader);
    servers.start(leader, 'b');
    let second = servers.leader('c').await;
    let valid = if second == 0 { "c" } else { "ac" };
    servers.check(valid, 'c').await;

    // A leader with outdated settings neither restores the old tokens nor revokes the new ones.
    for at in [3 - leader - second, second] {
        servers.stop(at);
        servers.start(at, 'b');
        servers.leader('c').await;
    }
    servers.check(valid, 'c').await;
    for code in ["join_token_revoked", "api_token_replaced"] {
        assert!(warns(servers.members[0].http, code).await, "{code}");
    }

    servers.members.iter().for_each(|member| member.stop.cancel());
    (0..3).for_each(|at| servers.stop(at));
}
