//! Tests the test server, and runs the Rust code of the testing guide.
#![allow(clippy::unwrap_used, reason = "tests")]

#[allow(unreachable_pub, reason = "the guide presents this module as a library")]
mod guide;
mod hub;
mod messages;
mod server;

#[test]
fn the_guide_contains_exactly_the_tested_code() {
    let page = include_str!("../../../../docs/guides/testing.md").replace('\r', "");
    let blocks = page.split("```rust\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    let tested = [include_str!("guide.rs"), include_str!("guide/tests.rs")];

    assert_eq!(blocks.collect::<Vec<_>>().join("\n"), tested.join("\n").replace('\r', ""));
}
