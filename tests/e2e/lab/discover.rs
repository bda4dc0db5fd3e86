//! Nodes without a configured server discover one, which still has to prove its identity.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::thread;

use meetpoint_lab::{Lab, NatKind, Process};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;

fn node(server: &Server, args: &[&str]) -> Node {
    Node::of_servers(Command::new(meetpoint()), "subject", Some(&server.join_token()), args)
}

/// Asserts that the node joins this server, and has discovered it from this source.
fn joins(mut node: Node, server: &Server, heard_from: &str) {
    let joined = node.event("joined");
    let at = joined["server"].as_str().expect("a label");
    assert!(at.contains(&server.http.port().to_string()), "{at}");
    assert!(at.contains(heard_from), "{at}");
    assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
}

/// A server that accepts connections and says nothing.
fn mute() -> TcpListener {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket")
}

#[test]
fn the_environment_names_servers_by_url_and_as_seeds() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(data.path(), &[]);
    let dead = mute().local_addr().expect("an address");
    let mut command = Command::new(meetpoint());
    command.env("MEETPOINT_SEEDS", format!("dead@{dead},{}", server.url()));
    joins(Node::of_servers(command, "subject", Some(&server.join_token()), &[]), &server, "https://");
}

/// The file may be created after the node starts, and may grow.
#[test]
fn a_file_is_read_again_when_it_changes() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (mute, file) = (mute(), data.path().join("seeds"));
    let mute = mute.local_addr().expect("an address");
    let node = node(&server, &["--discover", &format!("file:{}", file.display()), "--retry-max", "1s"]);
    write(&file, &format!("# one that does not answer\nmute@{mute}\n"));
    thread::sleep(std::time::Duration::from_millis(100));
    write(&file, &format!("mute@{mute} 1\nmain@{} 2 # the one\n", server.http));
    joins(node, &server, "seeds");
}

/// Writes the file atomically, so that the node never reads half of it.
fn write(file: &Path, content: &str) {
    let new = file.with_extension("new");
    fs::write(&new, content).and_then(|()| fs::rename(&new, file)).expect("a file");
}

/// A silent server delays nothing: the others are probed too.
#[test]
fn the_first_to_answer_wins() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(data.path(), &[]);
    let mutes: Vec<TcpListener> = (0..3).map(|_| mute()).collect();
    let mut args: Vec<String> = Vec::new();
    for mute in &mutes {
        let mute = mute.local_addr().expect("an address");
        args.extend(["--rendezvous".to_owned(), format!("https://{mute}")]);
    }
    args.extend(["--rendezvous".to_owned(), server.url()]);
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    joins(node(&server, &args), &server, "https://");
}

/// Answers every request with this document.
fn registry(document: String) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
    let addr = listener.local_addr().expect("an address");
    // The thread ends with the test's process.
    thread::spawn(move || {
        for stream in listener.incoming() {
            let Ok(mut stream) = stream else { return };
            let mut request = [0; 1024];
            let len = stream.read(&mut request).unwrap_or(0);
            let is_right = request[..len].starts_with(b"GET /seeds.json HTTP/1.0\r\n");
            let status = if is_right { "200 OK" } else { "404 Not Found" };
            let _ =
                write!(stream, "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{document}", document.len());
        }
    });
    addr
}

#[test]
fn a_registry_lists_servers() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(data.path(), &[]);
    let list = format!(r#"[{{"address":"main@{}","priority":5}}]"#, server.http);
    let registry = registry(list);
    let url = format!("http://{registry}/seeds.json");
    joins(node(&server, &["--discover", &url]), &server, "/seeds.json");
    // Anybody may have written a list that comes over plain HTTP, so its fingerprint is ignored.
    let fingerprint = meetpoint::Fingerprint::from_bytes([7; 32]);
    let list = format!(r#"[{{"address":"https://{}","fingerprint":"{fingerprint}"}}]"#, server.http);
    let url = format!("http://{}/seeds.json", self::registry(list));
    joins(node(&server, &["--discover", &url]), &server, "/seeds.json");
}

/// Exit code 4 means that no server was found; the output gives the reason for each source.
#[test]
fn a_node_that_discovers_no_server_exits_with_the_reason() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(data.path(), &[]);
    let url = format!("http://{}/other.json", registry("[]".to_owned()));
    let mut node =
        node(&server, &["--discover", &url, "--discover", "file:/nonexistent", "--give-up-after", "1s"]);
    assert_eq!(node.exit_code(), Some(4));
    let said = node.process.output().stderr.join("\n");
    assert!(
        said.contains("/other.json: request failed with HTTP 404") && said.contains("/nonexistent"),
        "{said}"
    );
}

fn on_a_lan(lab: &mut Lab, data: &Path) -> (Server, meetpoint_lab::Host) {
    let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let [machine, host] = [(); 2].map(|()| lab.host_behind(&mut gateway).expect("a host"));
    // The short interval saves each node from waiting for the next announcement.
    let args = ["--announce", "--announce-interval", "200ms", "--cluster-network-type", "PRIVATE"];
    let server = Server::start(machine.command(meetpoint()), data, &args);
    (Server { http: (machine.addr(), 8080).into(), ..server }, host)
}

/// A sealed node may use LAN discovery too: its packets do not leave the link.
#[test]
fn servers_on_the_lan_are_discovered() {
    let Some(mut lab) = lab_or_skip("servers_on_the_lan_are_discovered") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let (server, host) = on_a_lan(&mut lab, data.path());
    for (place, label) in [("mdns", "mDNS"), ("multicast", "multicast")] {
        for more in [&[][..], &["--cluster-network-type", "PRIVATE"]] {
            let args = [&["--discover", place], more].concat();
            let token = server.join_token();
            let mut node = Node::of_servers(host.command(meetpoint()), "subject", Some(&token), &args);
            let joined = node.event("joined");
            let at = joined["server"].as_str().expect("a label");
            assert!(at.starts_with(&format!("server@{} ({label}", server.http)), "{at}");
            assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
            assert_eq!(node.event("left")["blocked"], 0, "{place} {more:?}");
        }
    }
}

/// An announcement on the LAN creates no trust: the server must match the fingerprint of the join token.
#[test]
fn a_server_that_is_heard_of_has_to_prove_itself() {
    let Some(mut lab) = lab_or_skip("a_server_that_is_heard_of_has_to_prove_itself") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let (_server, host) = on_a_lan(&mut lab, data.path());
    let fingerprint = meetpoint::Fingerprint::from_bytes([7; 32]).to_string();
    let args = ["--discover", "multicast", "--fingerprint", &fingerprint, "--give-up-after", "3s"];
    let mut node = Node::of_servers(host.command(meetpoint()), "subject", None, &args);
    assert_eq!(node.exit_code(), Some(4));
    let said = node.process.output().stderr.join("\n");
    assert!(said.contains("does not match"), "{said}");
}

/// A node that insists on a PRIVATE cluster does not query a registry at a public address.
#[test]
fn a_sealed_node_asks_no_registry_outside() {
    let Some(mut lab) = lab_or_skip("a_sealed_node_asks_no_registry_outside") else { return };
    let host = lab.node(NatKind::PortRestricted).expect("a host");
    let args = ["--discover", "https://20.0.0.1/seeds.json", "--cluster-network-type", "PRIVATE"];
    let args = [&args[..], &["--give-up-after", "1s"]].concat();
    let mut node = Node::of_servers(host.command(meetpoint()), "subject", None, &args);
    assert_eq!(node.exit_code(), Some(4));
    let said = node.process.output().stderr.join("\n");
    assert!(said.contains("20.0.0.1:443 is not a private address"), "{said}");
}

#[test]
fn replicated_servers_and_members_discover_a_server_on_the_lan() {
    let Some(mut lab) = lab_or_skip("replicated_servers_and_members_discover_a_server") else { return };
    let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let data = tempfile::tempdir().expect("a directory");
    let secret = data.path().join("secret");
    write(&secret, "a phrase that all servers share");

    let mut serve = |name: &str, more: &[&str]| {
        let host = lab.host_behind(&mut gateway).expect("a host");
        let raft_addr = format!("{}:8081", host.addr());
        let args = ["--raft-addr", &raft_addr, "--secret-file", secret.to_str().expect("a path")];
        let server =
            Server::start(host.command(meetpoint()), &data.path().join(name), &[&args, more].concat());
        (Server { http: (host.addr(), 8080).into(), ..server }, host)
    };
    let (first, first_host) = serve("first", &["--announce", "--announce-interval", "200ms"]);
    let others = ["mdns", "multicast"].map(|method| serve(method, &["--join", method]));

    for (server, _) in &others {
        server.process.expect_log("joined the replicated servers", STEP_TIMEOUT).expect("it joins");
    }

    let (_, created) = first.operate(&first_host, "POST", "/v1/clusters/default/secrets", "{}");
    let _members = [("ada", "mdns"), ("bea", "multicast")].map(|(name, method)| {
        let mut command = others[0].1.command(meetpoint());
        command.current_dir(data.path()).env("CLUSTER_SECRET", created["value"].as_str().expect("a secret"));
        command.args(["cluster", "start", "--name", name, "--discover", method]);
        command.arg("--socket").arg(data.path().join(name).with_extension("sock"));

        let member = Process::spawn(name, &mut command).expect("it starts");
        first.process.expect_log(&format!("name={name}"), STEP_TIMEOUT).expect("it joins");
        member
    });
}
