//! How a page reconnects after its server has been unreachable.

use meetpoint_lab::Lab;
use meetpoint_test_support::browser::{Browser, Page};
use meetpoint_test_support::command::shell;

use super::rig::{Rig, advance, begin_transfer, finish_transfer, run};

const REJECT: &str = "reject with tcp reset";
const DROP: &str = "drop";

/// Applies an nftables verdict to the server's port during a relayed transfer, until a JavaScript
/// condition is true. The transfer must then continue.
fn interrupt_until(rig: &Rig, page: &Page, verdict: &str, condition: &str) {
    let _peer = rig.rust_peer();
    page.eval(&format!("start('alice', {{ ...{}, relayOnly: true }})", rig.options()));
    page.until("polls.length > 0");
    begin_transfer(page, "speed");
    advance(page);
    page.eval("sockets.length = 0");

    let rule = format!("type filter hook forward priority 0; tcp dport 8080 {verdict};");
    shell(&rig.home.router, &format!("nft 'table inet outage {{ chain server {{ {rule} }}; }}'"));
    page.until(condition);
    shell(&rig.home.router, "nft delete table inet outage");

    advance(page);
    finish_transfer(page);
}

in_each_browser!(a_page_polls_instead_of_opening_websockets);
fn a_page_polls_instead_of_opening_websockets(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let page = rig.open(browser, &rig.home.host);

    interrupt_until(&rig, &page, REJECT, "polls.filter((ok) => !ok).length > sockets.length + 3");
}

#[test]
#[ignore = "tests/run --only browsers"]
fn firefox_polls_before_abandoned_websockets_use_up_its_connections() {
    let test = "firefox_polls_before_abandoned_websockets_use_up_its_connections";

    run(test, Browser::Firefox, |lab, browser| {
        let rig = Rig::public(lab);
        let page = rig.open(browser, &rig.home.host);

        // Firefox makes no further connections while six handshakes are pending.
        let condition = "(attempts = sockets.length) >= 6 || polls.filter((ok) => !ok).length > 3";
        interrupt_until(&rig, &page, DROP, condition);

        assert_eq!(page.eval("attempts < 6"), true);
    });
}

in_each_browser!(a_page_reconnects_if_its_security_policy_blocks_polling);
fn a_page_reconnects_if_its_security_policy_blocks_polling(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let page = rig.open(browser, &rig.home.host);
    let policy = r#"<meta http-equiv="Content-Security-Policy" content="connect-src 'self' wss:">"#;
    page.eval(&format!("document.head.insertAdjacentHTML('beforeend', `{policy}`)"));

    interrupt_until(&rig, &page, REJECT, "sockets.length > 4");

    assert_eq!(page.eval("polls.includes(true)"), false);
    assert_eq!(page.eval("polls.length < sockets.length"), true);
}
