//! Passes, rules and rooms at a new leader.

use super::Servers;
use crate::common::nodes::{user, user_at};
use crate::loopback::passes::Game;
use crate::loopback::passes::expiry::SignedOutPeers;
use crate::loopback::passes::moderation::RemovedMember;

/// Alice loses her control connection with the leader. Bob's is at a follower, so he is resumed.
#[tokio::test(flavor = "multi_thread")]
async fn rooms_and_connections_outlast_the_leader() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let leader = &servers.running[0];
    leader.add_issuer();
    let alice = user(leader, "alice").server(servers.running[1].url());
    let [bob, carol] = ["bob", "carol"].map(|owner| user_at(&servers.running[2].url(), leader, owner));
    let eve =
        RemovedMember::new(&servers.running[1], user_at(&servers.running[2].url(), leader, "eve")).await;
    let game = Game::start(leader, alice, bob).await;
    servers.kill(0);
    game.expect_recovery(carol).await;
    eve.expect_ban().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pass_expires_after_a_failover_unless_it_was_renewed() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let leader = &servers.running[0];
    leader.add_issuer();
    let peers = SignedOutPeers::connect(leader, user_at(&servers.running[2].url(), leader, "bob")).await;

    servers.kill(0);

    peers.expect_only_the_expired_one_to_close().await;
}
