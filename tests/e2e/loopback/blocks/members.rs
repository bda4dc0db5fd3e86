//! Blocks among the members of a cluster, whose founder keeps the directory.

use meetpoint_cluster::Cluster;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use tokio::time::timeout;

use crate::common::member_process::SECRET;

#[tokio::test(flavor = "multi_thread")]
async fn a_member_gets_a_block_from_another_one() {
    let folder = tempfile::tempdir().expect("a directory");
    let (film, copy) = (folder.path().join("film"), folder.path().join("copy"));
    std::fs::write(&film, "a film").expect("a file");
    let ada = Cluster::builder("ada").host("127.0.0.1").port(0).secret(SECRET).temporary_data();
    let ada = ada.start().await.unwrap_or_else(|error| panic!("{error}"));
    let seed = ada.members()[0].metadata["seed"].clone();
    let bea = Cluster::builder("bea").host("127.0.0.1").secret(SECRET).seed(seed).start().await;
    let bea = bea.unwrap_or_else(|error| panic!("{error}"));

    ada.directory().share("films/1", &film).await.expect("a file");
    ada.directory().flush().await.expect("it is acknowledged");
    let fetched = timeout(STEP_TIMEOUT, bea.directory().fetch("films/1", &copy)).await.expect("in time");
    assert_eq!(fetched.expect("the film").name, "ada");
    assert_eq!(std::fs::read(&copy).expect("a file"), b"a film");
}
