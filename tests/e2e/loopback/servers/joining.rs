//! Nodes that are given one of several servers.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use meetpoint::{Event, Node};
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::poll::wait_until;
use tokio::time::timeout;

use super::Servers;
use crate::loopback::polling::{assert_meet, listen};

/// A TCP proxy that stalls a node's two attempts to open a WebSocket, after their TLS handshakes.
/// Long polling opens on the connection between them.
fn stalling_proxy(server: SocketAddr) -> String {
    let at = listen(move |number, mut client| {
        let mut onward = TcpStream::connect(server)?;
        let (mut from, mut to) = (onward.try_clone()?, client.try_clone()?);
        std::thread::spawn(move || io::copy(&mut from, &mut to));
        if !matches!(number, 0 | 2) {
            return io::copy(&mut client, &mut onward).map(drop);
        }
        let mut hello = [0; 4096];
        let len = client.read(&mut hello)?;
        onward.write_all(&hello[..len])?;
        io::copy(&mut client, &mut io::sink()).map(drop)
    });
    format!("https://{at}")
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_poll_through_a_follower_and_outlive_the_server_that_they_were_given() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let first = &servers.running[0];
    for (number, http) in servers.http.iter().enumerate().skip(1) {
        servers.must_operate(&["seeds", "put", &format!("server{number}@{http}")]);
    }
    let token = first.join_token();
    let secret = servers.must_operate(&["secrets", "create"]);
    let follower = servers.running[1].http;
    let (pinned, proven) = tokio::join!(
        Node::builder(stalling_proxy(follower)).name("pinned").join_token(&token).start(),
        Node::builder(stalling_proxy(follower))
            .name("proven")
            .cluster_secret(secret["value"].as_str().expect("a text"))
            .start(),
    );
    let (pinned, proven) = (pinned.expect("it joins"), proven.expect("it joins"));
    assert_meet(&pinned, &proven).await;
    for text in [pinned.explain("proven"), proven.explain("pinned")] {
        assert!(text.contains("long polling"), "{text}");
    }

    let home = servers.folder.path().join("home");
    let command = |args: &[&str]| {
        let mut command = Command::new(meetpoint());
        command.env("XDG_CONFIG_HOME", &home).args(args);
        command
    };
    succeeds(&mut command(&["login", &first.url(), "--join-token", &token, "--name", "laptop"]));
    let node = Node::builder(first.url()).name("lone").join_token(&token).start().await.expect("it joins");
    let mut events = node.events();
    servers.running.remove(0).process.kill().expect("SIGKILL");
    let back = async { while !matches!(events.next().await, Some(Event::Joined { again: true, .. })) {} };
    timeout(STEP_TIMEOUT, back).await.expect("another server takes the node");
    // The stored login has the other servers too.
    let _up = started(&mut command(&["up", "--offer", "web=1"]), "laptop offers");
}

#[test]
fn up_without_a_login_restarts_while_the_server_in_its_flags_is_down() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let first = &servers.running[0];
    servers.must_operate(&["seeds", "put", &format!("second@{}", servers.http[1])]);

    let home = servers.folder.path().join("home");
    let mut up = Command::new(meetpoint());
    up.env("XDG_CONFIG_HOME", &home).args(["up", "--name", "laptop", "--offer", "web=1"]);
    up.args(["--rendezvous", &first.url(), "--join-token", &first.join_token()]);
    let mut running = started(&mut up, "laptop offers");
    wait_until(|| home.join("meetpoint/servers.json").exists(), || running.output().to_string());
    running.terminate().expect("a clean exit");

    servers.kill(0);
    let _running = started(&mut up, "laptop offers");
}
