//! Passes, rules and rooms at a new leader.

use super::Servers;
use crate::common::nodes::{user, user_at};
use crate::loopback::passes::Game;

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
    let game = Game::start(leader, alice, bob).await;
    servers.kill(0);
    game.expect_recovery(carol).await;
}
