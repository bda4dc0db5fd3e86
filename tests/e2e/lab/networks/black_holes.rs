//! Networks that pass checks and drop data.

use meetpoint_lab::SERVER_ADDRS;
use meetpoint_test_support::command::shell;

use super::{Rig, prints, url};

/// Has the home echo 64 KiB, and checks the server's explanation.
fn echoes(rig: &Rig, cause: &str) {
    let mut laptop = rig.node(&rig.site.host, "laptop", &["--connect", "home"]);
    laptop.event("echo");
    rig.explains("laptop/home", cause);
}

#[test]
fn a_direct_path_that_drops_long_packets_is_left_and_named() {
    let Some(rig) = Rig::new("a_direct_path_that_drops_long_packets_is_left_and_named", &[], &[]) else {
        return;
    };
    let server = SERVER_ADDRS[0];
    rig.site.filter(&format!("ip saddr != {server} ip daddr != {server} meta length > 1000 drop"));
    echoes(&rig, "drops 1,200-byte packets");
}

#[test]
fn an_uplink_with_a_small_mtu_is_passed_over_tcp_and_named() {
    let Some(rig) = Rig::new("an_uplink_with_a_small_mtu_is_passed_over_tcp_and_named", &[], &[]) else {
        return;
    };
    rig.site.shrink_mtu();
    prints(&mut rig.ping(&url(8080)), "raise the MTU");
    prints(&mut rig.command(&url(8080), &["netcheck"]), "increase the MTU");
}

#[test]
fn a_firewall_that_passes_stun_and_drops_quic_is_passed_over_tcp_and_named() {
    let Some(rig) =
        Rig::new("a_firewall_that_passes_stun_and_drops_quic_is_passed_over_tcp_and_named", &[], &[])
    else {
        return;
    };
    // STUN's cookie, bare and behind the header of a channel.
    rig.site.filter("meta l4proto udp @th,96,32 != 0x2112a442 @th,128,32 != 0x2112a442 drop");
    echoes(&rig, "blocks QUIC");
}

#[test]
fn a_tunnel_that_drops_long_tcp_segments_is_passed() {
    let Some(rig) = Rig::new("a_tunnel_that_drops_long_tcp_segments_is_passed", &[], &[]) else { return };
    // The filter has to see single segments, not the batches of segmentation offload.
    for host in [rig.lab.server(), &rig.site.host] {
        shell(host, "ip link set group default gso_max_segs 1");
    }
    rig.site.filter("meta l4proto udp drop; meta length > 1280 drop");
    rig.node(&rig.site.host, "laptop", &["--connect", "home"]).event("echo");
}
