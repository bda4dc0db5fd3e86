//! A page that verifies its peers, against a dishonest server.

use meetpoint_test_support::binary::Server;
use meetpoint_test_support::browser::{Browser, ORIGIN, Page};
use meetpoint_test_support::passes::{ROOM, public_key};
use serde_json::{Value, json};

use super::rig::script;
use crate::common::dishonest::Attack;

fn observe(page: &Page, server: &Server, is_verifying: bool) -> Value {
    let mut options = json!({
        "server": format!("http://{}", server.http),
        "name": "alice",
        "joinToken": server.join_token(),
        "postQuantum": "require",
    });
    if is_verifying {
        options["trustIssuer"] = public_key().into();
    }

    page.eval(&format!(
        "meetpoint.join({options}).then(async (node) => {{
            const members = (await node.room('{ROOM}')).members.map(({{ name }}) => name);
            const owner = await node.connect('bob').then(({{ peer }}) => peer.owner, ({{ code }}) => code);
            await node.leave();
            return [owner, members];
        }})"
    ))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dishonest_server_only_deceives_pages_that_trust_it() {
    if !Browser::Chromium.is_available_for(module_path!()) {
        return;
    }
    let page = Page::open(Browser::Chromium, None, &script(), &[]);

    for attack in Attack::ALL.into_iter().rev() {
        let data = tempfile::tempdir().expect("a directory");
        let server = Server::on_loopback(data.path(), &["--allow-origin", ORIGIN]);
        let _impostor = attack.stage(&server).await;

        for is_verifying in [true, false] {
            assert_eq!(observe(&page, &server, is_verifying), attack.expected(is_verifying), "{attack:?}");
        }

        // From now on, the server's time is two hours behind the page's, so Bob's pass has expired.
        if attack == Attack::None {
            page.eval("void (Date.now = ((now) => () => now() + 7_200_000)(Date.now))");
            assert_eq!(observe(&page, &server, true), json!(["untrusted_peer", []]));
            assert_eq!(observe(&page, &server, false), attack.expected(false));
        }
    }
}
