//! The API documentation at `/docs`: the page signs in and tries calls without external resources, and every call of the contract works
//! with its examples.

use serde_json::{Value, json};

use super::cdp::Page;
use super::{DESKTOP, PHONE, check_width, has_browser, pictures, server, token};

/// One call of each kind, with its status: read, read a page, read a stream, create, update, delete.
const SAMPLE_CALLS: [(&str, u16); 6] = [
    ("GET /v1/status", 200),
    ("GET /v1/clusters/{cluster}/nodes", 200),
    ("GET /v1/events", 200),
    ("POST /v1/clusters/{cluster}/join-tokens", 201),
    ("PATCH /v1/clusters/{cluster}", 200),
    ("DELETE /v1/clusters/{cluster}/seeds/{name}", 404),
];
/// The longest summary that fits beside its path.
const MAX_SUMMARY_CHARS: usize = 60;
/// The names of the groups that the page shows.
const GROUPS: &str = "[...document.querySelectorAll('.opblock-tag')].map((group) => group.dataset.tag)";
/// The number of operations that the page shows.
const OPERATIONS: &str = "document.querySelectorAll('.opblock').length";

/// Sends every call of the page's contract with its examples; the call that stops the server comes last. Returns each call with its
/// actual and its allowed statuses.
const SEND_ALL_SCRIPT: &str = r"async (token) => {
  const spec = ui.specSelectors.specJson().toJS();
  const answers = [];
  const isLast = ([path]) => path === '/v1/drain';
  const paths = Object.entries(spec.paths).sort((a, b) => isLast(a) - isLast(b));
  for (const [path, item] of paths) for (const [method, call] of Object.entries(item)) {
    const given = (call.parameters ?? []).filter((one) => one.example !== undefined);
    const filled = given.filter((one) => one.in === 'path').reduce((url, one) => url.replace(`{${one.name}}`, encodeURIComponent(one.example)), path);
    const query = new URLSearchParams(given.filter((one) => one.in === 'query').map((one) => [one.name, one.example]));
    const body = call.requestBody?.content['application/json']?.example;
    const headers = { authorization: `Bearer ${token}`, ...(body && { 'content-type': 'application/json' }) };
    const response = await fetch(`${filled}?${query}`, { method: method.toUpperCase(), headers, body: body && JSON.stringify(body) });
    await response.text();
    answers.push([`${method} ${path}`, String(response.status), Object.keys(call.responses)]);
  }
  return answers;
}";

/// Loads the documentation of the server at `origin`.
pub(super) fn open(page: &mut Page, origin: &str) {
    page.emulate(DESKTOP, "light");
    page.go(&format!("{origin}/docs/"));
    page.until(&format!("{GROUPS}.length > 0"));
}

/// Follows the link with this text in the introduction.
fn follow(page: &mut Page, text: &str) {
    page.click(&format!(
        "[...document.querySelectorAll('.info a')].find((link) => link.innerText === {text:?})"
    ));
}

/// Replaces the text in the search field.
fn search(page: &mut Page, text: &str) {
    page.click("document.querySelector('.toolbar input')");
    page.eval("document.querySelector('.toolbar input').select()");
    page.write(text);
}

/// Enters the admin token.
pub(super) fn authorize(page: &mut Page, admin_token: &str) {
    follow(page, "Authorize");
    page.click("document.querySelector('.auth-container input')");
    page.write(admin_token);
    page.click("document.querySelector('.auth-btn-wrapper .authorize')");
    page.until("document.querySelector('.auth-container').innerText.includes('Authorized')");
    page.click("document.querySelector('.btn-done')");
}

/// Finds a call by its method and path, and sends it with `body` in place of the example. Returns the status and the body shown.
pub(super) fn try_call(page: &mut Page, call: &str, body: Option<&Value>) -> (u16, String) {
    let (method, path) = call.split_once(' ').expect("a method and a path");
    let block = format!(".opblock-{}:has([data-path={path:?}])", method.to_lowercase());

    search(page, call);
    page.click(&format!("document.querySelector('{block} .opblock-summary-control')"));
    execute(page, &block, body)
}

/// Follows the link of a first step, and sends its operation with `body` in place of the example.
pub(super) fn try_step(page: &mut Page, link: &str, body: Option<&Value>) -> (u16, String) {
    follow(page, link);
    page.until("document.activeElement.closest('.opblock.is-open')");
    let id = page.eval("document.activeElement.closest('.opblock').id");
    execute(page, &format!("#{}", id.as_str().expect("an ID")), body)
}

/// Sends an open operation by its buttons, and closes it.
fn execute(page: &mut Page, block: &str, body: Option<&Value>) -> (u16, String) {
    let part = |selector: &str| format!("document.querySelector('{block} {selector}')");

    // Swagger UI shows the buttons before it has filled in the examples.
    let fields = format!("[...document.querySelectorAll('{block} :is(tr:has(.required) input, textarea)')]");
    page.until(&format!("{} && {fields}.every((field) => field.value)", part(".responses-table")));
    if let Some(body) = body {
        page.click(&part("textarea"));
        page.eval(&format!("{}.select()", part("textarea")));
        page.write(&body.to_string());
    }

    page.click(&part(".btn.execute"));
    let status = part(".live-responses-table .response .response-col_status");
    page.until(&status);
    let shown = page
        .eval(&format!("[parseInt({status}.innerText), {}.innerText]", part(".live-responses-table pre")));

    page.click(&part(".btn-clear"));
    page.click(&part(".opblock-summary-control"));
    serde_json::from_value(shown).expect("a status and a text")
}

#[test]
fn the_documentation_opens_with_the_essentials_and_offers_the_rest() {
    if !has_browser("the_documentation_opens_with_the_essentials_and_offers_the_rest") {
        return;
    }
    let (server, _dir) = server();
    let origin = format!("http://{}", server.http);
    let mut page = Page::open();
    open(&mut page, &origin);
    page.picture(&pictures().join("docs.png"));
    assert_eq!(page.eval("document.querySelector('.info .renderedMarkdown h2')?.innerText"), "Start here");
    assert_eq!(page.eval(GROUPS), json!(["status", "clusters", "seeds", "nodes", "paths", "join-tokens"]));
    assert_eq!(page.eval(&format!("{OPERATIONS} === ui.specSelectors.specJson().toJS()['x-views'].essentials.flatMap((group) => group.operations).length")), true);

    page.click("document.querySelectorAll('.toolbar button')[2]");
    page.until(&format!("{GROUPS}.includes('blocks') && !{GROUPS}.includes('seeds')"));

    // The whole API contains each operation once.
    page.click("document.querySelectorAll('.toolbar button')[1]");
    page.until(&format!("{GROUPS}.at(-1) === 'internal' && {OPERATIONS} === 0"));
    page.eval("document.querySelectorAll('.opblock-tag').forEach((group) => group.click())");
    page.until(&format!("{OPERATIONS} === ui.specSelectors.operations().size"));

    for (text, id) in
        [("quota", "relay-put_relay_quota"), ("Seed", "seeds-put_seed"), ("LOCK OUT", "access-put_lockout")]
    {
        search(&mut page, text);
        page.until(&format!("document.getElementById('operations-{id}') && !{GROUPS}.includes('health')"));
    }

    page.go("about:blank");
    page.emulate(PHONE, "light");
    page.go(&format!("{origin}/docs/#/relay/put_relay_quota"));
    page.until("document.querySelector('#operations-relay-put_relay_quota.is-open textarea')");
    check_width(&mut page, "an open operation");
    page.picture(&pictures().join("docs-phone.png"));
}

#[test]
fn every_call_has_a_short_summary_and_a_described_group() {
    let text = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../openapi.yaml"))
        .expect("the contract");
    let contract: Value = yaml_serde::from_str(&text).expect("YAML");
    let groups = contract["tags"].as_array().expect("tags");
    for (path, item) in contract["paths"].as_object().expect("paths") {
        for (method, call) in item.as_object().expect("methods") {
            let summary = call["summary"].as_str().expect("a summary");
            assert!(
                summary.len() <= MAX_SUMMARY_CHARS,
                "{method} {path}: begin the handler's doc comment with a shorter paragraph"
            );
            let group = &call["tags"][0];
            assert!(groups.iter().any(|known| known["name"] == *group), "{method} {path}: {group}");
            assert_eq!(path.contains("/seed"), group == "seeds", "{method} {path}");
        }
    }
}

#[test]
fn the_documentation_tries_every_call() {
    if !has_browser("the_documentation_tries_every_call") {
        return;
    }
    let (server, _dir) = server();
    let origin = format!("http://{}", server.http);
    let mut page = Page::open();
    let admin = token(&server, "admin-token");
    open(&mut page, &origin);
    authorize(&mut page, &admin);
    for (call, status) in SAMPLE_CALLS {
        assert_eq!(try_call(&mut page, call, None).0, status, "{call}");
    }
    let answers = page.eval(&format!("({SEND_ALL_SCRIPT})({admin:?})"));
    let answers = answers.as_array().expect("a list");
    for answer in answers {
        let is_known = answer[2].as_array().is_some_and(|known| known.contains(&answer[1]));
        assert!(is_known && answer[1] != "401", "{answer}: that is not in the contract");
    }
    let is_good = |answer: &&Value| answer[1].as_str().is_some_and(|status| status.starts_with('2'));
    let good = answers.iter().filter(is_good).count();
    println!(
        "{} calls, {good} did what they are for, the others were refused as the contract says",
        answers.len()
    );
    assert!(answers.len() > 40 && good > 20, "{answers:?}");
    // The browser logs each error status; nothing else may be logged.
    page.complaints.retain(|complaint| !complaint.contains("the server responded with a status of 4"));
    assert_eq!(page.complaints, [""; 0], "the console");
    for url in &page.asked {
        let is_own =
            url.starts_with(&format!("{origin}/")) || url.starts_with("about:") || url.starts_with("data:");
        assert!(is_own && !url.contains(&admin), "it asked {url}");
    }
    // The page must not store the token, or the browser's next user would have it.
    let kept = page.eval(
        "JSON.stringify([Object.entries(localStorage), Object.entries(sessionStorage), document.cookie])",
    );
    assert_eq!(kept, json!("[[],[],\"\"]"));
}
