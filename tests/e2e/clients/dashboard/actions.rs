//! Each change that the dashboard can make is clicked against a real server; its effect and its audit entry are checked by REST.

use std::process::Command;

use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;
use serde_json::json;

use super::operator::{CLUSTER, Operator, word};
use super::{has_browser, server};

fn joined(server: &Server, name: &str, token: &str, args: &[&str]) -> Node {
    let mut node = Node::start(Command::new(meetpoint()), &server.url(), name, Some(token), args);
    node.event("joined");
    node
}

/// A node with a key file, which the registry keeps.
fn machine(server: &Server, name: &str, token: &str) -> Node {
    let key = server.data.with_file_name(format!("{name}.key"));
    joined(server, name, token, &["--echo", "--key", key.to_str().expect("text")])
}

#[test]
fn an_admin_manages_tokens_nodes_and_seeds() {
    if !has_browser("an_admin_manages_tokens_nodes_and_seeds") {
        return;
    }
    let (server, _dir) = server();
    let mut admin = Operator::sign_in(&server, "admin-token");
    let secret = creates_a_token(&mut admin);
    let mut laptop = machine(&server, "laptop", &secret);
    let _others = [
        machine(&server, "desk", &secret),
        joined(&server, "passing", &secret, &["--echo"]),
        machine(&server, "printer", &server.join_token()),
    ];
    locks_out_and_lifts(&mut admin);
    assert_eq!(laptop.exit_code(), Some(3));
    removes_a_node(&mut admin);
    revokes_tokens(&mut admin);
    manages_seeds(&mut admin, &server);
    admin.click("Audit");
    admin.sees("tbody tr", "seed.delete default/second admin from 127.0.0.1");
    admin.sees("tbody", "node.remove default/laptop");
    // A node's page may ask for the node once more after its removal.
    admin.check_console(&[404, 422]);
    is_signed_out_with_a_replaced_token(&mut admin, &server);
}

/// Returns the token.
fn creates_a_token(admin: &mut Operator) -> String {
    admin.click("Tokens");
    admin.click("Create token");
    admin.fill("label", "Ann's <b>");
    admin.fill("uses", "5");
    // A refusal is shown in the dialog, which keeps what was typed.
    admin.fill("pattern", "a b");
    admin.click("Create");
    admin.sees("dialog [role=alert]", "name_pattern");
    admin.fill("pattern", "*");
    let command = r"tokens create --label 'Ann'\''s <b>' --name-pattern '*' --expires-in 86400 --max-uses 5";
    // A second click before the answer creates no second token.
    admin.page.eval("document.querySelector('dialog form').addEventListener('submit', ({ target }) => setTimeout(() => target.requestSubmit()), { once: true })");
    admin.confirm(
        "can add 5 nodes matching * to cluster “default”. The token expires in 1 day",
        command,
        "Create",
    );
    let secret = admin.text("dialog .secret");
    let made = admin.find("join-tokens", "label", "Ann's <b>");
    assert_eq!(made["max_uses"], 5);
    assert_eq!(made["id"], admin.created_token());
    admin.page.press("Escape");
    admin.sees("tbody", "0 of 5");
    admin.page.until("document.activeElement.innerText === 'Create token'");
    // The browser restores the focus before it fires the event that removes the dialog.
    admin.page.until("!document.querySelector('dialog')");
    assert!(!word(&admin.page.eval("document.documentElement.outerHTML")).contains(&secret));
    secret
}

fn locks_out_and_lifts(admin: &mut Operator) {
    let [laptop, passing] = ["laptop", "passing"].map(|name| admin.find("nodes", "name", name));
    let [id, passing, token] = [&laptop["id"], &passing["id"], &laptop["join_token"]].map(word);
    admin.click("Nodes");
    admin.click("laptop");
    admin.click("Lock out");
    // The focus is on "Cancel", so that a key that is pressed once too often changes nothing.
    admin.sees("#effects", "will also be removed: passing.");
    admin.page.press("Enter");
    admin.page.until("!document.querySelector('dialog')");
    admin.click("Lock out");
    admin.confirm(
        "stay in the cluster, but you should invite them again: desk.",
        "revocations add laptop",
        "Lock out",
    );
    let entries = [
        format!("join_token.revoke default/{token}"),
        format!("node.remove default/{id}"),
        format!("node.remove default/{passing}"),
    ];
    admin.is_told("Locked out laptop.", &entries);
    assert_eq!(admin.find("join-tokens", "id", &token)["state"], "revoked");
    assert_eq!(admin.find("revocations", "id", &id)["name"], "laptop");
    admin.sees("section[aria-label=Nodes] header", "2 nodes");

    admin.click("Unblock: laptop");
    admin.confirm("laptop will be allowed to join again", &format!("revocations lift {id}"), "Unblock");
    admin.is_told("Unblocked laptop.", &[format!("node.restore default/{id}")]);
    assert_eq!(admin.find("revocations", "id", &id), json!(null));
}

fn removes_a_node(admin: &mut Operator) {
    let printer = admin.find("nodes", "name", "printer");
    let [id, token] = [&printer["id"], &printer["join_token"]].map(word);
    assert_eq!(printer["version"], env!("CARGO_PKG_VERSION"));
    admin.sees("section[aria-label=Nodes]", std::env::consts::OS);
    admin.click("Manage: printer");
    admin.click("Remove");
    admin.confirm("Its join token will not be revoked", &format!("revocations add {id}"), "Remove");
    admin.is_told("Removed printer.", &[format!("node.remove default/{id}")]);
    admin.sees("section[aria-label='Removed nodes']", "printer");
    assert_eq!(admin.find("join-tokens", "id", &token)["state"], "active");
}

fn revokes_tokens(admin: &mut Operator) {
    let first = admin.find("join-tokens", "state", "active");
    let id = word(&first["id"]);
    admin.click("Tokens");
    admin.click(&format!("Revoke: {}", word(&first["label"])));
    admin.confirm("New nodes will no longer be able to join", &format!("tokens revoke {id}"), "Revoke");
    admin.is_told("Join token revoked.", &[format!("join_token.revoke default/{id}")]);
    assert_eq!(admin.find("join-tokens", "id", &id)["state"], "revoked");

    let desk = admin.find("nodes", "name", "desk");
    let [id, token] = [&desk["id"], &desk["join_token"]].map(word);
    admin.click("Remove nodes: Ann's <b>");
    admin.confirm(
        "until you unblock them: desk.",
        &format!("tokens revoke {token} --with-nodes"),
        "Remove nodes",
    );
    let entries = [format!("join_token.revoke default/{token}"), format!("node.remove default/{id}")];
    admin.is_told("1 node removed", &entries);
    assert_eq!(admin.find("nodes", "name", "desk"), json!(null));
}

fn manages_seeds(admin: &mut Operator, server: &Server) {
    let (second, _dir) = super::server();
    admin.click("Servers and seeds");
    admin.click("Add seed");
    admin.fill("name", " second ");
    admin.fill("host", "127.0.0.1");
    admin.fill("port", &second.http.port().to_string());
    admin.fill("region", "eu");
    admin.confirm(
        "will verify the seed",
        &format!("seeds put second@{} --region eu --relay", second.http),
        "Add",
    );
    admin.is_told("Seed second added.", &["seed.put default/second"]);
    assert_eq!(admin.find("seeds", "name", "second")["port"], second.http.port());
    assert_eq!(admin.find("seeds", "name", "second")["region"], "eu");
    admin.sees("section[aria-label=Server]", "server Open");
    assert_eq!(admin.page.eval("/Lag|Leader|single/.test(document.querySelector('main').innerText)"), false);

    server.operate_here("PATCH", &format!("{CLUSTER}/seeds/second"), r#"{"approved":false}"#);
    admin.new_entries();
    admin.page.eval("dispatchEvent(new Event('online'))");
    admin.click("Approve: second");
    admin.confirm("will become a seed", "seeds approve second", "Approve");
    admin.is_told("Seed second approved.", &["seed.approve default/second"]);
    assert_eq!(admin.find("seeds", "name", "second")["approved"], true);

    admin.click("Delete: second");
    admin.confirm("will no longer be a seed", "seeds delete second", "Delete");
    admin.is_told("Seed second deleted.", &["seed.delete default/second"]);
    assert_eq!(admin.find("seeds", "name", "second"), json!(null));
    admin.page.until("!document.querySelector('[aria-label=Seeds] tbody').innerText.includes('second')");
}

#[test]
fn a_seeds_effect_is_shown_before_and_after_the_change() {
    const TEST: &str = "a_seeds_effect_is_shown_before_and_after_the_change";
    // In the lab, the public address is the server's own machine.
    let Some(lab) = lab_or_skip(TEST).filter(|_| has_browser(TEST)) else { return };
    let steps = || {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::on_loopback(&dir.path().join("data"), &[]);
        let _bob = joined(&server, "bob", &server.join_token(), &[]);
        let mut admin = Operator::sign_in(&server, "admin-token");
        admin.click("Nodes");
        admin.sees("main", "Private only");
        admin.click("Servers and seeds");
        admin.click("Add seed");
        admin.fill("name", "main");
        admin.fill("host", "20.0.0.1");
        admin.click("Dry run");
        admin.sees("#forecast", "1 node (bob) will be rejected");
        admin.check_dialog("seed-dry-run");
        admin.confirm("will verify the seed", "seeds put main@20.0.0.1:8080 --relay", "Add");
        admin.sees("#effects", "1 node (bob) will be rejected");
        admin.check_dialog("seed-added");
        assert_eq!(admin.new_entries(), ["cluster.change default", "seed.put default/main"]);

        admin.click("Close");
        admin.sees("section[aria-label=Seeds]", "relay enabled");
        admin.click("Disable relay: main");
        admin.check_dialog("seed-relay");
        admin.confirm("will be rejected", "seeds put main@20.0.0.1:8080 --relay=false", "Disable");
        admin.is_told("Seed main updated.", &["seed.put default/main", "cluster.change default"]);
        admin.click("Enable relay: main");
        admin.confirm("will relay", "seeds put main@20.0.0.1:8080 --relay", "Enable");
        admin.sees("section[aria-label=Seeds]", "relay enabled");

        // The list of allocations is unavailable until a relay runs.
        admin.check_console(&[409]);
    };
    lab.server().run_in(steps).expect("the machine");
}

/// An open dialog does not outlive its token.
fn is_signed_out_with_a_replaced_token(admin: &mut Operator, server: &Server) {
    admin.click("Tokens");
    admin.click("Create token");
    assert_eq!(server.operate_here("POST", "/v1/api-tokens/admin", r#"{"overlap_s":0}"#).0, 201);
    admin.page.eval("document.querySelector('dialog form')?.requestSubmit()");
    admin.sees("main", "Sign-in failed");
    admin.page.until("!document.querySelector('dialog') && sessionStorage.length === 0");
}

/// Tries a change and a look at the token's storage from a page at another origin.
const OTHER_ORIGIN_SCRIPT: &str = "(async () => {
  await fetch(TARGET, { method: 'POST', mode: 'no-cors', credentials: 'include', body: '{}' }).catch(() => null);
  const tabs = new BroadcastChannel('meetpoint-token');
  const given = new Promise((done) => { tabs.onmessage = ({ data }) => done(data.token); setTimeout(done, 300, null); });
  tabs.postMessage('ask');
  return [await given, sessionStorage.length, document.cookie];
})()";

/// Published sites are at other ports of the dashboard's host, or at other names of its domain.
#[test]
fn viewers_and_other_pages_change_nothing() {
    if !has_browser("viewers_and_other_pages_change_nothing") {
        return;
    }
    let (server, _dir) = server();
    let _bob = machine(&server, "bob", &server.join_token());
    let mut viewer = Operator::sign_in(&server, "viewer-token");
    assert_eq!(viewer.text("#role"), "viewer");
    for (link, shown) in [
        ("Tokens", "Active"),
        ("Published", "Publishing is disabled"),
        ("Servers and seeds", "from the settings"),
        ("Nodes", "bob"),
        ("bob", "Loopback"),
    ] {
        viewer.click(link);
        viewer.sees("main", shown);
        assert_eq!(viewer.page.eval("document.querySelectorAll('main [data-key], main .actions').length"), 0);
    }
    viewer.click("Sign out");
    viewer.page.click("document.querySelector('#token')");
    viewer.page.write(&super::token(&server, "admin-token"));
    viewer.page.press("Enter");
    viewer.sees("main", "Lock out");

    let tokens = format!("http://{}{CLUSTER}/join-tokens", server.http);
    let other = super::fake::serve_blank_page();
    viewer.page.open_tab();
    viewer.page.go(&format!("http://{other}/"));
    viewer.page.until("document.title === 'blank'");
    let found = viewer.page.eval(&OTHER_ORIGIN_SCRIPT.replace("TARGET", &format!("{tokens:?}")));
    assert_eq!(found, json!([null, 0, ""]));
    assert!(viewer.page.asked.contains(&tokens));
    assert_eq!(viewer.new_entries(), [""; 0]);
}
