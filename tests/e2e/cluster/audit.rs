//! The audit log names the member that changes what all members rely on.

use meetpoint_cluster::Quorum;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};

use super::common::members;

#[tokio::test(flavor = "multi_thread")]
async fn destructive_acts_are_audited_with_the_nodes_name() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let log = bea.node().logs().open("orders").await.expect("a log");
    log.append("one").await.expect("stored");
    log.trim_before(2).await.expect("emptied");
    ada.node().logs().open("orders").await.expect("the log").delete().await.expect("deleted");
    bea.set_quorum(Quorum::Members(1)).await.expect("set");
    // Forgetting a decision of one's own is routine.
    ada.node().decide("first", b"commit", &[]).await.expect("decided");
    ada.node().decide("second", b"commit", &["first"]).await.expect("decided");
    bea.node().decide("second", b"abort", &["second"]).await.expect("overwritten");
    let leave = async {
        bea.ending_requested().await.expect("asked");
        bea.stop().await;
    };
    tokio::join!(leave, ada.remove_node("bea")).1.expect("removed");

    let expected = [
        ["bea", "log.trim", "default/orders"],
        ["ada", "log.delete", "default/orders"],
        ["bea", "quorum.set", "default/meetpoint.quorum"],
        ["bea", "decision.forget", "default/second"],
        ["bea", "decision.overwrite", "default/second"],
        ["ada", "member.remove", "default/bea"],
    ];
    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        let (_, audit) = server.operate_here("GET", "/v1/audit", "");
        let entries = audit["items"].as_array().into_iter().flatten();
        let acts: Vec<_> = entries
            .filter_map(|entry| {
                Some([entry["detail"]["by"].as_str()?, entry["action"].as_str()?, entry["target"].as_str()?])
            })
            .collect();
        (acts == expected).then_some(()).ok_or_else(|| format!("{acts:?}"))
    });
}
