//! Tests of the channel table with simulated pages on loopback sockets.
#![allow(clippy::disallowed_methods, reason = "the page's socket is not subject to the egress filter")]

use std::io::IoSliceMut;

use meetpoint_datachannel::fuzzing::Page;
use meetpoint_proto::NodeId;
use quinn::AsyncUdpSocket;
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use web_time::Duration;

use super::*;
use crate::clock;
use crate::socket::mux::BindAddrs;

const PEER: NodeId = NodeId::from_bytes([1; 32]);

/// Reads the socket forever, as QUIC does.
async fn read(mux: &Mux) {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let buffers = &mut [IoSliceMut::new(&mut buffer)];
        std::future::poll_fn(|cx| mux.poll_recv(cx, buffers, &mut [RecvMeta::default()])).await.unwrap();
    }
}

async fn run_page(page: &mut Page, socket: &UdpSocket, is_done: impl Fn(&Page) -> bool) {
    let mut buffer = vec![0; 1_500];
    loop {
        for datagram in page.transmits.drain(..) {
            socket.send(&datagram).await.unwrap();
        }
        if is_done(page) {
            return;
        }

        let len = socket.recv(&mut buffer).await.unwrap();
        page.handle(clock::now(), &buffer[..len]);
    }
}

/// Opens a channel, sends messages in both directions, and lets the page close it.
async fn use_channel(mux: &Arc<Mux>, number: u8) {
    let channels = mux.data_channels();
    let id = DataChannelId(number.into());
    let (reports, mut events) = mpsc::channel(4);
    let setup = DataChannelSetup { is_offerer: false, is_private_only: true, stun_servers: Vec::new() };
    let timers = tokio::spawn(channels.open(mux, setup, Link { id, peer: PEER, reports }));

    let Some((_, _, DataChannelEvent::Described(node))) = events.recv().await else {
        panic!("no description")
    };
    let node = Parameters { ufrag: node.ufrag, password: node.password, fingerprint: node.fingerprint };
    let identity = Identity::generate().unwrap();
    let Parameters { ufrag, password, fingerprint } = identity.parameters().clone();
    channels.connect(mux, id, Description { ufrag, password, fingerprint, candidates: Vec::new() });

    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(mux.local_addrs().next().unwrap()).await.unwrap();
    let mut page = Page::new(clock::now(), identity, &node, true);
    page.tick(clock::now());

    tokio::join!(run_page(&mut page, &socket, |page| page.payloads.len() == 2), async {
        assert_eq!(events.recv().await, Some((PEER, id, DataChannelEvent::Opened)));
        assert_eq!(channels.remote_addr(id), socket.local_addr().ok());
        channels.send(mux, id, &[number; 5], 3);
    });
    assert_eq!(page.payloads, [vec![number; 3], vec![number; 2]]);

    page.send(b"a packet before any keyed check");
    page.close();
    run_page(&mut page, &socket, |_| true).await;
    timers.await.unwrap();
    channels.close(mux, id);
}

#[tokio::test]
async fn two_pages_share_the_socket_and_leave_nothing_behind() {
    let addrs = BindAddrs { v4: "127.0.0.1:0".parse().unwrap(), v6: None };
    let (mux, _stun) =
        Mux::bind(addrs, &NodeId::from_bytes([2; 32]), Arc::default(), Arc::default()).unwrap();

    tokio::select! {
        _ = async { tokio::join!(use_channel(&mux, 1), use_channel(&mux, 2)) } => {}
        _ = tokio::time::timeout(Duration::from_secs(60), read(&mux)) => panic!("the channels made no progress"),
    }

    assert_eq!(mux.stats().unverified, 2);
    assert_eq!(mux.stats().quic, 0);
    let table = mux.data_channels().table.lock();
    assert!(table.entries.is_empty() && table.by_ufrag.is_empty() && table.by_addr.is_empty());
}
