//! The Rooms page, with a real server and real members.

use meetpoint::{Node, Room};
use meetpoint_test_support::binary::Server;

use super::operator::Operator;
use super::{check_access, check_width, has_browser, pictures, server};
use crate::common::nodes::soon;

/// A name that has a special meaning in HTML, in URLs and on a command line.
const TITLE: &str = "-<b>Friday</b> night? 100% #会議+&";

async fn enter(server: &Server, name: &str, room: &str) -> (Node, Room) {
    let builder = Node::builder(server.url()).name(name).join_token(server.token_with_tag("Domain Users"));
    let node = builder.start().await.expect("it joins");
    let room = soon("the room", node.room(room)).await.expect("it enters");
    (node, room)
}

async fn expect_removal(room: &mut Room, reason: &str) {
    let error = loop {
        if let Err(error) = soon("the removal", room.next()).await {
            break error;
        }
    };
    assert!(error.to_string().contains(reason), "{error}");
}

fn check_page(admin: &mut Operator<'_>, name: &str) {
    check_width(&mut admin.page, name);
    check_access(&mut admin.page, name);
    admin.page.picture(&pictures().join(format!("{name}-desk-light.png")));
    admin.check_dialog(name);
}

#[test]
fn an_admin_removes_a_member_and_closes_a_room() {
    if !has_browser("an_admin_removes_a_member_and_closes_a_room") {
        return;
    }
    let (server, _dir) = server();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (ann, mut of_ann) = runtime.block_on(enter(&server, "ann", TITLE));
    let _bob = runtime.block_on(enter(&server, "bob", TITLE));
    let (_eve, mut of_eve) = runtime.block_on(enter(&server, "eve", ".."));
    let _long = runtime.block_on(enter(&server, "max", &"w".repeat(255)));

    let mut admin = Operator::sign_in(&server, "admin-token");
    admin.sees("main", &format!("entered room {}", "w".repeat(255)));
    check_width(&mut admin.page, "room events");
    admin.click("Rooms");
    admin.sees("section[aria-label=Rooms]", &format!("{TITLE} 2"));
    check_page(&mut admin, "rooms");
    admin.click(TITLE);
    admin.sees("main", "ann – Domain Users");
    check_page(&mut admin, "room");

    admin.click("Remove: ann");
    admin.fill("reason", "spam & eggs");
    let command = format!("rooms remove '{TITLE}' {} --reason 'spam & eggs'", ann.id());
    admin.confirm("will not let it return", &command, "Remove");
    admin.is_told("Removed ann", &[format!("room.remove default/{TITLE}")]);
    admin.sees("main", "1 member");
    runtime.block_on(expect_removal(&mut of_ann, "spam & eggs"));

    admin.click("Rooms");
    admin.click("Close: ..");
    admin.confirm("All members will leave", "rooms close ..", "Close room");
    admin.is_told("Room closed.", &["room.close default/.."]);
    admin.sees("main", "2 rooms");
    runtime.block_on(expect_removal(&mut of_eve, "room_closed"));
    admin.check_console(&[]);
}
