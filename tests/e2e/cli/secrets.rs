//! No message has a secret, wherever people put one: in files, flags, variables, the configuration file and requests.

use std::path::Path;
use std::process::Command;

use rcgen::{CertificateParams, KeyPair};

use crate::cli::running::server::Server;
use crate::cli::scratch::Scratch;

const SECRET: &str = "7Hq2wVx9Tz4Lr8Kb3Nd6";
/// Shorter parts of a secret are in ordinary text.
const PART_LEN: usize = 8;

/// Fails if a message has a part of the secret, also as a list of its bytes.
fn check_hidden(what: &str, said: &str, secret: &str) {
    let bytes = |list: &str| {
        let numbers = list.split(", ").map(str::parse::<u8>).collect::<Result<Vec<_>, _>>();
        numbers.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    };
    let listed: String = said.split(['[', ']']).map(bytes).collect();
    for line in secret.lines().filter(|line| !line.starts_with('-')) {
        for start in 0..=line.len().saturating_sub(PART_LEN) {
            let part = &line[start..(start + PART_LEN).min(line.len())];
            assert!(!said.contains(part) && !listed.contains(part), "{what} shows {part:?}: {said}");
        }
    }
}

fn run(dir: &Path, args: &[&str], variable: Option<(&str, &str)>) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meetpoint"));
    command.args(args).current_dir(dir).env("XDG_CONFIG_HOME", dir).envs(variable);
    let output = command.output().expect("it runs");
    assert!(!output.status.success(), "{args:?} was taken");
    [output.stdout, output.stderr].map(|said| String::from_utf8_lossy(&said).into_owned()).concat()
}

fn pair(dir: &Path) -> String {
    let key = KeyPair::generate().expect("a key");
    let certificate =
        CertificateParams::new(["localhost".to_owned()]).and_then(|params| params.self_signed(&key));
    std::fs::write(dir.join("cert.pem"), certificate.expect("a certificate").pem()).expect("written");
    key.serialize_pem()
}

#[test]
fn no_message_has_a_secret() {
    let scratch = Scratch::new();
    let dir = scratch.path();
    let key = pair(dir);
    let write = |name: &str, text: &str| std::fs::write(dir.join(name), text).expect("written");
    let damaged = key.replace("-----END", "").replace('\n', " ");
    write("damaged.pem", &damaged);
    write("ca.key", &key.replace('\n', "\n\n").replace("-----END", "-----"));
    write("secret.toml", &format!("{SECRET} = 1"));
    write("key.toml", &format!("tls-cert = \"cert.pem\"\ntls-key = '''{key}'''"));
    std::fs::create_dir(dir.join("meetpoint")).expect("a folder");
    write("meetpoint/login.json", &format!("{SECRET:?}"));

    let serve = ["serve", "--data", "data", "--http", "127.0.0.1:0", "--stun", "127.0.0.1:0"];
    let node = ["node", "--name", "a", "--rendezvous", "http://127.0.0.1:1"];
    let url = format!("https://me:{SECRET}@127.0.0.1:1");
    let with_serve = |flags: &[&str]| run(dir, &[&serve, flags].concat(), None);
    let with_node = |flags: &[&str]| run(dir, &[&node, flags].concat(), None);
    for flags in [
        &["--admin-token-file", SECRET][..],
        &["--viewer-token-file", SECRET],
        &["--raft-addr", "127.0.0.1:1", "--secret-file", SECRET],
        &["--join-token", "mpj1abc", SECRET],
        &["--join-token", &format!("mpj1{SECRET}")],
        &["--admin-token", &format!("{SECRET}\u{e9}")],
        &["--config", "secret.toml"],
    ] {
        check_hidden(&flags.join(" "), &with_serve(flags), SECRET);
    }
    for flags in [
        &["--cluster-secret-file", SECRET][..],
        &["--join-token", &format!("{SECRET} {SECRET}")],
        &["--rendezvous", &url],
        &["--discover", &format!("{url}/list")],
    ] {
        check_hidden(&flags.join(" "), &with_node(flags), SECRET);
    }
    for args in [
        &["login", "http://127.0.0.1:1", "--invitation", SECRET][..],
        &["status", "--server", &url],
        &["nodes", "--admin-token-file", SECRET],
        &["relay", "secrets", "add", "--secret-file", SECRET],
        &["offers", "anybody"],
    ] {
        check_hidden(&args.join(" "), &run(dir, args, None), SECRET);
    }
    let tls = ["--tls-cert", "cert.pem", "--tls-key"];
    check_hidden("a damaged key", &with_serve(&[&tls[..], &["damaged.pem"]].concat()), &key);
    check_hidden("a key in a TOML file", &with_serve(&["--config", "key.toml"]), &key);
    check_hidden("a key on a command line", &with_serve(&[&tls[..], &[&key]].concat()), &key);
    check_hidden("a key of an authority", &run(dir, &["ca", "--dir", ".", "issue", "localhost"], None), &key);
    for (args, name) in [(&serve[..], "MEETPOINT_TLS_KEY"), (&node, "MEETPOINT_KEY")] {
        let args = if args.len() == serve.len() {
            [args, &["--tls-cert", "cert.pem"]].concat()
        } else {
            args.to_vec()
        };
        check_hidden(name, &run(dir, &args, Some((name, &key))), &key);
    }
}

/// Neither the responses of a running server nor its log contain a secret.
#[test]
fn no_answer_has_a_secret() {
    let scratch = Scratch::new();
    let dir = scratch.path();
    let key = pair(dir);
    let [cert, file] = ["cert.pem", "key.pem"].map(|name| dir.join(name).to_string_lossy().into_owned());
    // A variable has lost its line feeds.
    std::fs::write(&file, key.replace('\n', "\\n")).expect("written");
    let server = Server::start_with(&dir.join("data"), 0, &["--tls-cert", &cert, "--tls-key", &file]);
    std::fs::write(&file, key.replace("-----END", "").replace('\n', " ")).expect("written");
    let (status, refusal) = server.caller().call("POST", "/v1/reload", "").expect("an answer");
    assert_ne!(status, 200);
    check_hidden("a refused reload", &refusal.to_string(), &key);
    for (method, path, member) in [
        ("PUT", "/v1/relay/users/alice", "password"),
        ("POST", "/v1/relay/secrets", "secret"),
        ("POST", "/v1/clusters/default/secrets", "secret"),
    ] {
        let number = "4815162342108";
        for body in [format!("{{\"{member}\": {number}}}"), format!("\"{number}\"")] {
            let (status, refusal) = server.caller().call(method, path, &body).expect("an answer");
            assert_eq!(status / 100, 4);
            check_hidden(&format!("{method} {path} {body}"), &refusal.to_string(), number);
        }
    }
    check_hidden("the log", &server.process.output().to_string(), &key);
}
