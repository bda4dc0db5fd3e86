//! The commands of a machine use the node that `meetpoint up` runs there.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;

use meetpoint_test_support::poll::wait_until;

use super::{Cluster, ask, backwards, forward, run, serve};

#[test]
fn commands_use_the_node_of_their_machine() {
    let cluster = Cluster::start();
    let wait = serve(|mut stream| drop(stream.read_to_end(&mut Vec::new())));
    let offers = format!("back={},wait={wait}", serve(backwards));
    let inbox = cluster.data.path().join("inbox");
    // Only the laptop may use the offers.
    let mut home = vec!["--offer", &offers, "--allow", "back=laptop,wait=tag:family"];
    let folder = inbox.display().to_string();
    home.extend(["--inbox", &folder, "--accept-from", "laptop"]);
    let _home = cluster.up("home", &home);
    let mut laptop = cluster.up("laptop", &["--tag", "family"]);
    let at_laptop = |args: &[&str], input: &[u8]| {
        let output = run(cluster.command_at("laptop", args), input);
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };

    let text: Vec<u8> = (0..3_000_000u32).map(|at| (at ^ (at >> 9)) as u8).collect();
    assert!(at_laptop(&["pipe", "home:back"], &text).iter().rev().eq(&text));
    let file = cluster.data.path().join("film.mp4");
    std::fs::write(&file, &text).expect("a file");
    at_laptop(&["send", &file.display().to_string(), "home"], b"");
    assert_eq!(std::fs::read(inbox.join("film.mp4")).expect("it is there"), text);

    let (_waiting, addr) = forward(cluster.command_at("laptop", &["forward", "home:wait", "0"]), "home:wait");
    let open = TcpStream::connect(addr).expect("it listens");
    let used = r#"[{"name":"back","used_by":[]},{"name":"wait","used_by":["laptop"]}]"#;
    let is_used = || at_laptop(&["offers", "home", "--json"], b"").trim_ascii() == used.as_bytes();
    wait_until(is_used, || "the laptop does not use the offer".to_owned());
    drop(open);
    // A machine's own offers are asked for by a node of the command's own.
    assert_eq!(at_laptop(&["offers", "laptop", "--json"], b""), b"[]\n");

    let (_forward, addr) = forward(cluster.command_at("laptop", &["forward", "home:back", "0"]), "home:back");
    assert_eq!(ask(addr, "early"), "ylrae");
    let wrong = run(cluster.command_at("laptop", &["pipe", "home:ssh"]), b"x");
    let why = String::from_utf8_lossy(&wrong.stderr);
    assert!(
        wrong.status.code() == Some(1)
            && why.contains("home does not offer ssh to laptop (available offers: back"),
        "{why}"
    );
    laptop.terminate().expect("it ends");
}

/// The command then joins with a node of its own.
#[test]
fn a_forwarded_port_outlives_the_node_of_its_machine() {
    let cluster = Cluster::start();
    let _home = cluster.up("home", &["--offer", &format!("back={}", serve(backwards))]);
    let mut laptop = cluster.up("laptop", &[]);
    let (_forward, addr) = forward(cluster.command_at("laptop", &["forward", "home:back", "0"]), "home:back");
    assert_eq!(ask(addr, "one"), "eno");
    laptop.terminate().expect("it ends");
    assert_eq!(ask(addr, "two"), "owt");
}

/// To the other side, half of a text must not look like the whole.
#[test]
fn a_killed_command_resets_its_connection() {
    let cluster = Cluster::start();
    let (told, ends) = std::sync::mpsc::channel();
    let port = serve(move |mut stream| {
        let mut text = [0; 4];
        stream.read_exact(&mut text).expect("the first half");
        stream.write_all(&text).expect("it is read");
        told.send(stream.read(&mut text).is_err()).expect("the test waits");
    });
    let _home = cluster.up("home", &["--offer", &format!("half={port}")]);
    let _laptop = cluster.up("laptop", &[]);
    let mut pipe = cluster.command_at("laptop", &["pipe", "home:half"]);
    let mut pipe = pipe.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    pipe.stdin.as_mut().expect("a pipe").write_all(b"half").expect("it reads");
    pipe.stdout.as_mut().expect("a pipe").read_exact(&mut [0; 4]).expect("it has arrived");
    pipe.kill().expect("SIGKILL");
    pipe.wait().expect("it ends");
    assert!(ends.recv().expect("the stream ends"), "that is no regular end");
}
