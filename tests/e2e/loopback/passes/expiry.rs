//! A pass also expires if its node does not return after a server restart.

use std::future::ready;
use std::time::Duration;

use meetpoint::{Builder, CloseReason, Connection, Event, Node};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::passes::{HOUR, sign};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::{SHORT_LIFETIME, serve};
use crate::common::nodes::{connect, echo, expect_event, soon, user};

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

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_new_pass_reports_the_actual_causes() {
    let (data, mut server) = serve();
    let (is_up, backend) = watch::channel(());
    let alice = user(&server, "alice").start().await.expect("it joins");
    let bob = user(&server, "bob").path_loss_timeout(SHORT_LIFETIME).pass(move |key| {
        ready(if is_up.is_closed() { Err("status 503") } else { Ok(sign(key, "bob", SHORT_LIFETIME)) })
    });
    let bob = bob.start().await.expect("it joins");
    let mut events = bob.events();
    let [to_alice, _to_bob] = connect(&bob, &alice).await;

    // The pass expires while the server is down, so the server cannot close Bob's connections.
    drop(backend);
    server.process.terminate().expect("a clean exit");
    sleep(SHORT_LIFETIME).await;
    let server = Server::on_loopback(data.path(), &[]);

    bob.add_server(server.url()).await;
    expect_event(&mut events, |event| {
        matches!(event, Event::Disconnected { refusal: Some(refusal), .. } if refusal.hint.contains("status 503"))
    })
    .await;

    alice.add_server(server.url()).await;
    let sending = async {
        while to_alice.send_datagram(vec![0].into()).is_ok() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(4 * FIRST_LIFETIME, sending).await.expect("it closes");
    assert_eq!(to_alice.reason(), Some(CloseReason::AccessExpired));
}
