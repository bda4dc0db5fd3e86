//! A machine that is switched off and on again, long after it was let in.

use meetpoint_lab::Process;
use meetpoint_test_support::binary::STEP_TIMEOUT;

use super::{Cluster, run};

#[test]
fn a_laptop_comes_back_until_it_is_locked_out() {
    let cluster = Cluster::start();
    let operate = |args: &[&str]| {
        let mut command = cluster.command(args);
        command.env("MEETPOINT_ADMIN_TOKEN_FILE", cluster.server.data.join("admin-token"));
        command.env("MEETPOINT_SERVER", format!("http://{}", cluster.server.http));
        let output = run(command, b"");
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let token = operate(&["tokens", "create", "--label", "laptops", "--max-uses", "1"]);
    let up = |args: &[&str]| {
        let mut command = cluster.command_at("laptop", &[&["up", "--name"], args].concat());
        Process::spawn("laptop", command.env("MEETPOINT_JOIN_TOKEN", token.trim())).expect("it starts")
    };
    let is_in = |args: &[&str]| {
        let (mut up, offers) = (up(args), format!("{} offers ", args[0]));
        up.expect_line(&offers, STEP_TIMEOUT, |line| line.starts_with(&offers).then_some(()))
            .unwrap_or_else(|error| panic!("{error}"));
        up
    };
    let is_refused = |args: &[&str], why: &str| {
        let mut up = up(args);
        assert_eq!(up.wait(STEP_TIMEOUT).expect("it ends").code(), Some(3), "{why}");
        let said = up.output().to_string();
        assert!(said.contains(why), "{said}");
    };
    is_in(&["laptop"]).terminate().expect("a clean end");
    operate(&["tokens", "revoke", "laptops"]);
    is_in(&["laptop"]).terminate().expect("a clean end");

    // Under another name it has another key, and is told of the one that the cluster knows.
    let key = cluster.data.path().join("laptop/meetpoint/laptop.key");
    let key = key.to_str().expect("UTF-8");
    is_refused(&["notebook"], &format!("--key {key}"));
    let renamed = ["notebook", "--key", key];
    let mut notebook = is_in(&renamed);

    let said = operate(&["tokens", "revoke", "laptops", "--with-nodes"]);
    assert!(said.contains("removed 1 node that joined"), "{said}");
    assert_eq!(notebook.wait(STEP_TIMEOUT).expect("it ends").code(), Some(3));
    is_refused(&renamed, "rejected: removed");
    let nodes = operate(&["nodes"]);
    assert!(nodes.contains("notebook was rejected when joining from 127.0.0.1 (removed)"), "{nodes}");
}
