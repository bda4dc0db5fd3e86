//! The relay in the kernel (`--relay-kernel`), with the real binary on a veth. Receiving sockets verify the checksums that it writes.

mod call;
mod object;

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, meetpoint, send_signal};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::poll::wait_until;
use nix::sys::signal::Signal;

use crate::clients::rig::{RelayPath, Rig, SERVER_IPV6};
use call::{CHANNEL, Call, Endpoint, channel_data};

const SERVER: SocketAddr = SocketAddr::new(IpAddr::V4(SERVER_ADDRS[0]), 3478);
const SERVER_V6: SocketAddr = SocketAddr::new(IpAddr::V6(SERVER_IPV6), 3478);

/// A rig, the hosts of a client and a peer, and a call between them over IPv4.
async fn call(mut rig: Rig) -> (Rig, [Host; 2], Call) {
    let hosts = [rig.public_host().0, rig.public_host().0];
    let call = Call::with_peer(&rig, (&hosts[0], SERVER), (&hosts[1], hosts[1].addr().into())).await;
    (rig, hosts, call)
}

async fn offloaded_call(name: &str, args: &[&str]) -> Option<(Rig, [Host; 2], Call)> {
    let (rig, hosts, mut call) = call(Rig::start(name, RelayPath::Kernel, &[], args)?).await;
    call.until_offloaded(&rig).await;
    Some((rig, hosts, call))
}

#[tokio::test]
async fn all_families_lengths_and_kinds_of_checksum_are_relayed() {
    // The kernel must respond from the address that the client used, including the alternate one.
    let Some(mut rig) = Rig::with_two_addresses("all_families", RelayPath::Kernel, &[]) else { return };
    let ((client, _), (peer, peer_v6)) = (rig.public_host(), rig.public_host());
    // A veth leaves the checksum unfinished unless its offloading is off.
    for offloading in ["on", "off"] {
        for host in [&client, &peer] {
            shell(host, &format!("ethtool -K wan tx {offloading}"));
        }
        for server in [SERVER, SocketAddr::new(SERVER_ADDRS[1].into(), 3479), SERVER_V6] {
            for peer_ip in [peer.addr().into(), peer_v6.into()] {
                let mut call = Call::with_peer(&rig, (&client, server), (&peer, peer_ip)).await;
                call.until_offloaded(&rig).await;
                call.expect_in_kernel(&rig, &[0, 1, 2, 3, 17, 18, 127, 128, 129, 1001, 1447, 1448]).await;
            }
        }
    }
    shell(
        &client,
        "nft 'add table ip zero { chain out { type filter hook output priority 0; udp checksum set 0; }; }'",
    );
    let mut call = Call::with_peer(&rig, (&client, SERVER), (&peer, peer_v6.into())).await;
    call.until_offloaded(&rig).await;
    call.expect_in_kernel(&rig, &[0, 1, 500]).await;
}

#[tokio::test]
async fn two_clients_of_the_server_are_relayed_on_any_shards() {
    let Some(mut rig) = Rig::start("two_clients", RelayPath::Kernel, &[], &["--stun-threads", "3"]) else {
        return;
    };
    let (alice, bob) = (rig.lab.node(NatKind::SymmetricRandom).expect("a host"), rig.public_host().0);
    for server in [SERVER, SERVER_V6, SERVER, SERVER_V6] {
        let mut call = Call::between_clients(&rig, [(&alice, SERVER), (&bob, server)]).await;
        call.until_offloaded(&rig).await;
        call.expect_in_kernel(&rig, &[0, 1, 120, 1200]).await;
    }
}

#[test]
fn nodes_behind_symmetric_nats_are_relayed() {
    let Some(mut rig) = Rig::start("nodes", RelayPath::Kernel, &[], &[]) else {
        return;
    };
    let hosts = [NatKind::SymmetricRandom; 2].map(|kind| rig.lab.node(kind).expect("a host"));
    let (url, token) = (rig.server.url(), rig.server.join_token());
    let _bob = Node::start(hosts[1].command(meetpoint()), &url, "bob", Some(&token), &["--echo"]);
    let args = ["--connect", "bob", "--ping-interval", "10ms"];
    let mut alice = Node::start(hosts[0].command(meetpoint()), &url, "alice", Some(&token), &args);
    let start = Instant::now();
    while rig.relayed_packets()[1] < 200 {
        alice.event("echo");
        assert!(start.elapsed() < STEP_TIMEOUT, "the kernel does not relay");
    }
}

#[tokio::test]
async fn what_the_process_would_drop_is_not_relayed() {
    let Some((rig, [client, peer], mut call)) = offloaded_call("would_drop", &[]).await else { return };
    let (other_port, stranger) = (Endpoint::socket(&client, SERVER), Endpoint::socket(&client, call.relayed));
    other_port.send(&channel_data(CHANNEL, b"from another port")).await.expect("sent");
    stranger.send(b"without a permission").await.expect("sent");
    let good = channel_data(CHANNEL, b"four");
    for bad in [
        channel_data(CHANNEL + 1, b"another channel"),
        good[..7].to_vec(),
        good[..3].to_vec(),
        [&good[..], &[0; 4]].concat(),
    ] {
        call.ends[0].send_raw(&bad).await;
    }
    // Each round trip fails if one of those has arrived before it.
    call.expect_in_kernel(&rig, &[100]).await;

    shell(&peer, "ethtool -K wan tx off");
    shell(
        &peer,
        "nft 'add table ip damage { chain out { type filter hook output priority 0; udp length 15 udp checksum set 1; }; }'",
    );
    call.ends[1].send_raw(b"damaged").await;
    call.round_trip(100).await;

    // RFC 8656, section 12.5: padding is allowed over UDP, and is not part of the data.
    for padding in [&[0][..], &[0; 3], &[7, 7]] {
        call.ends[0].send_raw(&[&good, padding].concat()).await;
        assert_eq!(call.ends[1].receive().await, b"four");
    }
}

#[tokio::test]
async fn sessions_count_all_packets_and_end_at_once() {
    let Some((rig, _, mut call)) = offloaded_call("sessions", &[]).await else { return };
    let session =
        || rig.server.operate(rig.lab.server(), "GET", "/v1/relay/sessions", "").1["items"][0].clone();
    let expected = serde_json::json!({ "packets": call.round_trips, "bytes": call.bytes });
    wait_until(
        || session()["to_peer"] == expected && session()["to_client"] == expected,
        || format!("{expected}: {}", session()),
    );
    call.until_offloaded(&rig).await;
    let path = format!("/v1/relay/sessions/{}", session()["id"].as_str().expect("an id"));
    assert_eq!(rig.server.operate(rig.lab.server(), "DELETE", &path, "").0, 204);
    call.ends[0].send(b"too late").await;
    let dropped = || rig.metric("meetpoint_relay_dropped_total{reason=\"no_allocation\"}");
    wait_until(|| dropped() == 1, || "the packet has not reached the process".to_owned());
}

#[tokio::test]
async fn the_rate_of_an_allocation_holds() {
    const PER_S: f64 = 500_000.0;
    const BURST: f64 = PER_S / 5.0;
    let start = Instant::now();
    let Some((rig, _, mut call)) = offloaded_call("rate", &["--relay-rate", "500000"]).await else { return };
    let mut relayed_bytes = 0.0;
    while rig.metric("meetpoint_relay_dropped_total{reason=\"rate\"}") < 5000 {
        for _ in 0..10 {
            relayed_bytes += call.burst(50, 1000).await as f64;
        }
        assert!(
            relayed_bytes <= BURST + PER_S * start.elapsed().as_secs_f64(),
            "{relayed_bytes} after {:?}",
            start.elapsed()
        );
        assert!(start.elapsed() < 2 * STEP_TIMEOUT, "nothing is dropped");
    }
}

#[tokio::test]
async fn a_paused_server_relays_nothing_after_its_allowance() {
    let Some((rig, _, mut call)) = offloaded_call("paused", &[]).await else { return };
    send_signal(rig.server.process.id(), Signal::SIGSTOP);
    let start = Instant::now();
    // Empty packets use no bytes of the allowance.
    while call.try_round_trip(0, Duration::from_secs(1)).await {
        assert!(start.elapsed() < STEP_TIMEOUT, "the kernel still relays");
    }
    send_signal(rig.server.process.id(), Signal::SIGCONT);
    // The process relays the packet that has waited for it, and the kernel's packets may overtake that one.
    let [client, peer] = &mut call.ends;
    tokio::select! {
        _ = client.receive() => {}
        _ = peer.receive() => {}
    }
    call.until_relayed(100).await;
    call.until_offloaded(&rig).await;
}

#[tokio::test]
async fn long_packets_and_smaller_paths_are_left_to_the_process() {
    let Some((rig, [_, peer], mut call)) = offloaded_call("long_packets", &[]).await else { return };
    // The longest datagram of the peer is too long with a ChannelData header.
    for len in [1469, 1472, 1473, 9000] {
        call.round_trip(len).await;
    }
    shell(rig.lab.server(), &format!("ip route add {} dev wan mtu 1000", peer.addr()));
    shell(&peer, "ip link set wan mtu 1000");
    call.until_relayed(1200).await;
    call.until_offloaded(&rig).await;
}

#[tokio::test]
async fn a_neighbour_with_a_new_hardware_address_is_found_again() {
    let Some((rig, [_, peer], mut call)) = offloaded_call("neighbour", &[]).await else { return };
    let server = rig.lab.server();
    shell(
        server,
        "sysctl -w net.ipv4.neigh.wan.delay_first_probe_time=1 net.ipv4.neigh.wan.retrans_time_ms=100",
    );
    // The peer does not ask for the server's address either, which would tell the server its new one.
    let mac = shell(server, "cat /sys/class/net/wan/address");
    shell(&peer, "ip link set wan address 02:00:00:00:00:07");
    shell(&peer, &format!("ip neigh replace {} lladdr {} dev wan", SERVER.ip(), mac.trim()));
    shell(server, &format!("ip neigh change {} dev wan nud stale", peer.addr()));
    call.until_relayed(100).await;
    call.until_offloaded(&rig).await;
}

#[tokio::test]
async fn a_port_that_this_machine_translates_is_left_to_the_process() {
    let Some(mut rig) = Rig::start("translated", RelayPath::Kernel, &[], &[]) else { return };
    let rules = "table ip https { chain early { type nat hook prerouting priority dstnat; udp dport 443 redirect to 3478; }; }";
    shell(rig.lab.server(), &format!("nft 'add {rules}'"));
    let (client, peer) = (rig.public_host().0, rig.public_host().0);
    let mut translated =
        Call::with_peer(&rig, (&client, SocketAddr::new(SERVER.ip(), 443)), (&peer, peer.addr().into()))
            .await;
    let mut plain = Call::with_peer(&rig, (&client, SERVER), (&peer, peer.addr().into())).await;
    for _ in 0..3 {
        for _ in 0..100 {
            translated.round_trip(100).await;
        }
        plain.until_offloaded(&rig).await;
    }
}

#[tokio::test]
async fn the_process_relays_while_the_other_end_of_a_veth_would_drop_packets() {
    let Some((rig, _, mut call)) = offloaded_call("veth", &[]).await else { return };
    shell(&rig.lab.switch(), "ethtool -K server gro off");
    rig.expect_log("kernel relaying is unavailable on wan; falling back to user space: the veth peer");
    call.until_relayed(100).await;
    shell(&rig.lab.switch(), "ethtool -K server gro on");
    call.until_offloaded(&rig).await;
}

#[tokio::test]
async fn two_capabilities_are_enough_and_their_lack_is_logged() {
    let with = |capabilities: &'static str| ["setpriv", "--bounding-set", capabilities];
    let Some(rig) = Rig::start("capabilities", RelayPath::Kernel, &with("-all,+bpf,+net_admin"), &[]) else {
        return;
    };
    let (rig, _, mut offloaded) = call(rig).await;
    offloaded.until_offloaded(&rig).await;

    let rig =
        Rig::start("capabilities", RelayPath::Process, &with("-all"), &["--relay-kernel"]).expect("a lab");
    rig.expect_log(
        "kernel relaying is unavailable; falling back to user space: not permitted to load the XDP program; \
         the server needs CAP_BPF",
    );
    let (_rig, _, mut plain) = call(rig).await;
    for _ in 0..100 {
        plain.round_trip(100).await;
    }
}
