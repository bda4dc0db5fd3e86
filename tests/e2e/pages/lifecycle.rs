//! Tabs that are hidden, frozen, reloaded, offline or busy.

use std::time::Duration;

use meetpoint_lab::Lab;
use meetpoint_test_support::browser::{Browser, PAGE_TIMEOUT, Page};
use meetpoint_test_support::lab::{cut_line, restore_lines};
use meetpoint_test_support::poll::poll;

use super::rig::{Rig, advance, begin_transfer, finish_transfer};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The limit for the module's memory while a peer sends data that the application never reads.
const MAX_MEMORY_BYTES: u64 = 64 << 20;

/// Interrupts a direct transfer. The same stream has to continue, and become direct again.
fn interrupt_a_transfer(lab: Lab, browser: Browser, interrupt: impl FnOnce(&Rig, &Page)) {
    let rig = Rig::public(lab);
    let _peer = rig.rust_peer();
    let page = rig.join(browser, &rig.home.host, "alice");
    begin_transfer(&page, "speed");
    rig.expect_direct(&page);

    interrupt(&rig, &page);

    advance(&page);
    rig.expect_direct(&page);
    finish_transfer(&page);
    wait_for_presence(&rig, true);
    rig.expect_reachable("alice");
}

#[track_caller]
fn wait_for_presence(rig: &Rig, is_online: bool) {
    poll(PAGE_TIMEOUT, POLL_INTERVAL, || {
        let presence = rig.presence("alice");
        if presence.is_object() == is_online { Ok(()) } else { Err(format!("the presence is {presence}")) }
    });
}

in_each_browser!(a_hidden_tab_continues_its_transfer);
fn a_hidden_tab_continues_its_transfer(lab: Lab, browser: Browser) {
    interrupt_a_transfer(lab, browser, |_, page| {
        page.command("hide");
        page.until("document.hidden");
    });
}

in_each_browser!(a_frozen_tab_resumes_its_transfer);
fn a_frozen_tab_resumes_its_transfer(lab: Lab, browser: Browser) {
    interrupt_a_transfer(lab, browser, |rig, page| {
        page.command("freeze");
        wait_for_presence(rig, false);
        page.command("resume");
    });
}

in_each_browser!(a_page_that_was_offline_resumes_its_transfer);
fn a_page_that_was_offline_resumes_its_transfer(lab: Lab, browser: Browser) {
    interrupt_a_transfer(lab, browser, |rig, page| {
        // The browser's emulation fires the events, but does not stop all traffic.
        cut_line(&rig.lab, &rig.home.router);
        page.command("offline");
        page.until("!navigator.onLine");
        wait_for_presence(rig, false);

        restore_lines(&rig.lab);
        page.command("online");
    });
}

in_each_browser!(a_busy_main_thread_loses_no_data_and_uses_bounded_memory);
fn a_busy_main_thread_loses_no_data_and_uses_bounded_memory(lab: Lab, browser: Browser) {
    interrupt_a_transfer(lab, browser, |_, page| {
        page.eval("void (window.download = await nodes.alice.dial('speed', 'speed'))");
        page.eval("download.writable.getWriter().write(new TextEncoder().encode('d'))");
        for _ in 0..4 {
            page.eval("blockMainThread(3000)");
            advance(page);
        }

        let bytes = page.eval("memories[0].buffer.byteLength").as_u64().expect("a number");
        assert!(bytes < MAX_MEMORY_BYTES, "the module uses {bytes} bytes");
        page.eval("download.abort()");
    });
}

in_each_browser!(a_reloaded_page_rejoins_with_the_same_name);
fn a_reloaded_page_rejoins_with_the_same_name(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let _peer = rig.rust_peer();
    let page = rig.open(browser, &rig.home.host);
    page.eval("void (sessionStorage.pem = await meetpoint.newKey())");

    let ids = ["undefined", "undefined", "sessionStorage.pem", "sessionStorage.pem"].map(|key| {
        page.command("reload");
        let id = page.eval(&format!("start('alice', {{ ...{}, key: {key} }})", rig.options()));
        rig.expect_reachable("alice");
        begin_transfer(&page, "speed");
        rig.expect_direct(&page);
        id
    });

    assert_ne!(ids[0], ids[1]);
    assert_eq!(ids[2], ids[3]);
}

in_each_browser!(the_errors_for_a_key_or_name_in_use_mention_other_tabs);
fn the_errors_for_a_key_or_name_in_use_mention_other_tabs(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let page = rig.open(browser, &rig.home.host);
    page.eval("void (sessionStorage.pem = await meetpoint.newKey())");

    let join = format!("start('alice', {{ ...{}, key: sessionStorage.pem }})", rig.options());
    page.eval(&join);

    let message = page.eval(&format!("{join}.catch((error) => error.message)")).to_string();
    assert!(message.contains("key_in_use: another tab"), "{message}");

    let join = format!("start('alice', {})", rig.options());
    let message = page.eval(&format!("{join}.catch((error) => error.message)")).to_string();
    assert!(message.contains("name_taken: another tab"), "{message}");
}

in_each_browser!(a_reload_fails_the_streams_of_peers_without_an_eof);
fn a_reload_fails_the_streams_of_peers_without_an_eof(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let peer = rig.open(Browser::Chromium, &rig.office.host);
    peer.eval(&format!("start('alice', {{ ...{}, pathLossTimeout: 30_000 }})", rig.options()));
    let page = rig.open(browser, &rig.home.host);

    for (is_relayed, name) in [(true, "bob"), (false, "carol")] {
        page.eval(&format!("start('{name}', {{ ...{}, relayOnly: {is_relayed} }})", rig.options()));
        peer.eval(&format!("dial('alice', '{name}')"));
        peer.until(&format!("echoes.alice.stream.path.direct !== {is_relayed}"));
        peer.eval("echoes.alice.write([1]).then(() => echoes.alice.read(1))");

        page.command("reload");
        let reason = peer.eval("echoes.alice.read(1).catch((error) => error.closeReason)");

        // Firefox closes WebSockets before `pagehide`, and data channels are not flushed.
        let may_be_silent = browser == Browser::Firefox || !is_relayed;
        assert!(reason == "peer_left" || (may_be_silent && reason == "path_lost"), "{name}: {reason}");
    }
}
