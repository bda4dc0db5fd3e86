//! When a page creates data channels, and when it closes them.

use meetpoint_lab::Lab;
use meetpoint_test_support::browser::Browser;
use serde_json::json;

use super::rig::{Rig, begin_transfer, finish_transfer};

const ALL_CLOSED: &str = "channels.every((channel) => channel.readyState === 'closed')";

in_each_browser!(a_channel_closes_with_the_last_connection_and_with_the_node);
fn a_channel_closes_with_the_last_connection_and_with_the_node(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let _peer = rig.rust_peer();
    let page = rig.join(browser, &rig.home.host, "alice");

    begin_transfer(&page, "speed");
    rig.expect_direct(&page);
    finish_transfer(&page);
    page.until(ALL_CLOSED);

    page.eval("dial('alice', 'speed')");
    page.until("echoes.alice.stream.path.direct");
    page.eval("nodes.alice.leave()");
    page.until(ALL_CLOSED);
}

in_each_browser!(a_page_stays_relayed_on_request_and_without_webrtc);
fn a_page_stays_relayed_on_request_and_without_webrtc(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let _peer = rig.rust_peer();
    let page = rig.open(browser, &rig.home.host);
    let options = rig.options();

    page.eval(&format!("visit('speed', {{ ...{options}, relayOnly: true }})"));
    page.eval("delete globalThis.RTCPeerConnection");
    page.eval(&format!("visit('speed', {options})"));

    assert_eq!(page.eval("channels.length"), 0);
    assert_eq!(
        page.eval("Object.values(echoes).flatMap((echo) => echo.paths)"),
        json!(["relayed", "relayed"])
    );
}
