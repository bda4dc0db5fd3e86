//! Renders each page with a fake cluster: light and dark, on a desktop and on a phone, with a thousand nodes, and with hostile names.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde_json::json;

use super::cdp::Page;
use super::fake::{Cluster, HOSTILE, NOW_MS, TOKEN, id, serve};
use super::{DESKTOP, PHONE, check_access, check_width, has_browser, pictures, server};

/// Set to write the committed grids instead of comparing them.
const UPDATE_VARIABLE: &str = "MEETPOINT_UPDATE";
/// The grid's columns and rows. A cell is as wide as a word: layout shows in it, and letters hardly do.
const GRID: (u32, u32) = (16, 12);
/// Limit for the mean difference in a cell's brightness, of 255. Other fonts stay below it; a missing style sheet, graph or card does
/// not.
const MAX_MEAN_DIFFERENCE: f64 = 9.0;

/// Opens the dashboard with its clock fixed at one minute after the fake events.
pub(super) fn open(addr: std::net::SocketAddr) -> Page {
    let mut page = Page::open();
    let source = format!(
        "Date.now = () => {}; sessionStorage.setItem('meetpoint-token', '{TOKEN}');",
        NOW_MS + 60_000
    );
    page.call("Emulation.setTimezoneOverride", &json!({ "timezoneId": "UTC" }));
    page.call("Page.addScriptToEvaluateOnNewDocument", &json!({ "source": source }));
    page.emulate(DESKTOP, "light");
    page.go(&format!("http://{addr}/"));
    page.until("document.title === 'Overview · Meetpoint'");
    page
}

pub(super) fn show(page: &mut Page, route: &str) {
    page.eval(&format!("location.hash = '#/{route}'; 0"));
    page.until(&format!("location.hash === '#/{route}' && document.querySelector('main h1') && !document.title.startsWith('Loading')"));
    // Waits until batched updates are drawn and a frame is shown.
    page.eval("new Promise((done) => setTimeout(() => requestAnimationFrame(() => requestAnimationFrame(() => done(0))), 350))");
}

#[test]
fn each_page_renders_in_light_and_dark_on_desktop_and_phone() {
    let name = "each_page_renders_in_light_and_dark_on_desktop_and_phone";
    if !has_browser(name) {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    let (node, pair) = (format!("nodes/{}", id(5)), format!("paths/{}/{}", id(4), id(5)));
    let routes = [
        ("overview", ""),
        ("nodes", "nodes"),
        ("node", &*node),
        ("members", "members"),
        ("logs", "logs"),
        ("dead-letters", "logs/orders/billing"),
        ("paths", "paths"),
        ("pair", &*pair),
        ("latency", "latency"),
        ("servers", "servers"),
        ("relay", "relay"),
        ("published", "published"),
        ("tokens", "tokens"),
        ("access", "access"),
        ("events", "events"),
        ("audit", "audit"),
    ];
    let mut grids = String::new();
    for (size, device) in [(DESKTOP, "desk"), (PHONE, "phone")] {
        for theme in ["light", "dark"] {
            page.emulate(size, theme);
            for (name, route) in routes {
                let what = format!("{name}-{device}-{theme}");
                show(&mut page, route);
                // The audit page requests its entries after it has been drawn.
                if route == "audit" {
                    page.until("document.querySelector('table')?.ariaRowCount === '501'");
                }

                check_width(&mut page, &what);
                check_access(&mut page, &what);
                let grid = picture(&mut page, &what, theme);
                let _ = writeln!(grids, "{what} {grid}");
            }
        }
    }
    // The audit log is read from its end. On a phone its rows are blocks, and the last one can be scrolled to.
    page.until("document.querySelector('table').ariaRowCount === '501'");
    page.click("document.querySelector('main header button')");
    page.until("document.querySelector('table').ariaRowCount === '621' && document.querySelector('main header button').hidden");
    page.eval("document.querySelector('.frame').scrollTop = 1e6; 0");
    page.until("document.querySelector('tbody tr:last-child').ariaRowIndex === '621'");
    // The theme switch overrides the browser's preference.
    page.eval("document.querySelector('#theme').click()");
    assert_eq!(page.eval("getComputedStyle(document.documentElement).colorScheme"), "light");
    assert_eq!(page.complaints, [""; 0], "the console");
    compare(&grids);
}

/// Takes a screenshot, runs the checks that apply to every page, and returns the brightness grid.
fn picture(page: &mut Page, what: &str, theme: &str) -> String {
    let data = page.picture(&pictures().join(format!("{what}.png")));
    let (columns, rows) = GRID;
    // The page's content security policy forbids foreign images, so the grid is computed outside of it.
    let grid = page.eval(&format!(
        "(async () => {{ const bytes = Uint8Array.from(atob('{data}'), (one) => one.charCodeAt(0)); \
         const image = await createImageBitmap(new Blob([bytes], {{ type: 'image/png' }})); \
         const canvas = new OffscreenCanvas({columns}, {rows}); const draw = canvas.getContext('2d'); \
         draw.imageSmoothingQuality = 'high'; draw.drawImage(image, 0, 0, {columns}, {rows}); \
         const {{ data }} = draw.getImageData(0, 0, {columns}, {rows}); const grid = []; \
         for (let at = 0; at < data.length; at += 4) grid.push(Math.round(data[at] * .299 + data[at + 1] * .587 + data[at + 2] * .114)); \
         return grid; }})()"
    ));
    let grid: Vec<u8> = serde_json::from_value(grid).expect("a grid");
    let mean = grid.iter().map(|cell| f64::from(*cell)).sum::<f64>() / grid.len() as f64;
    assert_eq!(mean > 128.0, theme == "light", "{what} has a brightness of {mean}");
    let (low, high) = (grid.iter().min(), grid.iter().max());
    assert!(high.zip(low).is_some_and(|(high, low)| high - low > 4), "{what} shows nothing");
    grid.iter().fold(String::new(), |mut text, cell| {
        let _ = write!(text, "{cell:02x}");
        text
    })
}

fn file() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/e2e/clients/dashboard/screens.txt")
}

/// Compares the grids with the committed ones.
fn compare(grids: &str) {
    if std::env::var_os(UPDATE_VARIABLE).is_some() {
        return std::fs::write(file(), grids).expect("the grids are written");
    }
    let committed = std::fs::read_to_string(file()).expect("screens.txt");
    assert_eq!(committed.lines().count(), grids.lines().count());
    for (was, is) in committed.lines().zip(grids.lines()) {
        let ((name, was), (found, is)) =
            (was.split_once(' ').expect("a grid"), is.split_once(' ').expect("a grid"));
        assert_eq!(name, found);
        let cells = |text: &str| -> Vec<i32> {
            (0..text.len() / 2)
                .map(|at| i32::from_str_radix(&text[2 * at..2 * at + 2], 16).expect("hexadecimal"))
                .collect()
        };
        let (was, is) = (cells(was), cells(is));
        let off: i32 = was.iter().zip(&is).map(|(was, is)| (was - is).abs()).sum();
        let mean = f64::from(off) / was.len() as f64;
        assert!(
            mean < MAX_MEAN_DIFFERENCE,
            "{name} looks otherwise, by {mean:.1}: see {}/{name}.png; {UPDATE_VARIABLE}=1 if that is right",
            pictures().display()
        );
    }
}

#[test]
fn pages_name_the_addon_that_the_server_lacks() {
    if !has_browser("pages_name_the_addon_that_the_server_lacks") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14).without_addons(), server.http));
    for (route, feature) in [("logs", "logs"), ("published", "publish"), ("logs/orders/billing", "logs")] {
        show(&mut page, route);
        page.until(&format!(
            "document.querySelector('main').innerText.includes('built without the {feature} add-on.')"
        ));
        let has_more = "[...document.querySelectorAll('main :is(table, button, .note)')].some((one) => one.checkVisibility())";
        assert_eq!(page.eval(has_more), json!(false), "{route}");
    }
}

/// Takes a screenshot of a card, and runs the checks that apply to every page.
pub(super) fn check_card(page: &mut Page, card: &str, what: &str) {
    page.eval(&format!("document.querySelector('section[aria-label={card}]').scrollIntoView(); 0"));
    page.picture(&pictures().join(format!("{what}.png")));
    check_width(page, what);
    check_access(page, what);
}

/// The list of a node's offers, as text.
const OFFERS: &str = "document.querySelector('section[aria-label=Offers]').innerText.replace(/\\s+/g, ' ')";

#[test]
fn offers_and_their_users_are_on_the_page_of_a_node() {
    if !has_browser("offers_and_their_users_are_on_the_page_of_a_node") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    for (size, device) in [(DESKTOP, "desk"), (PHONE, "phone")] {
        for theme in ["light", "dark"] {
            page.emulate(size, theme);
            for (node, offers) in [(6, 0), (7, 1), (8, 30)] {
                show(&mut page, &format!("nodes/{}", id(node)));
                let what = format!("offers-{offers}-{device}-{theme}");
                check_card(&mut page, "Offers", &what);
                let rows = "document.querySelectorAll('section[aria-label=Offers] dt').length";
                assert_eq!(page.eval(rows), offers, "{what}");
            }
        }
    }
    let text = page.eval(OFFERS).as_str().expect("text").to_owned();
    assert!(text.contains("offer-01 Not in use") && text.contains("offer-03"), "{text}");
    let user = format!(
        "document.querySelector(\"section[aria-label=Offers] a[href='#/nodes/{}']\").innerText",
        id(4)
    );
    assert_eq!(page.eval(&user), "node-0004");
    show(&mut page, &format!("nodes/{}", id(6)));
    assert_eq!(page.eval(OFFERS), "Offers This node does not offer any services.");
    // The search in the list of nodes finds offers too.
    show(&mut page, "nodes");
    page.eval("document.querySelector('input').focus(); 0");
    page.write("offer-29");
    page.until("document.querySelectorAll('section[aria-label=Nodes] tbody a').length === 4");
    assert_eq!(page.complaints, [""; 0], "the console");
}

#[test]
fn the_overview_and_the_node_list_show_only_reachability() {
    if !has_browser("the_overview_and_the_node_list_show_only_reachability") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));

    let node_list = "section[aria-label=Nodes]";
    for (route, selector) in [("", ".legend"), ("nodes", node_list)] {
        show(&mut page, route);
        let text = text_of(&mut page, selector);
        for reachability in ["Private only", "Hole punching", "Relay only", "Public"] {
            assert!(text.contains(reachability), "{reachability} is missing from {selector}: {text}");
        }
        let text = text_of(&mut page, "main").to_lowercase();
        for detail in ["class", "public,", "loopback", "evidence", "observed"] {
            assert!(!text.contains(detail), "{detail} appears on #/{route}: {text}");
        }
    }

    show(&mut page, "");
    let events = text_of(&mut page, ".log");
    assert!(events.contains("Reachability of node-0004: Private only"), "{events}");

    show(&mut page, &format!("nodes/{}", id(2)));
    let details = text_of(&mut page, "section[aria-label=Reachability]");
    let expected = "Reachability Hole punching Class Public, unverified Evidence Observed";
    assert!(details.contains(expected), "{details}");
    assert_eq!(page.complaints, [""; 0], "the console");
}

/// Returns the visible text of an element, with whitespace collapsed.
fn text_of(page: &mut Page, selector: &str) -> String {
    let text = page.eval(&format!("document.querySelector({selector:?}).innerText.replace(/\\s+/g, ' ')"));
    text.as_str().expect("text").to_owned()
}

/// The card about blocks, as text.
const BLOCKS: &str = "document.querySelector('section[aria-label=Blocks]').innerText.replace(/\\s+/g, ' ')";

#[test]
fn rare_blocks_are_on_the_overview() {
    if !has_browser("rare_blocks_are_on_the_overview") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    for (size, device) in [(DESKTOP, "desk"), (PHONE, "phone")] {
        for theme in ["light", "dark"] {
            page.emulate(size, theme);
            show(&mut page, "");
            let what = format!("blocks-{device}-{theme}");
            check_card(&mut page, "Blocks", &what);
        }
    }
    let text = page.eval(BLOCKS).as_str().expect("text").to_owned();
    let numbers =
        "24,000 blocks (more than 100 under-replicated) · 2.8 copies online on average · 13 nodes online";
    for words in [numbers, "films/5 2 of 3", "node-0004 11,996"].into_iter().chain(HOSTILE) {
        assert!(text.contains(words), "{words}: {text}");
    }
    assert_eq!(page.eval("window.harmed ?? null"), json!(null));
    // A cluster without blocks has no such card.
    page.go(&format!("http://{}/", serve(Cluster::of(1), server.http)));
    page.until("document.querySelector('.graph')?.ariaLabel?.includes(': 1 node')");
    assert_eq!(page.eval("document.querySelector('section[aria-label=Blocks]').hidden"), true);
    assert_eq!(page.complaints, [""; 0], "the console");
}

/// A refused node is not shown as merely offline: the operator sees the reason and the remedy.
#[test]
fn refused_nodes_are_shown_with_reason_and_remedy() {
    if !has_browser("refused_nodes_are_shown_with_reason_and_remedy") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    let told = "the join token has expired; make another one with meetpoint tokens create.";
    for (route, place) in [
        ("", ".note.bad"),
        ("nodes", "section[aria-label='Rejected nodes'] tbody"),
        (&*format!("nodes/{}", id(9)), ".note.bad:not([hidden])"),
    ] {
        show(&mut page, route);
        let text = page.eval(&format!("document.querySelector({place:?}).textContent"));
        assert!(text.as_str().expect("text").contains(told), "{route}: {text}");
    }
    show(&mut page, "nodes");
    let state = format!(
        "document.querySelector(\"section[aria-label=Nodes] a[href='#/nodes/{}']\").closest('tr').innerText",
        id(9)
    );
    assert!(page.eval(&state).as_str().expect("text").contains("Rejected 2 min ago"));
    assert_eq!(
        page.eval("document.querySelectorAll(\"section[aria-label='Rejected nodes'] tbody tr\").length"),
        2
    );
    assert_eq!(page.eval("window.harmed ?? null"), json!(null));
}

/// Shows some rows in a table, sorts them in descending order, and returns the exported file.
const EXPORT_SCRIPT: &str = r#"(async () => {
  const { table } = await import('/dashboard/table.js');
  const list = table('Names', [{ title: 'Name', cell: (row) => row[0], value: (row) => row[0] }, { title: 'RTT', unit: 'ms', cell: (row) => row[1], value: (row) => row[1] }], '');
  list.show([['=1+1', 9], ['b, "c"', 10.00049], ['none', undefined], ['x;=1;\u202e', 1]]);
  const head = list.element.querySelectorAll('th')[1];
  head.firstChild.click();
  head.firstChild.click();
  const file = new Promise((done) => { URL.createObjectURL = (blob) => { done(blob.text()); return 'blob:none'; }; });
  list.save();
  return [head.getAttribute('aria-sort'), await file];
})()"#;

/// Spreadsheets get the rows as they are sorted, and no formula from a node's name.
#[test]
fn tables_are_sorted_and_saved_for_spreadsheets() {
    if !has_browser("tables_are_sorted_and_saved_for_spreadsheets") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(1), server.http));
    let file = "Name,RTT (ms)\r\nnone,\r\n\"b, \"\"c\"\"\",10\r\n'=1+1,9\r\n\"x;'=1;\u{fffd}\",1\r\n";
    assert_eq!(page.eval(EXPORT_SCRIPT), json!(["descending", file]));
}

/// A name is shown literally, and never becomes markup, an attribute or a link target (attack 18).
#[test]
fn hostile_names_are_only_names() {
    if !has_browser("hostile_names_are_only_names") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    let (node, pair) = (format!("nodes/{}", id(0)), format!("paths/{}/{}", id(0), id(1)));
    let routes = [
        "",
        "nodes",
        &node,
        "members",
        "logs",
        "logs/orders/billing",
        "paths",
        &pair,
        "latency",
        "servers",
        "relay",
        "published",
        "tokens",
        "access",
        "events",
        "audit",
    ];
    for route in routes {
        show(&mut page, route);
        assert_eq!(page.eval("window.harmed ?? null"), json!(null), "{route}");
        assert_eq!(
            page.eval(
                "document.querySelectorAll('main img, main script, main [onclick], main [onerror]').length"
            ),
            0,
            "{route}"
        );
        assert_eq!(
            page.eval(
                "[...document.links].filter((link) => !['http:', 'https:'].includes(link.protocol)).length"
            ),
            0,
            "{route}"
        );
    }
    show(&mut page, "nodes");
    let text = page.eval("document.querySelector('section[aria-label=Nodes] tbody').textContent");
    for name in HOSTILE {
        assert!(text.as_str().expect("text").contains(name), "{name}");
    }
    // Shows that the test can fail: as markup, such a name does harm without the policy, and none with it.
    let blocked = page.eval("(() => { try { document.createElement('div').innerHTML = '<img>'; return 'made'; } catch { return 'blocked'; } })()");
    assert_eq!(blocked, "blocked");
    page.call("Page.setBypassCSP", &json!({ "enabled": true }));
    page.call("Page.reload", &json!({}));
    page.until("document.title.endsWith('Meetpoint') && !document.title.startsWith('Loading') && document.querySelector('tbody')");
    let made = format!(
        "(async () => {{ document.querySelector('main').innerHTML = {:?}; await new Promise((done) => setTimeout(done, 500)); return window.harmed ?? null; }})()",
        HOSTILE[0]
    );
    assert_eq!(page.eval(&made), 1);
}

/// The nodes that are drawn on the overview page, and how many shapes and names are outside of the frame or overlap.
const OVERLAP_SCRIPT: &str = r"(() => {
  const frame = document.querySelector('.graph').getBoundingClientRect();
  const parts = [...document.querySelectorAll('.point > *')].map((part) => part.getBoundingClientRect());
  const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  const isOutside = (a) => a.left < frame.left || a.right > frame.right || a.top < frame.top || a.bottom > frame.bottom;
  const isBad = (part, at) => isOutside(part) || parts.slice(at + 1).some((other) => overlap(part, other));
  return [document.querySelectorAll('.point').length, parts.filter(isBad).length];
})()";

#[test]
fn the_drawing_is_readable_at_any_size() {
    if !has_browser("the_drawing_is_readable_at_any_size") {
        return;
    }
    let (server, _dir) = server();
    let mut page = open(serve(Cluster::of(14), server.http));
    for count in [1, 2, 10, 30, 100, 1000] {
        let addr = serve(Cluster::of(count), server.http);
        for (size, device) in [(DESKTOP, "desk"), (PHONE, "phone")] {
            page.emulate(size, "light");
            page.go(&format!("http://{addr}/"));
            // One in ten is offline.
            let label = format!(": {} node", count - count / 10);
            page.until(&format!("document.querySelector('.graph')?.ariaLabel?.includes('{label}')"));
            assert_eq!(page.eval(OVERLAP_SCRIPT), json!([count, 0]), "{count} nodes on a {device}");
            page.picture(&pictures().join(format!("drawing-{count}-{device}.png")));
        }
    }
    // The paths of a node appear when the pointer is on it.
    page.eval("document.querySelector('.point').dispatchEvent(new MouseEvent('mouseenter'))");
    assert_eq!(page.eval("document.querySelectorAll('.lines .line').length > 0"), true);
    assert_eq!(page.complaints, [""; 0], "the console");
}

/// Limits for the CPU time to show a thousand nodes on the first page, and then on each other page: several times the measured value.
/// Wall time would depend on the machine's other load.
const MAX_FIRST_PAGE_CPU_S: f64 = 4.0;
const MAX_NEXT_PAGE_CPU_S: f64 = 1.0;

#[test]
fn a_thousand_nodes_render_within_the_cpu_limit() {
    if !has_browser("a_thousand_nodes_render_within_the_cpu_limit") {
        return;
    }
    let (server, _dir) = server();
    let start = Instant::now();
    let mut page = open(serve(Cluster::of(1000), server.http));
    page.until("document.querySelector('.graph')?.ariaLabel?.includes('900 nodes')");
    let shown = start.elapsed();
    let first = page.busy_s();
    assert!(first < MAX_FIRST_PAGE_CPU_S, "{first} s of processor time");
    let mut before = first;
    for route in ["nodes", "members", "paths", "latency", "events", ""] {
        show(&mut page, route);
        let rows = page.eval("document.querySelectorAll('tbody tr').length").as_u64().expect("a number");
        assert!(rows < 150, "{route}: {rows} rows are in the page");
        let now = page.busy_s();
        assert!(now - before < MAX_NEXT_PAGE_CPU_S, "{route}: {} s of processor time", now - before);
        before = now;
    }
    show(&mut page, "nodes");
    page.until("document.querySelector('.windowed table').ariaRowCount === '1001'");
    // Rows further down appear when they are scrolled to.
    page.eval("document.querySelector('.windowed').scrollTop = 38 * 500; 0");
    page.until("[...document.querySelectorAll('tbody tr')].some((row) => row.getAttribute('aria-rowindex') === '505')");
    page.eval("document.querySelector('input').focus(); 0");
    page.write("node-0777");
    page.until("[...document.querySelectorAll('section[aria-label=Nodes] tbody a')].map((link) => link.innerText).join() === 'node-0777'");
    check_access(&mut page, "a thousand nodes");
    page.picture(&pictures().join("thousand-nodes.png"));
    show(&mut page, "");
    page.picture(&pictures().join("thousand-overview.png"));
    println!("1,000 nodes: {first:.1} s of processor time, shown after {shown:?}");
    assert_eq!(page.complaints, [""; 0], "the console");
}
