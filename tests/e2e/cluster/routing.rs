//! The routing strategies, with members that are separate processes.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::process::Command;
use std::sync::Arc;

use meetpoint_cluster::{Call, Cluster, Strategy};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::port::free_port;
use tokio::time::timeout;

use crate::common::member_process::{self, SECRET, SERVICE_VARIABLE};

/// The name of each member, and its rack and capacity. The caller is in the rack `near`.
const MEMBERS: [(&str, &str); 3] = [("ada", "near,1"), ("bea", "far,1"), ("cid", "far,8")];
const CALLS: usize = 300;

/// Returns how many calls each member gets.
async fn shares(caller: &Cluster, strategy: Strategy) -> [usize; 3] {
    caller.set_routing_strategy(strategy);

    let mut shares = [0; 3];
    for _ in 0..CALLS {
        let Ok(response) = caller.call("who", "").await else { continue };
        shares[MEMBERS.iter().position(|(name, _)| response == name).unwrap()] += 1;
    }
    shares
}

#[tokio::test(flavor = "multi_thread")]
async fn each_strategy_distributes_calls_as_documented() {
    let data = tempfile::tempdir().unwrap();
    let port = free_port();
    let builder = Cluster::builder("caller").host("127.0.0.1").port(port).secret(SECRET).temporary_data();
    let caller = builder.config(member_process::config()).start().await.unwrap();
    let described = caller.describe(|details| {
        details.datacenter = Some("main".to_owned());
        details.rack = Some("near".to_owned());
    });
    described.await.unwrap();

    let seeds = format!("caller@127.0.0.1:{port}");
    let _processes = MEMBERS.map(|(name, details)| {
        let command = Command::new(member_process::program());
        let settings = [(SERVICE_VARIABLE, details), ("CLUSTER_BIND_IP", "127.0.0.1")];
        tokio::task::block_in_place(|| member_process::start(command, name, &seeds, &settings, data.path()))
    });
    let is_even = async {
        while shares(&caller, Strategy::RoundRobin).await != [CALLS / 3; 3] {
            tokio::task::yield_now().await;
        }
    };
    timeout(STEP_TIMEOUT, is_even).await.unwrap();

    assert_eq!(shares(&caller, Strategy::Locality).await, [CALLS, 0, 0]);
    let [ada, bea, cid] = shares(&caller, Strategy::Weighted).await;
    assert!(ada > 0 && bea > 0 && cid > 2 * (ada + bea), "{ada} {bea} {cid}");

    // Ada now gets calls that never complete.
    let ada = caller.alive().into_iter().find(|member| member.name == "ada").unwrap().id;
    caller.set_routing_strategy(Strategy::Own(Arc::new(move |members| {
        members.iter().position(|member| member.id == ada).unwrap()
    })));
    let held = (0..20).map(|_| caller.call_with(Call::new("who", "hold").within(10 * STEP_TIMEOUT)));
    let mut held = Box::pin(futures_util::future::join_all(held));
    assert!(tokio::task::unconstrained(async { futures_util::poll!(&mut held) }).await.is_pending());

    let [ada, bea, cid] = shares(&caller, Strategy::LeastConnections).await;
    assert!(ada == 0 && bea > 0 && bea + cid == CALLS, "{ada} {bea} {cid}");

    // Both of the random choices fall on Ada for one call in nine.
    let [ada, ..] = shares(&caller, Strategy::TwoChoices).await;
    assert!((1..CALLS / 4).contains(&ada), "{ada}");

    let [ada, bea, cid] = shares(&caller, Strategy::Adaptive).await;
    assert!(ada < CALLS / 4 && ada + bea + cid == CALLS, "{ada} {bea} {cid}");
}
