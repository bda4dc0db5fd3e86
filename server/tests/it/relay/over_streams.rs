//! Relaying over UDP, TCP and TLS.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_turn::message::CHANNEL_BIND;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::*;
use crate::lifecycle::tls;

/// Relays both ways for a client; its relayed address.
async fn check(client: &mut Client, is_padded: bool) -> SocketAddr {
    let peer = UdpSocket::bind("127.0.0.2:0").await.unwrap();
    let peer_addr = peer.local_addr().unwrap();
    let relayed = client.allocate().await;

    client.ask(CREATE_PERMISSION, &[], Some(peer_addr)).await;
    client.send(peer_addr, b"out").await;
    let mut buffer = vec![0; 65_536];
    let (len, from) = timeout(STEP_TIMEOUT, peer.recv_from(&mut buffer)).await.unwrap().unwrap();
    assert_eq!((&buffer[..len], from), (&b"out"[..], relayed));
    peer.send_to(b"in", relayed).await.unwrap();
    assert_eq!(client.data().await, b"in");

    client.ask(CHANNEL_BIND, &[(attr::CHANNEL_NUMBER, &[0x40, 0, 0, 0])], Some(peer_addr)).await;
    for data in [&b"five!"[..], &vec![7; 60_000], b""] {
        let len = u16::try_from(data.len()).unwrap();
        let framed = [&[0x40, 0][..], &len.to_be_bytes(), data].concat();
        client.wire.send(&framed).await;
        let (len, _) = timeout(STEP_TIMEOUT, peer.recv_from(&mut buffer)).await.unwrap().unwrap();
        assert_eq!(&buffer[..len], data);
        peer.send_to(data, relayed).await.unwrap();
        let received = client.wire.receive().await;
        assert!(!is_padded || received.len() % 4 == 0);
        assert_eq!(received[..framed.len()], framed);
    }
    relayed
}

#[tokio::test]
async fn bytes_are_relayed_both_ways() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let mut client = Client::new(server.info.stun[0].primary, dir.path(), "alice").await;
    let relayed = check(&mut client, false).await;
    client.release().await;
    let is_free = async {
        while UdpSocket::bind(relayed).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    timeout(STEP_TIMEOUT, is_free).await.unwrap();

    let tcp = Wire::stream(TcpStream::connect(server.info.stun_tcp[0]).await.unwrap());
    let encrypted = Wire::stream(tls(server.info.stun_tls[0]).await);
    for wire in [tcp, encrypted] {
        let mut client = Client::over(wire, dir.path(), "alice").await;
        check(&mut client, true).await;
        // The allocation goes with its connection (RFC 8656, section 7).
        let sessions = async || get(SESSIONS).admin(&server).await.json()["items"].as_array().unwrap().len();
        assert_eq!(sessions().await, 1);
        drop(client);
        let gone = async {
            while sessions().await > 0 {
                tokio::task::yield_now().await;
            }
        };
        timeout(STEP_TIMEOUT, gone).await.unwrap();
    }
    server.stop().await.unwrap();
}

/// Connections that are open do not hold up the server's end.
#[tokio::test]
async fn the_end_of_the_server_ends_its_streams() {
    let (server, _dir) = Running::fresh(&[]).await;
    let mut streams = Vec::new();
    for _ in 0..3 {
        streams.push(TcpStream::connect(server.info.stun_tcp[0]).await.unwrap());
    }
    let begun = std::time::Instant::now();
    server.stop().await.unwrap();
    assert!(begun.elapsed() < Duration::from_secs(4), "{:?}", begun.elapsed());
    for mut stream in streams {
        assert!(!matches!(stream.read(&mut [0; 8]).await, Ok(1..)));
    }
}
