//! How members find the founder, and what happens if several seeds are configured to be it.

use std::time::Duration;

use meetpoint_cluster::{Cluster, Problem, StartError};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::port::free_port;
use tokio::time::{sleep, timeout};

use crate::common::member_process::SECRET;

/// Starts the first of these seeds, with all of them as its list.
async fn start(seeds: &[(&str, u16)]) -> Result<Cluster, StartError> {
    let (name, port) = seeds[0];
    let builder = Cluster::builder(name).host("127.0.0.1").port(port).secret(SECRET).temporary_data();
    builder.seeds(seeds.iter().map(|(name, port)| format!("{name}@127.0.0.1:{port}"))).start().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_joins_the_cluster_that_another_one_has_founded() {
    let [ada, bea] = ["ada", "bea"].map(|name| (name, free_port()));

    let _founder = start(&[ada, bea]).await.unwrap();
    let second = start(&[bea, ada]).await.unwrap();
    assert_eq!(second.alive().len(), 2);

    let copy = start(&[ada, bea]).await;
    assert!(matches!(copy, Err(StartError::NameTaken(_))), "{copy:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_founder_reports_a_second_one() {
    let [ada, bea] = ["ada", "bea"].map(|name| (name, free_port()));
    let founder = start(&[ada, bea]).await.unwrap();
    let _second = start(&[bea]).await.unwrap();

    let is_about_bea =
        |problem: &Problem| matches!(problem, Problem::SecondFounder(seed) if seed.contains("bea"));
    let reported = async {
        while !founder.health_check().iter().any(is_about_bea) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(STEP_TIMEOUT, reported).await.unwrap();
}

/// A silent seed makes the newcomers probe the second one before they use it.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_seed_names_the_founder_after_a_probe() {
    let [ada, bea] = ["ada", "bea"].map(|name| (name, free_port()));
    let _founder = start(&[ada]).await.unwrap();
    let second = Cluster::builder("bea").host("127.0.0.1").port(bea.1).secret(SECRET);
    let _second = second.seed(format!("ada@127.0.0.1:{}", ada.1)).start().await.unwrap();

    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let seeds = [format!("silent@{}", silent.local_addr().unwrap()), format!("bea@127.0.0.1:{}", bea.1)];
    let newcomers = (0..6).map(|number| {
        Cluster::builder(format!("new{number}")).host("127.0.0.1").secret(SECRET).seeds(&seeds).start()
    });
    futures_util::future::try_join_all(newcomers).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_reports_that_two_of_its_seeds_are_founders() {
    let [ada, bea] = ["ada", "bea"].map(|name| (name, free_port()));
    let _founders = [start(&[ada]).await.unwrap(), start(&[bea]).await.unwrap()];

    let seeds = [ada, bea].map(|(name, port)| format!("{name}@127.0.0.1:{port}"));
    let member = Cluster::builder("cid").host("127.0.0.1").secret(SECRET).seeds(seeds).start().await.unwrap();

    let reported = async {
        while !member.health_check().iter().any(|problem| matches!(problem, Problem::SecondFounder(_))) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(STEP_TIMEOUT, reported).await.unwrap();
}
