//! The conformance suite of `sdk/js/tests`. `tests/scripts/languages` runs it in Node.js.

use meetpoint_lab::Lab;
use meetpoint_test_support::browser::Browser;
use meetpoint_test_support::passes::{HOUR, ISSUER_PATH, issuer, sign};

use super::rig::Rig;

in_each_browser!(default the_suite_passes);
fn the_suite_passes(lab: Lab, browser: Browser) {
    let rig = Rig::public(lab);
    let (status, response) = rig.server.operate(&rig.server_host, "PUT", ISSUER_PATH, &issuer());
    assert!(status < 300, "{response}");

    let page = rig.open(browser, &rig.home.host);
    page.eval(&format!(
        "import('/suite/conformance.js').then((suite) => {{
            window.events = [];
            const pass = (id) => new Promise((resolve) => events.push({{ id, resolve }}));
            const log = (line) => events.push({{ line }});
            window.results = suite.run(meetpoint, {{ ...{}, pass, log }});
            results.finally(() => events.push({{}}));
        }})",
        rig.options()
    ));

    // The suite requests passes and reports its progress. An empty event means that it is done.
    loop {
        page.until("events.length");
        let event = page.eval("window.current = events.shift()");
        if let Some(id) = event["id"].as_str() {
            let pass = sign(id.parse().expect("a node ID"), "anna", HOUR);
            page.eval(&format!("current.resolve('{pass}')"));
        } else if let Some(line) = event["line"].as_str() {
            println!("{line}");
        } else {
            break;
        }
    }

    let results = page.eval("results");
    let results = results.as_array().expect("a list");
    let failures: Vec<_> = results.iter().filter(|result| !result["error"].is_null()).collect();
    assert!(!results.is_empty() && failures.is_empty(), "{failures:#?}\n{}", page.console());
}
