//! Publishing at the dashboard of a real server: who may, what is published, and the release of an address.

use meetpoint_test_support::binary::Server;
use meetpoint_test_support::port::free_port;
use serde_json::json;

use super::operator::{Operator, word};
use super::{has_browser, up};
use crate::common::publishing::Ingress;

const ADDRESSES: &str = "section[aria-label=Addresses]";

#[test]
fn an_admin_decides_who_may_publish() {
    if !has_browser("an_admin_decides_who_may_publish") {
        return;
    }
    let ingress = Ingress::new();
    let dir = tempfile::tempdir().expect("a directory");
    let flags = ingress.flags();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let server = Server::on_loopback(&dir.path().join("data"), &flags);
    let offer = format!("web={}", free_port());
    let mut home = up(&server, "home", &server.join_token(), &["--offer", &offer, "--publish", "web=photos"]);
    let mut admin = Operator::sign_in(&server, "admin-token");
    admin.click("Nodes");
    admin.sees("section[aria-label=Nodes]", "home Online");
    let id = word(&admin.find("nodes", "name", "home")["id"]);

    admin.click("Published");
    admin.sees("main", "subdomains of example.test");
    admin.click("Allow publishing");
    admin.page.until("document.activeElement.name === 'publisher'");
    admin.page.press("ArrowDown");
    admin.fill("addresses", "photos");
    admin.confirm(
        "allows home to publish services on photos",
        "publish allow home --address photos",
        "Allow",
    );
    admin.is_told("Saved the publishing permission for home.", &[format!("publisher.put default/{id}")]);
    admin.sees(ADDRESSES, "photos.example.test home:web Online Public");

    admin.click("Edit: home");
    admin.fill("most", "3");
    let command = "publish allow home --address photos --max-addresses 3 --max-connections 4096";
    admin.confirm("exposed to the public internet", command, "Save");
    admin.is_told("Saved the publishing permission for home.", &[format!("publisher.put default/{id}")]);
    assert_eq!(admin.find("publishers", "publisher", &id)["max_addresses"], 3);

    home.terminate().expect("it ends");
    admin.click("Release: photos.example.test");
    admin.confirm("no longer be reserved for home", "publish release photos.example.test", "Release");
    admin.is_told("Released photos.example.test.", &["publication.release default"]);
    admin.sees(ADDRESSES, "Nothing is published");

    admin.click("Revoke: home");
    admin.confirm("visitors will be disconnected", "publish deny home", "Revoke");
    admin.is_told("Revoked the publishing permission for home.", &[format!("publisher.remove default/{id}")]);
    assert_eq!(admin.find("publishers", "publisher", &id), json!(null));
    // This server has no relay whose allocations could be listed.
    admin.check_console(&[409]);
}
