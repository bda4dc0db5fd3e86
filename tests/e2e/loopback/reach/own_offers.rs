//! A machine's offers, used by programs on the same machine.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::STEP_TIMEOUT;

use super::{Cluster, ask, backwards, break_off, expect_no_end, forward, run, serve};

#[test]
fn a_machine_reaches_its_own_offers_like_others() {
    let cluster = Cluster::start();
    let port = serve(backwards);
    let offers = format!("back={port},half={},private={port}", serve(break_off));
    let _laptop = cluster.up("laptop", &["--offer", &offers, "--allow", "private=home"]);
    let at_laptop = |args: &[&str]| cluster.command_at("laptop", args);

    let (_forward, addr) = forward(at_laptop(&["forward", "laptop:back", "0"]), "laptop:back");
    assert_eq!(ask(addr, "early"), "ylrae");
    let listed = run(at_laptop(&["offers", "laptop"]), b"");
    assert!(listed.status.success(), "{}", String::from_utf8_lossy(&listed.stderr));

    let mut proxy =
        Process::spawn("proxy", &mut at_laptop(&["proxy", "--listen", "127.0.0.1:0"])).expect("it starts");
    let by = |line: &str| line.strip_prefix("socks5h://")?.split(' ').next()?.parse::<SocketAddr>().ok();
    let by = proxy.expect_line("its address", STEP_TIMEOUT, by).unwrap_or_else(|error| panic!("{error}"));
    let connect = |offer: &str| {
        let mut stream = TcpStream::connect(by).expect("it listens");
        write!(stream, "CONNECT laptop.meet:{offer} HTTP/1.1\r\n\r\n").expect("it reads");
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).expect("an answer");
            head.extend(byte);
        }
        (stream, String::from_utf8_lossy(&head).into_owned())
    };
    let (mut stream, head) = connect("back");
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    stream.write_all(b"by proxy").expect("it reads");
    stream.shutdown(std::net::Shutdown::Write).expect("half of it");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    assert_eq!(answer, "yxorp yb");
    expect_no_end(connect("half").0);

    let (mut refused, head) = connect("private");
    let mut why = String::new();
    refused.read_to_string(&mut why).expect("the reason");
    assert!(
        head.starts_with("HTTP/1.1 502")
            && why.contains("laptop does not offer private to laptop (available offers: back, half)"),
        "{why}"
    );
}
