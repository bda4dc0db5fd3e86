//! An allocation that is in use all the time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use meetpoint_turn::attr;
use meetpoint_turn::message::CHANNEL_BIND;
use tokio::net::{TcpStream, UdpSocket};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::server::STEP_TIMEOUT;
use meetpoint_test_support::turn_client::{Client, Stream};

/// Interval between two relayed datagrams.
const DATAGRAM_INTERVAL: Duration = Duration::from_millis(5);
/// The TURN channel.
const CHANNEL: [u8; 2] = [0x40, 0];

/// Connects by TLS, accepts any certificate, and returns it.
pub(crate) async fn tls(to: SocketAddr) -> (Box<dyn Stream>, Vec<u8>) {
    let stream = TcpStream::connect(to).await.expect("a connection");
    let name = "localhost".try_into().expect("a name");
    let connector = meetpoint_server::unverified_connector().expect("a client");
    let stream = connector.connect(name, stream).await.expect("TLS");
    let certificate = stream.get_ref().1.peer_certificates().expect("a chain")[0].to_vec();
    (Box::new(stream), certificate)
}

/// Sends through the relay to a peer that echoes.
async fn beat(client: &mut Client, peer: &UdpSocket, number: u32) {
    let framed = [&CHANNEL[..], &[0, 4], &number.to_be_bytes()].concat();
    client.wire.send(&framed).await;
    let mut buffer = [0; 8];
    let received = timeout(STEP_TIMEOUT, peer.recv_from(&mut buffer)).await.expect("lost");
    let (len, relayed) = received.expect("received");
    assert_eq!(buffer[..len], number.to_be_bytes());
    peer.send_to(&buffer[..len], relayed).await.expect("sent");
    assert_eq!(client.wire.receive().await, framed);
}

/// An allocation that relays continuously. Datagrams are not repeated, so the test notices each loss.
pub(crate) struct BusyAllocation {
    stop: Arc<AtomicBool>,
    beats: Arc<AtomicU32>,
    task: JoinHandle<Client>,
}

impl BusyAllocation {
    /// Allocates, and starts to send.
    pub(crate) async fn start(client: Client) -> Self {
        let (stop, beats) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
        let task = tokio::spawn(pulsate(client, Arc::clone(&stop), Arc::clone(&beats)));
        let pulse = Self { stop, beats, task };
        pulse.goes_on().await;
        pulse
    }

    /// Waits for some more echoes.
    pub(crate) async fn goes_on(&self) {
        let (begun, deadline) = (self.beats.load(Ordering::Relaxed), Instant::now() + STEP_TIMEOUT);
        while self.beats.load(Ordering::Relaxed) < begun + 3 {
            assert!(!self.task.is_finished() && Instant::now() < deadline, "nothing is relayed any more");
            tokio::time::sleep(DATAGRAM_INTERVAL).await;
        }
    }

    /// Stops. Returns the client with its allocation.
    pub(crate) async fn stop(self) -> Client {
        self.goes_on().await;
        self.stop.store(true, Ordering::Relaxed);
        self.task.await.expect("each datagram came back")
    }
}

async fn pulsate(mut client: Client, stop: Arc<AtomicBool>, beats: Arc<AtomicU32>) -> Client {
    // On another address than the relay, whose ports may belong to other clients.
    let peer = UdpSocket::bind("127.0.0.2:0").await.expect("a socket");
    client.allocate().await;
    let number = (attr::CHANNEL_NUMBER, &[CHANNEL[0], CHANNEL[1], 0, 0][..]);
    let at = peer.local_addr().expect("an address");
    assert_eq!(client.code(CHANNEL_BIND, &[number], Some(at)).await, None);
    while !stop.load(Ordering::Relaxed) {
        beat(&mut client, &peer, beats.load(Ordering::Relaxed)).await;
        beats.fetch_add(1, Ordering::Relaxed);
        tokio::time::sleep(DATAGRAM_INTERVAL).await;
    }
    client
}
