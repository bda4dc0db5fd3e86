//! The shipped fail2ban filter finds each source of failed logins in a real server's log.

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::path::Path;
use std::process::Command;

use meetpoint_test_support::lab::{is_installed, skip};
use meetpoint_test_support::turn_client::{Client, TRANSPORT, Wire, fresh_socket};
use meetpoint_turn::message::ALLOCATE;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::server::Server;
use crate::cli::scratch::Scratch;

const FAIL2BAN_REGEX: &str = "fail2ban-regex";
const FILTER: &str = include_str!("../../../../docker/fail2ban/filter.d/meetpoint.conf");
const FORGED_USER: &str = "x\"\n WARN meetpoint_server::failed_login: TURN authentication failed (401) \
                           source=192.0.2.66 reason=password failures=1";

/// Sends wrong passwords from more sources than the log would show for other repeated warnings.
async fn fail_logins(server: &Server) -> BTreeSet<String> {
    let mut sources = BTreeSet::new();
    let mut fail = async |source: String, wire| {
        let mut client = Client::over(wire, &server.data, FORGED_USER).await;
        client.log_in("wrong");
        assert_eq!(client.code(ALLOCATE, &[TRANSPORT], None).await, Some(401));
        sources.insert(source);
    };

    for host in 2..15 {
        let ip = format!("127.0.0.{host}");
        let socket = fresh_socket(server.stun, || UdpSocket::bind((ip.as_str(), 0)).expect("a socket"));
        fail(ip, Wire::Udp(socket)).await;
    }

    let mut proxied = TcpStream::connect(server.stun_tls).await.expect("a connection");
    proxied.write_all(b"PROXY TCP6 2001:db8::7 2001:db8::1 4000 443\r\n").await.expect("written");
    fail("2001:db8::7".to_owned(), Wire::stream(proxied)).await;
    sources
}

fn matched_addresses(dir: &Path, lines: &[String]) -> BTreeSet<String> {
    let log = dir.join("server.log");
    let filter = dir.join("meetpoint.conf");
    std::fs::write(&log, lines.join("\n") + "\n").expect("written");
    std::fs::write(&filter, FILTER).expect("written");

    let output =
        Command::new(FAIL2BAN_REGEX).args(["--out", "ip"]).args([log, filter]).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

#[tokio::test]
async fn fail2ban_finds_each_source_of_failed_logins() {
    if !is_installed(FAIL2BAN_REGEX) {
        return skip("fail2ban_finds_each_source_of_failed_logins", "fail2ban-regex is missing");
    }
    let scratch = Scratch::new();

    for format in ["text", "json"] {
        let flags = ["--log-format", format, "--trusted-proxy", "127.0.0.1/32"];
        let server = Server::start_with(&scratch.path().join(format), 0, &flags);
        let sources = fail_logins(&server).await;

        // Expired credentials are logged, but must not lead to a ban.
        let mut expired = Client::with(server.stun, "1:anna", "outdated").await;
        assert_eq!(expired.code(ALLOCATE, &[TRANSPORT], None).await, Some(401));

        server.logs_until("TURN authentication failed", |lines| lines.len() == sources.len() + 1);
        assert_eq!(matched_addresses(scratch.path(), &server.log("")), sources, "{format}");
    }
}
