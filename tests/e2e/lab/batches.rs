//! Network adapters that claim to support segmentation offload, but cannot send batches.
#![allow(clippy::unwrap_used, reason = "tests")]

use meetpoint::Node;
use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::lab_or_skip;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::Runtime;
use tokio::time::timeout;

const UPLOAD_LEN: usize = 4 << 20;

/// Uploads without a relay, from a machine that applies this nftables statement to all batches.
fn upload_despite(test: &str, statement: &str) {
    let Some(mut lab) = lab_or_skip(test) else { return };
    let data = tempfile::tempdir().unwrap();
    let server = Server::on_the_internet(&lab, data.path(), &[]);
    let hosts = [(); 2].map(|()| lab.node(NatKind::PortRestricted).unwrap());

    // The output hook sees a batch as one packet that exceeds the MTU.
    let rules = format!(
        "table ip adapter {{ chain send {{ type filter hook output priority 0; \
         meta l4proto udp meta length > 1500 counter {statement}; }}; }}"
    );
    succeeds(hosts[0].command("nft").arg(rules));

    let runtimes = hosts.each_ref().map(|host| host.run_in(|| Runtime::new().unwrap()).unwrap());
    let builder = |name| Node::builder(server.url()).name(name).join_token(server.join_token()).proxy("");
    let ada = builder("ada");
    let bea = builder("bea").listen("upload");

    let sending = runtimes[0].spawn(async move {
        let node = ada.start().await.unwrap();
        let mut stream = node.dial_when_present("bea", "upload").await.unwrap();
        stream.write_all(&vec![7; UPLOAD_LEN]).await.unwrap();
        stream.shutdown().await.unwrap();
        (node, stream)
    });
    let receiving = runtimes[1].spawn(async move {
        let node = bea.start().await.unwrap();
        let (mut stream, _peer) = node.listen("upload").unwrap().accept().await.unwrap();
        let mut received = Vec::new();
        timeout(STEP_TIMEOUT, stream.read_to_end(&mut received)).await.unwrap().unwrap()
    });

    assert_eq!(runtimes[1].block_on(receiving).unwrap(), UPLOAD_LEN);
    let counters = succeeds(hosts[0].command("nft").args(["list", "table", "ip", "adapter"]));
    assert!(!counters.contains("packets 0 "), "no batch was sent: {counters}");
    drop(sending);
}

#[test]
fn an_upload_completes_if_batches_fail() {
    upload_despite("an_upload_completes_if_batches_fail", "drop");
}

#[test]
fn an_upload_completes_if_batches_vanish() {
    upload_despite("an_upload_completes_if_batches_vanish", "udp dport set 9");
}
