//! The pages of a large service, with a fake cluster: servers and seeds, the history, the menu, and more nodes than the dashboard reads.

use serde_json::json;

use super::cdp::Page;
use super::fake::{Cluster, serve};
use super::rendering::{check_card, open, show};
use super::{PHONE, check_access, check_width, has_browser, server};

/// Records the page's changes in `window.sent` instead of sending them.
const RECORD_SCRIPT: &str = "{
  const real = fetch;
  window.sent = [];
  window.fetch = async (path, request) => {
    if (!request.method) return real(path, request);
    sent.push([request.method, path.split('/seeds/')[1], JSON.parse(request.body ?? 'null')]);
    return Response.json({ seed: {}, effect: {} });
  };
} 0";

fn sees(page: &mut Page, text: &str) {
    page.until(&format!("document.body.innerText.replace(/\\s+/g, ' ').includes({text:?})"));
}

fn click(page: &mut Page, selector: &str) {
    page.click(&format!("document.querySelector({selector:?})"));
}

#[test]
fn servers_and_seeds_share_a_page() {
    if !has_browser("servers_and_seeds_share_a_page") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    show(&mut page, "relay");
    sees(&mut page, "user-5 seed:main");
    sees(&mut page, "not be listed: seed:second in cluster “default” is not responding.");
    // The former route still leads there.
    show(&mut page, "seeds");
    sees(
        &mut page,
        "first leader, server:1 Open eu 0.1.0 Nodes: 24 ms Leader: 12 ms 40 of 500 5.0 MB 7 2.0 GB 3",
    );
    sees(&mut page, "203.0.113.10:8080 Full");
    page.eval(RECORD_SCRIPT);
    for (button, typed) in [("Drain: main", None), ("Undrain: second", None), ("Edit: main", Some("us"))] {
        click(&mut page, &format!("[aria-label='{button}']"));
        if let Some(region) = typed {
            click(&mut page, "dialog [name=region]");
            page.write(region);
        }
        click(&mut page, "dialog [type=submit]");
        page.until("!document.querySelector('dialog')");
    }
    let seed = json!({ "host": "203.0.113.10", "port": 8080, "network_type": "PUBLIC", "region": "us", "capacity": 0 });
    let sent = json!([["PUT", "main/drain", null], ["DELETE", "second/drain", null], ["PUT", "main", seed]]);
    assert_eq!(page.eval("sent"), sent);
    assert_eq!(page.complaints, [""; 0], "the console");
}

#[test]
fn curves_and_menu_work_by_keyboard_on_a_phone() {
    if !has_browser("curves_and_menu_work_by_keyboard_on_a_phone") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    page.emulate(PHONE, "dark");
    page.until("document.querySelector('figcaption b').innerText === document.querySelector('.figure dd').firstChild.data");
    sees(&mut page, "Joins per minute 4 Direct paths 90% Relay traffic 60.0 kB/s");
    page.eval("document.querySelector('main select').focus(); 0");
    page.press("ArrowDown");
    sees(&mut page, "Relay traffic 144 kB/s");
    check_card(&mut page, "History", "history-phone-dark");
    page.eval("document.querySelector('#menu').focus(); 0");
    page.press("Enter");
    check_width(&mut page, "the menu");
    check_access(&mut page, "the menu");
    for key in ["Tab", "Tab", "Enter"] {
        page.press(key);
    }
    page.until(
        "document.title === 'Nodes · Meetpoint' && !document.querySelector('#tabs a').checkVisibility()",
    );
    assert_eq!(page.complaints, [""; 0], "the console");
}

#[test]
fn a_large_cluster_is_read_in_part_and_searched_by_the_server() {
    if !has_browser("a_large_cluster_is_read_in_part_and_searched_by_the_server") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(2600), server.http));
    sees(&mut page, "Nodes online 100,000");
    show(&mut page, "nodes");
    sees(&mut page, "only the first 2,000 nodes");
    click(&mut page, "main input");
    page.write("node-2555");
    click(&mut page, "[aria-label='Manage: node-2555']");
    sees(&mut page, "Lock out");
    check_access(&mut page, "the actions of a node");
    assert!(!page.asked.iter().any(|url| url.ends_with("/nodes?limit=500&after=2000")));
    assert_eq!(page.complaints, [""; 0], "the console");
}
