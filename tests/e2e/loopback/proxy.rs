//! `meetpoint proxy`, by `curl` and by the bytes of SOCKS5.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Output};
use std::sync::mpsc::{Sender, channel};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};

use crate::loopback::reach::Cluster;

/// Answers with the request as it came, without a content length. `/half` breaks off; `/never` does not answer, and reports to `gone`
/// when the client has disconnected.
fn echo(stream: TcpStream, gone: &Sender<()>) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") && reader.read_line(&mut request)? > 0 {}
    if request.contains("Transfer-Encoding: chunked") {
        while !request.ends_with("\r\n0\r\n\r\n") && reader.read_line(&mut request)? > 0 {}
    }
    if request.starts_with("GET /never ") {
        let _ = gone.send(());
        let ended = reader.read_to_end(&mut Vec::new());
        let _ = gone.send(());
        return ended.map(drop);
    }
    let stream = reader.get_mut();
    if request.starts_with("GET /half ") {
        return stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf");
    }
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nConnection: close, X-Hop\r\nX-Hop: 1\r\nServer : old\r\nX-End: 1\r\n\r\n{request}"
    )?;
    stream.shutdown(std::net::Shutdown::Write)?;
    stream.read_to_end(&mut Vec::new()).map(drop)
}

#[test]
fn requests_go_on_as_the_other_program_expects_them() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let (gone, is_gone) = channel();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let gone = gone.clone();
            std::thread::spawn(move || echo(stream, &gone));
        }
    });
    let start = |args: &[&str], part: &str| {
        let mut command = Command::new(meetpoint());
        command.env("MEETPOINT_RENDEZVOUS", server.url()).env("MEETPOINT_JOIN_TOKEN", server.join_token());
        // As if each ran on a machine of its own.
        command.env("XDG_CONFIG_HOME", data.path().join(args[0]));
        let mut running = Process::spawn(args[0], command.args(args)).expect("it starts");
        let line =
            running.expect_line(part, STEP_TIMEOUT, |line| line.contains(part).then(|| line.to_owned()));
        let line = line.unwrap_or_else(|error| panic!("{error}"));
        (running, line)
    };
    let _up = start(&["up", "--name", "home", "--offer", &format!("web={port}")], "home offers");
    let (_proxy, line) = start(&["proxy", "--listen", "127.0.0.1:0"], "socks5h://");
    let by = line.split(' ').find(|word| word.starts_with("http://")).expect("its address");
    let curl = |args: &[&str]| -> Output {
        Command::new("curl").args(["-sS", "-x", by]).args(args).output().expect("curl runs")
    };

    let url = format!("http://home.meet:{port}");
    let body = ["-H", "Transfer-Encoding: chunked", "-H", "Expect:", "-d", "word=1"];
    let urls = ["a?b", "c"].map(|path| format!("{url}/{path}"));
    let output = curl(&[&["-i", "-w", "%{num_connects}"], &body[..], &[&urls[0], &urls[1]]].concat());
    let text = String::from_utf8_lossy(&output.stdout).to_ascii_lowercase();
    for (part, times) in [
        ("post /a?b http/1.1\r\n", 1),
        ("post /c http/1.1\r\n", 1),
        (&format!("\r\nhost: home.meet:{port}\r\n"), 2),
        ("\r\nconnection: close\r\n", 2),
        ("word=1", 2),
        ("proxy-connection", 0),
        ("x-end: 1", 2),
        // Browsers tolerate the space before the colon, which old devices send.
        ("server: old", 2),
        // Each request and each answer has passed one proxy.
        ("via: 1.1 meetpoint\r\n", 4),
        ("x-hop: 1", 0),
    ] {
        assert_eq!(text.matches(part).count(), times, "{part}: {text}");
    }
    assert!(text.ends_with("\r\n\r\n0"), "the second request needs no second connection: {text}");

    // curl's own codes: the body is incomplete, or was given up with the head.
    let half = curl(&[&format!("{url}/half")]).status.code();
    assert!(matches!(half, Some(18 | 52)), "{half:?}");

    let mut waiting = TcpStream::connect(by.trim_start_matches("http://")).expect("the proxy");
    write!(waiting, "GET {url}/never HTTP/1.1\r\n\r\n").expect("it reads");
    is_gone.recv_timeout(STEP_TIMEOUT).expect("the request has come");
    drop(waiting);
    is_gone.recv_timeout(STEP_TIMEOUT).expect("nobody waits for its answer any more");

    for (url, why) in [
        ("http://example.com/", "only connects to NODE.meet:PORT"),
        ("http://home.meet:1/", "home does not offer 1 to proxy-"),
    ] {
        let refused = curl(&["-w", "%{http_code}", url]);
        let text = String::from_utf8_lossy(&refused.stdout);
        assert!(text.contains(why) && text.ends_with("502"), "{url}: {text}");
    }
}

/// Starts `meetpoint proxy`, and returns the process and its address.
fn proxy(cluster: &Cluster) -> (Process, SocketAddr) {
    let mut command = cluster.command(&["proxy", "--listen", "127.0.0.1:0"]);
    let mut proxy = Process::spawn("proxy", &mut command).expect("it starts");
    let by = |line: &str| line.strip_prefix("socks5h://")?.split(' ').next()?.parse().ok();
    let by = proxy.expect_line("its address", STEP_TIMEOUT, by).unwrap_or_else(|error| panic!("{error}"));
    (proxy, by)
}

/// A web server refuses an upload before it has read it. Programs write names of hosts in many ways.
#[test]
fn an_early_answer_arrives_in_every_proxy_mode() {
    let cluster = Cluster::start();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            stream.read_exact(&mut [0; 100]).expect("the beginning");
            stream
                .write_all(b"HTTP/1.1 413 Too Large\r\nContent-Length: 5\r\n\r\nlarge")
                .expect("it is read");
        }
    });
    let _home = cluster.up("home", &["--offer", &format!("web={port}")]);
    let (_proxy, by) = proxy(&cluster);

    // curl is unsuitable here: if a write sees the reset, it exits without reading the response.
    let socks = [&b"\x05\x01\x00\x05\x01\x00\x03\x09home.meet"[..], &port.to_be_bytes()].concat();
    let connect = format!("CONNECT home.meet.internal.:{port} HTTP/1.1\r\n\r\n");
    let body = vec![0; 3_000_000];
    for (mode, handshake, target) in [
        ("SOCKS5", &socks[..], "/"),
        ("HTTP", b"", &format!("http://home.MEET:{port}/")),
        ("CONNECT", connect.as_bytes(), "/"),
    ] {
        let head = format!("POST {target} HTTP/1.1\r\nHost: home\r\nContent-Length: {}\r\n\r\n", body.len());
        let request = [handshake, head.as_bytes(), &body].concat();

        for attempt in 0..5 {
            let response = upload_until_rejected(by, &request);
            let is_complete = response.contains("HTTP/1.1 413") && response.ends_with("\r\n\r\nlarge");
            assert!(is_complete, "{mode}, attempt {attempt}: {response:?}");
        }
    }
}

/// Returns everything that arrives until the body `large` is complete or the connection closes.
fn upload_until_rejected(proxy: SocketAddr, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(proxy).expect("the proxy listens");
    stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("a valid timeout");
    // The write fails if the reset arrives before the upload is complete.
    let _ = stream.write_all(request);

    let mut response = Vec::new();
    let mut buffer = [0; 1024];
    while !response.ends_with(b"large")
        && let Ok(len @ 1..) = stream.read(&mut buffer)
    {
        response.extend_from_slice(&buffer[..len]);
    }
    String::from_utf8_lossy(&response).into_owned()
}

/// RFC 1928, section 6.
#[test]
fn socks5_replies_give_the_reason_of_a_failure() {
    let cluster = Cluster::start();
    let _home = cluster.up("home", &["--offer", "gone=1"]);
    let (_proxy, by) = proxy(&cluster);
    let request = |command: u8, kind: u8, address: &[u8], port: u8| {
        let mut stream = TcpStream::connect(by).expect("it listens");
        stream.write_all(&[5, 2, 0, 2]).expect("it reads");
        stream.read_exact(&mut [0; 2]).expect("the method");
        stream.write_all(&[&[5, command, 0, kind], address, &[0, port]].concat()).expect("it reads");
        let mut reply = [0; 10];
        stream.read_exact(&mut reply).expect("a reply");
        reply[1]
    };
    let name = |name: &str| [&[name.len() as u8], name.as_bytes()].concat();
    for (command, kind, address, port, reply, why) in [
        (1, 3, name("example.com"), 80, 2, "not allowed"),
        (1, 3, name("home.meet"), 80, 5, "refused: no such offer"),
        (1, 3, name("home.meet"), 1, 5, "refused: nothing listens"),
        (2, 3, name("home.meet"), 1, 7, "the command is not supported"),
        (3, 3, name("home.meet"), 1, 7, "the command is not supported"),
        (1, 1, vec![127, 0, 0, 1], 80, 8, "the kind of address is not supported"),
        (1, 4, vec![0; 16], 80, 8, "the kind of address is not supported"),
    ] {
        assert_eq!(request(command, kind, &address, port), reply, "{why}");
    }
    let mut stream = TcpStream::connect(by).expect("it listens");
    stream.write_all(&[5, 1, 2]).expect("it reads");
    let mut method = [0; 2];
    stream.read_exact(&mut method).expect("an answer");
    assert_eq!(method, [5, 0xff], "no password is taken");
}
