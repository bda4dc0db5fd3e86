//! How a page reconnects after its server has been unreachable.

use meetpoint_lab::Lab;
use meetpoint_test_support::browser::{Browser, Page};
use meetpoint_test_support::command::shell;

use super::rig::{Rig, advance, begin_transfer, finish_transfer};

/// Rejects connections to the server during a relayed transfer, until a JavaScript condition is
/// true. The transfer must then continue.
fn interrupt_until(rig: &Rig, page: &Page, condition: &str) {
    let _peer = rig.rust_peer();
    page.eval(&format!("start('alice', {{ ...{}, relayOnly: true }})", rig.options()));
    page.until("polls.length > 0");
    begin_transfer(page, "speed");
    advance(page);
    page.eval("sockets.length = 0");

    let rule = "type filter hook forward priority 0; tcp dport 8080 reject with tcp reset;";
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

    interrupt_until(&rig, &page, "polls.filter((ok) => !ok).length > sockets.length + 3");
}

in_each_browser!(a_page_reconnects_if_its_security_policy_blocks_polling);
fn a_page_reconnects_if_its_security_policy_blocks_polling(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let page = rig.open(browser, &rig.home.host);
    let policy = r#"<meta http-equiv="Content-Security-Policy" content="connect-src 'self' wss:">"#;
    page.eval(&format!("document.head.insertAdjacentHTML('beforeend', `{policy}`)"));

    interrupt_until(&rig, &page, "sockets.length > 4");

    assert_eq!(page.eval("polls.includes(true)"), false);
    assert_eq!(page.eval("polls.length < sockets.length"), true);
}
