//! `meetpoint ca`: only clients that trust the authority reach a server with one of its certificates.

use std::path::Path;
use std::process::Output;

use super::server::{Server, meetpoint, run};
use crate::cli::scratch::Scratch;

fn ca(dir: &Path, args: &[&str]) -> Output {
    run(&[&["ca", "--dir", dir.to_str().expect("UTF-8")], args].concat())
}

fn read(dir: &Path, name: &str) -> String {
    std::fs::read_to_string(dir.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Asks the server as a client that trusts the authorities of a file, and no others.
fn reaches(server: &Server, trusted: &Path) -> bool {
    let url = format!("https://{}", server.http);
    let mut command = meetpoint();
    // Away from the server's data directory, where its fingerprint is.
    let asked =
        command.args(["status", "--server", &url]).env("SSL_CERT_FILE", trusted).current_dir("/").output();
    let asked = asked.expect("it runs");
    let said = String::from_utf8_lossy(&asked.stderr);
    assert!(asked.status.success() || said.contains("certificate"), "{said}");
    asked.status.success()
}

#[test]
fn clients_that_trust_the_authority_reach_the_server() {
    let scratch = Scratch::new();
    let (dir, other) = (scratch.path().join("ca"), scratch.path().join("other"));
    let done = |output: Output| assert!(output.status.success(), "{output:?}");
    done(ca(&dir, &["init"]));
    done(ca(&other, &["init"]));
    done(ca(&dir, &["issue", "server", "127.0.0.1"]));
    let files = ["--tls-cert", "server.pem", "--tls-key", "server.key"];
    let files = files.map(|word| if word.starts_with("--") { word.into() } else { dir.join(word) });
    let flags: Vec<&str> = files.iter().map(|file| file.to_str().expect("UTF-8")).collect();
    let server = Server::start_with(&scratch.path().join("data"), 0, &flags);
    let first = scratch.path().join("first.pem");
    std::fs::copy(dir.join("ca.pem"), &first).expect("a copy");
    assert!(reaches(&server, &first) && !reaches(&server, &other.join("ca.pem")));

    // Nothing is replaced without being asked for.
    let contents = || ["ca.key", "ca.pem", "server.key", "server.pem"].map(|name| read(&dir, name));
    let before = contents();
    done(ca(&dir, &["init"]));
    done(ca(&dir, &["issue", "server", "127.0.0.1"]));
    assert_eq!(ca(&dir, &["issue", "server", "another"]).status.code(), Some(2));
    assert_eq!(contents(), before);
    // During a rotation, clients with the new file reach servers with old and new certificates.
    let key = read(&dir, "server.key");
    done(ca(&dir, &["rotate"]));
    assert!(reaches(&server, &dir.join("ca.pem")));
    done(ca(&dir, &["issue", "--force", "server", "127.0.0.1"]));
    assert_eq!(read(&dir, "server.key"), key, "join tokens have the fingerprint of the key");
    server.signal(nix::sys::signal::Signal::SIGHUP);
    server.logs("certificate");
    assert!(reaches(&server, &dir.join("ca.pem")) && !reaches(&server, &first));
    assert_eq!(ca(&dir, &["rotate"]).status.code(), Some(2), "the last rotation may not be over");
}
