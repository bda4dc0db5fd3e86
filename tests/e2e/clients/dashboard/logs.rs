//! Logs at the dashboard of a real server: their state, a group's dead letters, and deleting.

use meetpoint::Node;
use meetpoint::logs::GroupSettings;
use serde_json::json;

use super::operator::{CLUSTER, Operator};
use super::{has_browser, server};

#[test]
fn an_admin_decides_on_failed_entries() {
    if !has_browser("an_admin_decides_on_failed_entries") {
        return;
    }
    let (server, _dir) = server();
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let node = Node::builder(server.url()).name("shop").join_token(server.join_token()).start().await;
        let node = node.expect("it joins");
        let orders = node.logs().open("orders").await.expect("a log");
        let billing = orders.group_with("billing", GroupSettings::default().max_failures(1)).await;
        let mut billing = billing.expect("a group");
        for _ in 0..3 {
            orders.append("1 apple").await.expect("an entry");
            billing.next().await.expect("a job").fail("<b>no price</b>").await.expect("a failure");
        }
        node.leave().await;
    });
    let mut admin = Operator::sign_in(&server, "admin-token");
    admin.click("Logs");
    admin.sees("section[aria-label=Logs]", "orders 3 3 117 B");
    admin.sees("section[aria-label='Consumer groups']", "orders / billing 0 0 0 3 0");
    let (status, _) =
        server.operate_here("POST", &format!("{CLUSTER}/logs/orders/entries"), r#"{"text": "x"}"#);
    assert_eq!(status, 200);
    admin.page.until(r"/[1-9]\/s/.test(document.querySelector('section[aria-label=Logs] tbody').innerText)");

    admin.click("3 dead letters for billing in orders");
    admin.sees("section[aria-label=Entries]", "2 1 <b>no price</b>");
    admin.click("Dismiss: entry 2");
    admin.confirm("mark entry 2 as processed", "log dismiss orders billing 2", "Dismiss");
    admin.is_told("Dismissed entry 2.", &["log.dismiss default/orders"]);
    admin.click("Retry all");
    admin.confirm("after 1 failure", "log retry orders billing --all", "Retry");
    admin.is_told("all dead letters for redelivery to billing", &["log.retry default/orders"]);
    admin.sees("main", "This consumer group has no dead letters.");

    admin.click("Logs");
    admin.sees("section[aria-label='Consumer groups']", "orders / billing 3 None 0 0 0");
    admin.click("Delete: group billing in orders");
    admin.confirm(
        "progress of billing in log orders will be lost",
        "log delete-group orders billing",
        "Delete",
    );
    admin.is_told("Deleted consumer group billing.", &["log.delete_group default/orders"]);
    admin.click("Delete: log orders");
    admin.confirm("only be recovered from a backup", "log delete orders", "Delete");
    admin.is_told("Deleted log orders.", &["log.delete default/orders"]);
    assert_eq!(admin.find("logs", "name", "orders"), json!(null));
    admin.check_console(&[]);
}
