//! The broker's end in a running server, with the test as the holding server.

use std::net::Ipv4Addr;
use std::path::Path;

use clap::Parser;
use meetpoint_proto::wire::ClientMessage;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use tokio::io::{DuplexStream, duplex};
use tokio::time::timeout;

use super::*;
use crate::broker::tests::{id, join_at};
use crate::config::ServeArgs;
use crate::run::server::Server;

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    serve: ServeArgs,
}

/// Runs a server with one link, until the test has ended.
async fn with_link(data: &Path, test: impl AsyncFnOnce(&App, &mut Channel<DuplexStream>)) {
    let line =
        "serve --http 127.0.0.1:0 --stun 127.0.0.1:0 --stun-alt-port 0 --open-join --drain-timeout 0s --data";
    let flags = Flags::parse_from(line.split(' ').chain(data.to_str()));
    let server = Server::bind_without_listeners(flags.serve.validate().unwrap()).await.unwrap();
    let (app, stop, (near, far)) = (server.app().clone(), CancellationToken::new(), duplex(1 << 16));
    let link = serve(
        app.clone(),
        ControlLink { stream: Box::new(far), via: None },
        stop.clone(),
        LinkedSites::default(),
    );
    let test = async {
        // The server ends only when all clones of its state are dropped.
        let app = app;
        timeout(STEP_TIMEOUT, test(&app, &mut Channel::on(near))).await.expect("the leader says it");
        stop.cancel();
    };
    tokio::join!(server.run(stop.clone()), link, test).0.unwrap();
}

/// The first message of the leader that `pick` takes.
async fn next<T>(link: &mut Channel<DuplexStream>, pick: fn(Down) -> Option<T>) -> T {
    loop {
        if let Some(found) = link.receive::<Vec<Down>>().await.unwrap().into_iter().find_map(pick) {
            return found;
        }
    }
}

#[tokio::test]
async fn a_link_is_told_when_a_crowd_begins_and_ends() {
    let crowded = |down| if let Down::Crowded(is_crowded) = down { Some(is_crowded) } else { None };
    let open = |number: u8| {
        let source = (Ipv4Addr::new(127, 0, number, 1), 1).into();
        Up::Open { id: number.into(), source, is_exposed: false }
    };
    with_link(tempfile::tempdir().unwrap().path(), async |_app, link| {
        link.send(&(0..).map(open).take(MIN_CROWD).collect::<Vec<_>>()).await.unwrap();
        assert!(next(link, crowded).await);
        link.send(&vec![Up::Closed { id: 0 }]).await.unwrap();
        assert!(!next(link, crowded).await);
    })
    .await;
}

#[tokio::test]
async fn a_link_is_told_of_a_node_of_the_former_leader_that_a_peer_asks_for() {
    let data = tempfile::tempdir().unwrap();
    with_link(data.path(), async |app, _link| drop(join_at(&app.broker, 1).await)).await;
    with_link(data.path(), async |app, link| {
        let asker = join_at(&app.broker, 2).await;
        let connect =
            ClientMessage::Connect { request: 1, peer: id(1).to_string(), wait: false, traceparent: None };
        app.broker.message(asker.id, connect).await.unwrap();
        let awaited = next(link, |down| if let Down::Awaited { node } = down { Some(node) } else { None });
        assert_eq!(awaited.await, id(1));

        // The node is named even if it was pushed out of the link's queue.
        let (sender, mut queue) = broadcast::channel(1);
        for key in [1, 3] {
            sender.send(id(key)).unwrap();
        }
        let named = awaited_from(app, queue.recv().await.ok(), &mut queue).await.unwrap();
        assert!(matches!(named[..], [Down::Awaited { node }] if node == id(1)));
    })
    .await;
}
