//! Which pages the server admits, and the errors that the others get.

use meetpoint_lab::Lab;
use meetpoint_test_support::browser::{Browser, ORIGIN, Page};
use meetpoint_test_support::command::shell;
use serde_json::{Value, json};

use super::rig::{Rig, begin_transfer, finish_transfer, script};

/// Returns the error of a `join` that has to fail.
fn join_error(page: &Page, options: &Value) -> Value {
    let fields = "{ kind, code, message, transient }";
    let error = page.eval(&format!("start('alice', {options}).then(() => null, ({fields}) => ({fields}))"));
    assert!(!error.is_null(), "the page has joined");
    error
}

in_each_browser!(default a_private_cluster_admits_only_allowed_origins);
fn a_private_cluster_admits_only_allowed_origins(lab: Lab, browser: Browser) {
    let mut rig = Rig::private(lab);
    let laptop = rig.lab.host_behind(&mut rig.office.gateway).expect("a host");
    let _peer = rig.rust_peer();
    let page = rig.open(browser, &laptop);
    let origin = page.eval("origin");
    let origin = origin.as_str().expect("a string");

    rig.allow_origin("https://app.example.org");
    let error = join_error(&page, &rig.options());
    assert_eq!(error["code"], "origin_not_allowed", "{error}");
    assert_eq!(error["transient"], false, "{error}");
    assert!(error["message"].to_string().contains(origin), "{error}");

    rig.allow_origin(origin);
    page.eval(&format!("start('alice', {})", rig.options()));
    assert_eq!(rig.presence("alice")["page"]["origin"], origin);
    rig.expect_reachable("alice");

    begin_transfer(&page, "speed");
    rig.expect_direct(&page);
    finish_transfer(&page);
}

in_each_browser!(a_private_cluster_relays_for_a_page_without_udp);
fn a_private_cluster_relays_for_a_page_without_udp(lab: Lab, browser: Browser) {
    let mut rig = Rig::private(lab);
    let laptop = rig.lab.host_behind(&mut rig.office.gateway).expect("a host");
    shell(
        &laptop,
        "nft 'table ip firewall { chain inbound { type filter hook input priority 0; \
         meta l4proto udp drop; }; }'",
    );
    let _peer = rig.rust_peer();
    rig.allow_origin(ORIGIN);
    let page = rig.join(browser, &laptop, "alice");

    begin_transfer(&page, "speed");
    rig.expect_relayed(&page);
    finish_transfer(&page);
}

in_each_browser!(a_page_stays_connected_through_an_upgrade_without_a_relay);
fn a_page_stays_connected_through_an_upgrade_without_a_relay(lab: Lab, browser: Browser) {
    let mut rig = Rig::private(lab);
    let laptop = rig.lab.host_behind(&mut rig.office.gateway).expect("a host");
    let _peer = rig.rust_peer();
    rig.allow_origin(ORIGIN);
    let page = rig.join(browser, &laptop, "alice");
    begin_transfer(&page, "speed");

    let seed = json!({ "host": rig.server_host.public_addr(), "port": 8080 }).to_string();
    let (status, body) =
        rig.server.operate(&rig.server_host, "PUT", "/v1/clusters/default/seeds/main", &seed);
    assert_eq!(status, 201, "{body}");

    finish_transfer(&page);
    rig.expect_reachable("alice");
}

in_each_browser!(the_error_for_an_untrusted_certificate_lists_the_likely_causes);
fn the_error_for_an_untrusted_certificate_lists_the_likely_causes(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let page = Page::open(browser, Some(&rig.home.host), &script(), &[]);

    let error = join_error(&page, &rig.options());
    for part in [&rig.server.http.to_string(), "certificate", "origin", "reach", "local network access"] {
        assert!(error["message"].to_string().contains(part), "no {part:?} in {error}");
    }
}

in_each_browser!(the_socket_opens_while_the_module_loads);
fn the_socket_opens_while_the_module_loads(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let page = rig.open(browser, &rig.home.host);

    // The socket is used if the module arrives soon enough, and is replaced otherwise.
    for (event, expires, states) in [("message", false, json!([1])), ("close", true, json!([3, 1]))] {
        page.command("reload");
        page.eval(&format!("startWithSlowDownload({}, '{event}', {expires})", rig.options()));

        assert_eq!(page.eval("sockets.map((socket) => socket.readyState)"), states);
        rig.expect_reachable("alice");
    }
}

in_each_browser!(a_web_worker_joins_and_is_relayed);
fn a_web_worker_joins_and_is_relayed(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let _peer = rig.rust_peer();
    let page = rig.open(browser, &rig.home.host);

    let result = page.eval(&format!("visitFromWorker({})", rig.options()));
    assert_eq!(result, json!({ "echo": "hello", "path": "relayed" }));
}

in_each_browser!(settings_that_a_page_cannot_use_fail_permanently);
fn settings_that_a_page_cannot_use_fail_permanently(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let page = rig.open(browser, &rig.home.host);
    let plain = format!("http://{}", rig.server.http);

    for (name, value, expected) in [
        ("keyFile", "alice.key", "cannot use a key file"),
        ("proxy", plain.as_str(), "cannot use a proxy"),
        ("rootCertificates", "", "cannot use root certificates"),
        ("server", plain.as_str(), "insecureHttp"),
    ] {
        let mut options = rig.options();
        options[name] = value.into();

        let error = join_error(&page, &options);
        assert!(error["message"].to_string().contains(expected), "{error}");
        assert_eq!(error["transient"], false, "{error}");
    }
}
