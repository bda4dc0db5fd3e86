//! Direct and relayed paths. The server's network interface shows which one the data really takes.

use std::path::Path;
use std::time::{Duration, Instant};

use meetpoint_lab::Lab;
use meetpoint_test_support::browser::{Browser, Page};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::skip;
use serde_json::json;

use super::rig::{Rig, begin_transfer, finish_transfer};

/// The variable with the path of the `speed` example, built without the `browsers` feature.
const PLAIN_PEER_VARIABLE: &str = "MEETPOINT_PLAIN_PEER";

/// How long a relayed transfer is observed. It has to survive the attempts to open a data channel.
const OBSERVATION_TIME: Duration = Duration::from_secs(20);

/// Moves a transfer to the direct path, back to the relay, and to a new direct path.
fn close_the_channel_during_a_transfer(rig: &Rig, page: &Page, peer: &str) {
    begin_transfer(page, peer);
    rig.expect_direct(page);

    // The filter keeps a new channel from opening until the relay has been seen to work.
    rig.home.filter("meta l4proto udp ct state new drop");
    let closed = page.eval("[closeChannels(), echoes.alice.sent > echoes.alice.received]");
    assert_eq!(closed, json!([1, true]), "one channel is closed while data is in flight");
    rig.expect_relayed(page);

    shell(&rig.home.router, "nft delete table ip office");
    rig.expect_direct(page);
    finish_transfer(page);
}

fn expect_to_stay_relayed(rig: &Rig, browser: Browser) {
    let page = rig.join(browser, &rig.home.host, "alice");
    begin_transfer(&page, "speed");

    let started = Instant::now();
    while started.elapsed() < OBSERVATION_TIME {
        rig.expect_relayed(&page);
    }

    finish_transfer(&page);
    assert_eq!(page.eval("echoes.alice.paths"), json!(["relayed"]));
}

in_each_browser!(default a_transfer_to_a_rust_node_survives_closing_the_channel);
fn a_transfer_to_a_rust_node_survives_closing_the_channel(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let _peer = rig.rust_peer();
    let page = rig.join(browser, &rig.home.host, "alice");

    close_the_channel_during_a_transfer(&rig, &page, "speed");
    rig.expect_reachable("alice");
}

in_each_browser!(a_transfer_to_another_page_survives_closing_the_channel);
fn a_transfer_to_another_page_survives_closing_the_channel(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let _peer = rig.join(Browser::Chromium, &rig.office.host, "bob");
    let page = rig.join(browser, &rig.home.host, "alice");

    close_the_channel_during_a_transfer(&rig, &page, "bob");
}

in_each_browser!(a_page_behind_a_symmetric_nat_stays_relayed);
fn a_page_behind_a_symmetric_nat_stays_relayed(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    shell(
        &rig.home.router,
        "nft insert rule ip nat_lab to_world oifname wan meta l4proto udp masquerade fully-random",
    );

    let _peer = rig.rust_peer();
    expect_to_stay_relayed(&rig, browser);
}

in_each_browser!(a_peer_without_the_feature_stays_relayed);
fn a_peer_without_the_feature_stays_relayed(lab: Lab, browser: Browser) {
    let Some(program) = std::env::var_os(PLAIN_PEER_VARIABLE) else {
        return skip(
            "a_peer_without_the_feature_stays_relayed",
            &format!("{PLAIN_PEER_VARIABLE} is not set"),
        );
    };

    let rig = Rig::public(lab);
    let _peer = rig.peer(Path::new(&program));
    expect_to_stay_relayed(&rig, browser);
}
