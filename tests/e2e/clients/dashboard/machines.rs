//! New machines at the dashboard of a real server: inviting, approving, denying and renaming them.

use meetpoint_lab::Process;
use meetpoint_test_support::binary::Server;
use serde_json::json;

use super::operator::{Operator, word};
use super::{command_at, has_browser, server, up};

#[test]
fn an_admin_invites_approves_and_renames_machines() {
    if !has_browser("an_admin_invites_approves_and_renames_machines") {
        return;
    }
    let (server, _dir) = server();
    let mut admin = Operator::sign_in(&server, "admin-token");
    invites_and_withdraws(&mut admin, &server);
    let _nas = approves_and_denies(&mut admin, &server);
    renames(&mut admin);
    // The temporary node of `login` may be gone before the page reads it.
    admin.check_console(&[404, 409, 422]);
}

/// Returns the id of the invitation.
fn invite(admin: &mut Operator, server: &Server) -> String {
    admin.click("Invite machine");
    admin.fill("url", &server.url());
    admin.fill("offers", "ssh=22, web=80");
    let command = format!("invite --url {} --offer ssh=22 --offer web=80", server.url());
    admin.confirm("used once and expires in 10 min", &command, "Create invitation");
    admin.sees("dialog .install", "--offer ssh=22 --offer web=80");
    admin.created_token()
}

fn invites_and_withdraws(admin: &mut Operator, server: &Server) {
    invite(admin, server);
    admin.check_dialog("invitation");
    // The QR code begins with a finder pattern of seven modules, inside a quiet zone of four.
    admin.page.until("document.querySelector('dialog .qr path').getAttribute('d').startsWith('M4 4h7v1')");
    let line = admin.text("dialog .login");
    let words: Vec<&str> = line.split(' ').skip(1).collect();
    let login = command_at(server, "laptop", &words).output().expect("it runs");
    assert!(login.status.success(), "{login:?}");
    admin.sees("dialog [role=status]", "laptop joined cluster “default”");
    assert_eq!(admin.page.eval("document.querySelectorAll('dialog pre, dialog .qr').length"), 0);
    admin.click("Close");

    let id = invite(admin, server);
    admin.click("Revoke invitation");
    admin.confirm("will stop working", &format!("tokens revoke {id}"), "Revoke");
    admin.is_told("Invitation revoked.", &[format!("join_token.revoke default/{id}")]);
    assert_eq!(admin.find("join-tokens", "id", &id)["state"], "revoked");
}

/// Returns the approved machine.
fn approves_and_denies(admin: &mut Operator, server: &Server) -> Process {
    admin.click("Tokens");
    admin.click("Create token");
    admin.fill("uses", "2");
    admin.click("Require approval for each machine");
    admin.confirm(
        "until you approve them",
        "tokens create --expires-in 86400 --max-uses 2 --approval",
        "Create",
    );
    let token = admin.text("dialog .secret");
    admin.created_token();
    admin.click("Close");
    admin.click("Overview");
    let [nas, _stranger] = ["nas", "stranger"].map(|name| up(server, name, &token, &[]));
    admin.click("2 machines are waiting for approval");

    let [id, other] = ["nas", "stranger"].map(|name| word(&admin.find("pending", "name", name)["id"]));
    admin.click("Approve: nas");
    admin.confirm(&format!("displays the ID {}.", &id[..8]), &format!("nodes approve {id}"), "Approve");
    admin.is_told("Approved nas.", &[format!("node.approve default/{id}")]);

    admin.click("Deny: stranger");
    admin.confirm("stranger is requesting to join from 127.0.0.1", &format!("nodes deny {other}"), "Deny");
    admin.is_told("Denied the request from stranger.", &[format!("node.deny default/{other}")]);
    admin.sees("section[aria-label='Removed nodes']", "stranger");
    admin.sees("section[aria-label=Nodes]", "nas Online");
    assert_eq!(admin.find("pending", "id", &other), json!(null));
    nas
}

fn renames(admin: &mut Operator) {
    let id = word(&admin.find("nodes", "name", "nas")["id"]);
    admin.click("nas");
    admin.click("Rename");
    admin.fill("name", "the attic");
    admin.click("Rename");
    admin.sees("dialog [role=alert]", "contain only ASCII letters");
    admin.fill("name", "attic");
    admin.confirm(
        "refer to nas. Otherwise, they will apply to the next node",
        "nodes rename nas attic",
        "Rename",
    );
    admin.is_told("Renamed nas to attic.", &[format!("node.rename default/{id}")]);
    assert_eq!(admin.find("nodes", "id", &id)["name"], "attic");
    admin.sees("h1", "attic");
    admin.sees("section[aria-label=Events]", "nas was renamed to attic");
    admin.click("Replace");
    admin.confirm("The old machine will be locked out", "nodes replace attic", "Replace");
    admin.sees("dialog [role=alert]", "log in on the new machine as attic");
    admin.click("Cancel");
}
