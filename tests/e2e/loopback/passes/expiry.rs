//! A pass also expires if its node does not return after a server restart.

use std::future::ready;
use std::time::Duration;

use meetpoint::{Builder, Connection, Node};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::passes::{HOUR, sign};
use tokio::sync::watch;
use tokio::time::timeout;

use super::serve;
use crate::common::nodes::{connect, echo, soon, user};

const FIRST_LIFETIME: Duration = Duration::from_secs(20);

/// Bob's connections to two peers whose backend has stopped issuing passes.
pub(crate) struct SignedOutPeers {
    bob: Node,
    _peers: [Node; 2],
    expiring: [Connection; 2],
    renewed: [Connection; 2],
}

impl SignedOutPeers {
    pub(crate) async fn connect(server: &Server, bob: Builder) -> Self {
        let (lifetimes, _backend) = watch::channel([FIRST_LIFETIME; 2]);
        let peer = |index: usize| {
            let lifetimes = lifetimes.clone();
            user(server, "ann").pass(move |key| {
                let pass = sign(key, "ann", lifetimes.borrow()[index]);
                ready(if lifetimes.is_closed() { Err("signed out") } else { Ok(pass) })
            })
        };
        let bob = bob.start().await.expect("it joins");
        let phone = peer(0).start().await.expect("it joins");
        let laptop = peer(1).start().await.expect("it joins");
        let expiring = connect(&bob, &phone).await;
        let renewed = connect(&bob, &laptop).await;

        lifetimes.send_replace([FIRST_LIFETIME, HOUR]);
        timeout(FIRST_LIFETIME, renewed[0].closed()).await.expect_err("the pass is renewed");
        Self { bob, _peers: [phone, laptop], expiring, renewed }
    }

    pub(crate) async fn expect_only_the_expired_one_to_close(self) {
        let _reason = soon("the expiry", self.expiring[0].closed()).await;
        echo(&self.renewed[0], &self.renewed[1], b"still valid").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pass_expires_after_a_restart_unless_it_was_renewed() {
    let (data, mut server) = serve();
    let peers = SignedOutPeers::connect(&server, user(&server, "bob")).await;

    // Only Bob learns the server's new port, so his peers cannot return.
    server.process.terminate().expect("a clean exit");
    let server = Server::on_loopback(data.path(), &[]);
    peers.bob.add_server(server.url()).await;

    peers.expect_only_the_expired_one_to_close().await;
}
