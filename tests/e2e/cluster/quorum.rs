//! Changes of the quorum rule, with a real registry.

use std::time::Duration;

use meetpoint_cluster::{Cluster, Event, Quorum};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::{sleep, timeout};

use super::common::{members, start};

/// The rule that the member goes by alone.
async fn rule(member: &Cluster) -> Quorum {
    loop {
        match member.quorum() {
            Some(status) if status.previous.is_none() => return status.rule,
            _ => sleep(Duration::from_millis(10)).await,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_have_one_order_and_outlive_all_members() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let [ada, bea] = members(&server, ["ada", "bea"]).await;
    let steps = async {
        let mut watch = bea.watch();
        let with_bea: Quorum = "with bea".parse().expect("a rule");
        let (first, second) = tokio::join!(ada.set_quorum(Quorum::Members(2)), bea.set_quorum(with_bea));
        assert!(first.is_ok() && second.is_ok(), "{first:?} {second:?}");
        let mut begun = Vec::new();
        while begun.len() < 2 {
            if let Some(Event::QuorumRule { rule, previous: Some(previous) }) = watch.next().await {
                begun.push((previous, rule));
            }
        }
        assert_eq!((&begun[0].0, &begun[1].0), (&Quorum::Majority, &begun[0].1));
        let last = &begun[1].1;
        assert_eq!((&rule(&ada).await, &rule(&bea).await), (last, last));

        tokio::join!(ada.stop(), bea.stop());
        let cleo = start(&server, "cleo").await;
        assert_eq!(&rule(&cleo).await, last);
        assert!(!cleo.has_quorum(), "alone it would be a majority");
        cleo.set_quorum(Quorum::Majority).await.expect("a change needs no quorum");
        assert!(cleo.has_quorum());
        cleo.stop().await;
    };
    timeout(STEP_TIMEOUT, steps).await.expect("in time");
}
