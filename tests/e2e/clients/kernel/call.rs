//! A client and its peer, which exchange packets through a channel.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_lab::Host;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::poll::wait_until;
use meetpoint_turn::message::{ALLOCATE, CHANNEL_BIND, Message};
use meetpoint_turn::{Family, attr, read_xor_address};
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};

use crate::clients::rig::Rig;
use meetpoint_test_support::turn_client::{Client, TRANSPORT, Wire, fresh_socket};

pub(super) const CHANNEL: u16 = 0x4abc;
/// After this time a packet counts as lost, where a loss is expected.
const LOSS_TIMEOUT: Duration = Duration::from_millis(200);
/// Round trips between two looks at the metrics. Together they have more bytes than a test sends at once afterwards.
const WARM_UP_TRIPS: u64 = 40;
const WARM_UP_LEN: usize = 200;

pub(super) fn channel_data(number: u16, data: &[u8]) -> Vec<u8> {
    [&number.to_be_bytes()[..], &(data.len() as u16).to_be_bytes(), data].concat()
}

pub(super) enum Endpoint {
    Client(Box<Client>),
    Peer(Wire),
}

impl Endpoint {
    /// A socket on `host` that is connected to `to`.
    pub(super) fn socket(host: &Host, to: SocketAddr) -> UdpSocket {
        let any: IpAddr =
            if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        fresh_socket(to, || {
            host.run_in(|| std::net::UdpSocket::bind((any, 0))).expect("the host").expect("a socket")
        })
    }

    fn wire(&mut self) -> &mut Wire {
        match self {
            Self::Client(client) => &mut client.wire,
            Self::Peer(wire) => wire,
        }
    }

    fn framed(&self, data: &[u8]) -> Vec<u8> {
        match self {
            Self::Client(_) => channel_data(CHANNEL, data),
            Self::Peer(_) => data.to_vec(),
        }
    }

    pub(super) async fn send_raw(&mut self, datagram: &[u8]) {
        self.wire().send(datagram).await;
    }

    pub(super) async fn send(&mut self, data: &[u8]) {
        self.send_raw(&self.framed(data)).await;
    }

    pub(super) async fn receive(&mut self) -> Vec<u8> {
        self.wire().receive().await
    }
}

pub(super) struct Call {
    pub(super) ends: [Endpoint; 2],
    /// The relayed address of the first end.
    pub(super) relayed: SocketAddr,
    /// The round trips so far, and their payload in one direction.
    pub(super) round_trips: u64,
    pub(super) bytes: usize,
}

async fn allocate(rig: &Rig, (host, server): (&Host, SocketAddr), family: Family) -> (Client, SocketAddr) {
    let mut client =
        Client::over(Wire::Udp(Endpoint::socket(host, server)), &rig.server.data, "caller").await;
    let family = [family.number(), 0, 0, 0];
    let response =
        client.signed(ALLOCATE, &[TRANSPORT, (attr::REQUESTED_ADDRESS_FAMILY, &family)], None).await;
    let response = Message::parse(&response).expect("STUN");
    let relayed = response.attribute(attr::XOR_RELAYED_ADDRESS).expect("a relayed address");
    (client, read_xor_address(relayed, response.transaction_id()).expect("an address"))
}

async fn bind(mut client: Client, peer: SocketAddr) -> Endpoint {
    let [high, low] = CHANNEL.to_be_bytes();
    assert_eq!(
        client.code(CHANNEL_BIND, &[(attr::CHANNEL_NUMBER, &[high, low, 0, 0])], Some(peer)).await,
        None
    );
    Endpoint::Client(Box::new(client))
}

impl Call {
    /// A client that reaches the server at an address, and a peer with an address.
    pub(super) async fn with_peer(
        rig: &Rig,
        client: (&Host, SocketAddr),
        (peer, ip): (&Host, IpAddr),
    ) -> Self {
        let (client, relayed) = allocate(rig, client, Family::of(ip)).await;
        let peer = Endpoint::socket(peer, relayed);
        let client = bind(client, peer.local_addr().expect("an address")).await;
        Self { ends: [client, Endpoint::Peer(Wire::Udp(peer))], relayed, round_trips: 0, bytes: 0 }
    }

    pub(super) async fn between_clients(rig: &Rig, [first, second]: [(&Host, SocketAddr); 2]) -> Self {
        let (first, relayed) = allocate(rig, first, Family::V4).await;
        let (second, other) = allocate(rig, second, Family::V4).await;
        Self {
            ends: [bind(first, other).await, bind(second, relayed).await],
            relayed,
            round_trips: 0,
            bytes: 0,
        }
    }

    /// Sends `len` bytes from each end to the other, and checks that they are the next to arrive.
    pub(super) async fn round_trip(&mut self, len: usize) {
        // The first byte takes all values, also those with which ChannelData begins.
        let data: Vec<u8> = (0..len).map(|index| (index as u64 * 31 + self.round_trips * 7) as u8).collect();
        for (from, to) in [(0, 1), (1, 0)] {
            self.ends[from].send(&data).await;
            assert_eq!(
                self.ends[to].receive().await,
                self.ends[to].framed(&data),
                "{len} bytes from end {from}"
            );
        }
        self.round_trips += 1;
        self.bytes += len;
    }

    pub(super) async fn try_round_trip(&mut self, len: usize, within: Duration) -> bool {
        timeout(within, self.round_trip(len)).await.is_ok()
    }

    /// Sends packets from the first end without waiting. Returns the bytes that have arrived at the second end meanwhile.
    pub(super) async fn burst(&mut self, count: usize, len: usize) -> usize {
        for _ in 0..count {
            self.ends[0].send(&vec![0; len]).await;
        }
        let mut bytes = 0;
        while let Ok(datagram) = timeout(Duration::ZERO, self.ends[1].receive()).await {
            bytes += datagram.len();
        }
        bytes
    }

    /// Waits until packets of this length arrive in both directions, and drops all earlier ones. The channel stays busy meanwhile, so that
    /// its offload does not end.
    pub(super) async fn until_relayed(&mut self, len: usize) {
        let start = Instant::now();
        for (from, to) in [(0, 1), (1, 0)] {
            for attempt in (1..=u8::MAX).cycle() {
                assert!(start.elapsed() < STEP_TIMEOUT, "{len} bytes from end {from} are not relayed");
                for filling in [0, 0, 0, attempt] {
                    self.ends[from].send(&vec![filling; len]).await;
                }
                let last = self.ends[to].framed(&vec![attempt; len]);
                if timeout(LOSS_TIMEOUT, async { while self.ends[to].receive().await != last {} })
                    .await
                    .is_ok()
                {
                    break;
                }
            }
        }
    }

    /// The packets that the server counts for a round trip: between two clients, each one counts for both.
    fn packets_per_trip(&self) -> u64 {
        if matches!(self.ends[1], Endpoint::Client(_)) { 4 } else { 2 }
    }

    /// Makes a round trip for each length, and returns whether the kernel has relayed them all.
    async fn is_in_kernel(&mut self, rig: &Rig, lengths: &[usize]) -> bool {
        let [all_before, kernel_before] = rig.relayed_packets();
        let (round_trips, packets) = (self.round_trips, self.packets_per_trip() * lengths.len() as u64);
        for len in lengths {
            self.round_trip(*len).await;
        }
        wait_until(
            || rig.relayed_packets()[0] >= all_before + packets,
            || format!("after {round_trips} round trips"),
        );
        rig.relayed_packets()[1] == kernel_before + packets
    }

    /// Exchanges packets until the kernel relays all of them. None may be lost meanwhile.
    pub(super) async fn until_offloaded(&mut self, rig: &Rig) {
        let start = Instant::now();
        while !self.is_in_kernel(rig, &[WARM_UP_LEN; WARM_UP_TRIPS as usize]).await {
            assert!(
                start.elapsed() < STEP_TIMEOUT,
                "the kernel does not relay\n{}",
                rig.server.process.output()
            );
            sleep(meetpoint_turn::RENEWAL_INTERVAL).await;
        }
    }

    /// Checks that the kernel relays packets of these lengths. On a busy machine an allowance may run out, so there are several attempts.
    pub(super) async fn expect_in_kernel(&mut self, rig: &Rig, lengths: &[usize]) {
        let start = Instant::now();
        while !self.is_in_kernel(rig, lengths).await {
            assert!(start.elapsed() < STEP_TIMEOUT, "the kernel does not relay all of {lengths:?}");
            self.until_offloaded(rig).await;
        }
    }
}
