//! Settings as people type them.

use std::fs::{self, File};
use std::process::Command;

use meetpoint_server::Invocation;

use crate::cli::scratch::Scratch;

const EXPLAIN: &str = "config explain serve";

/// Runs the program in `dir`, whose folder `home` is the user's home. Returns the exit code and stderr.
fn run(dir: &Scratch, args: &str, variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meetpoint"));
    command.args(args.split(' ')).current_dir(dir.path()).env_clear().env("HOME", dir.path().join("home"));
    let output = command.envs(variables.iter().copied()).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[track_caller]
fn assert_refused((code, said): (Option<i32>, String), cause: &str) {
    assert!(code == Some(2) && said.contains(cause), "{code:?}, expected {cause:?}: {said}");
}

#[test]
fn unknown_variable_gets_a_warning_with_the_nearest_name() {
    let dir = Scratch::new();
    for (name, advice) in [
        ("MEETPOINT_SEED", "MEETPOINT_SEEDS?"),
        ("MEETPOINT_NOTIFY_WEBHOKO", "MEETPOINT_NOTIFY_WEBHOOK?"),
        ("meetpoint_data", "MEETPOINT_DATA?"),
        ("MEETPOINT_XYZZY", "--help"),
    ] {
        let (code, said) = run(&dir, EXPLAIN, &[(name, "hunter2")]);
        assert!(code == Some(0) && said.contains(name) && said.contains(advice), "{said}");
        assert!(!said.contains("hunter2"), "{said}");
    }
    assert_refused(run(&dir, "config explain node", &[("MEETPOINT_NAEM", "a")]), "MEETPOINT_NAME?");
    let others = [
        ("MEETPOINT_NAME", "a"),
        ("MEETPOINT_FROM", "a"),
        ("MEETPOINT_SERVICE_HOST", "10.0.0.1"),
        ("MEETPOINT_PORT_8080_TCP_PROTO", "tcp"),
        ("MEETPOINT_RAFT_PORT", "tcp://10.0.0.1:1"),
    ];
    assert_eq!(run(&dir, EXPLAIN, &others), (Some(0), String::new()));
}

#[test]
fn misread_path_is_refused_unless_it_exists() {
    let dir = Scratch::new();
    for (path, cause) in [
        ("data # second disk", "comment"),
        ("\"data\"\t# second disk", "comment"),
        ("$HOME/data", "not expanded"),
        ("~anna/data", "not expanded"),
        ("“data”", "quotation mark"),
        (r"my\ data", "backslash"),
    ] {
        assert_refused(run(&dir, EXPLAIN, &[("MEETPOINT_DATA", path)]), cause);
        fs::create_dir_all(dir.path().join(path)).expect("a folder");
        assert_eq!(run(&dir, EXPLAIN, &[("MEETPOINT_DATA", &format!("{path}/new"))]).0, Some(0), "{path}");
    }
    for line in [r#"data = "D:\temp\new""#, r#"data = "C:\Users\anna""#] {
        fs::write(dir.path().join("a.toml"), line).expect("written");
        assert_refused(run(&dir, EXPLAIN, &[("MEETPOINT_CONFIG", "a.toml")]), "single quotes");
    }
}

#[test]
fn tilde_is_the_home_unless_the_path_exists_as_written() {
    let dir = Scratch::new();
    let home = dir.path().join("home");
    fs::create_dir(&home).expect("a folder");
    fs::write(home.join("a.toml"), "admin-token-file = '~/token'").expect("written");
    fs::write(home.join("token"), "0123456789abcdef").expect("written");
    let by_flag = format!("{EXPLAIN} --config=~/a.toml");
    assert_eq!(run(&dir, &by_flag, &[]), (Some(0), String::new()));
    assert_eq!(run(&dir, EXPLAIN, &[("MEETPOINT_CONFIG", "~/a.toml")]), (Some(0), String::new()));
    fs::create_dir(dir.path().join("~")).expect("a folder");
    fs::write(dir.path().join("~/token"), "short").expect("written");
    assert_refused(run(&dir, &by_flag, &[]), "invalid token length 5;");
}

#[test]
fn an_empty_trust_setting_is_rejected() {
    let dir = Scratch::new();
    let node = "node --name a --rendezvous http://127.0.0.1:1";

    for flag in ["trust-issuer", "trust-peer"] {
        let variable = format!("MEETPOINT_{}", flag.to_uppercase().replace('-', "_"));
        assert_refused(run(&dir, &format!("{node} --{flag}="), &[]), flag);
        assert_refused(run(&dir, &format!("{node} --{flag} "), &[]), flag);
        assert_refused(run(&dir, node, &[(&variable, "")]), flag);
    }
}

#[test]
fn large_file_is_refused_by_name() {
    let dir = Scratch::new();
    File::create(dir.path().join("disk.img")).and_then(|file| file.set_len(3 << 20)).expect("a file");
    for args in [
        "config explain serve --admin-token-file",
        "config explain serve --config",
        "serve --http=127.0.0.1:0 --stun=127.0.0.1:0 --stun-alt-port=0 --tls-key=disk.img --tls-cert",
    ] {
        assert_refused(
            run(&dir, &format!("{args} disk.img"), &[]),
            "disk.img: file is too large for this setting (limit 2 MiB)",
        );
    }
}

#[test]
fn error_names_the_mistake_in_the_value() {
    let dir = Scratch::new();
    for (name, value, cause) in [
        ("MEETPOINT_HTTP", "0.0.0.0:8080 # all", "comment"),
        ("MEETPOINT_HTTP", "0.0.0.0:80800", "out of range (maximum 65535)"),
        ("MEETPOINT_HTTP", "localhost:8080", "not an IP address"),
        ("MEETPOINT_HTTP", "0.0.0.0", "port is missing"),
        ("MEETPOINT_TRUSTED_PROXY", "10.0.0.0/8;10.1.0.0/16", "semicolon"),
        ("MEETPOINT_ADMIN_TOKEN", "correct horse battery", "character 8 of the token is a space"),
    ] {
        assert_refused(run(&dir, EXPLAIN, &[(name, value)]), cause);
    }
    assert_refused(run(&dir, &format!("{EXPLAIN} --relay-ports=5000\u{2013}6000"), &[]), "U+2013");
    assert_refused(run(&dir, "config explain node --name=büro", &[]), "position 2");
}

#[test]
fn flags_in_other_styles_are_accepted() {
    let dir = Scratch::new();
    for flags in [
        "-nodeAddr=20.0.7.2:8000 -nodeNetworkType=PUBLIC",
        "-node-addr 20.0.7.2:8000 --nodeNetworkType PUBLIC",
        "--node_addr=20.0.7.2:8000 -LogLevel warn",
    ] {
        let (code, stderr) = run(&dir, &format!("config explain node -name a {flags}"), &[]);
        assert_eq!(code, Some(0), "{flags}: {stderr}");
    }

    assert_eq!(run(&dir, "-version", &[]).0, Some(0));
    assert_refused(run(&dir, "config explain serve -http=here", &[]), "--http");
    assert_refused(run(&dir, "config explain serve -openJoin=false", &[]), "--open-join");
}

#[test]
fn values_that_look_like_flags_are_not_respelled() {
    for (line, path, id) in [
        ("rooms close -logLevel", &["rooms", "close"][..], "room"),
        ("config import -- -logLevel", &["config", "import"][..], "file"),
    ] {
        let argv = ["meetpoint"].into_iter().chain(line.split(' ')).map(Into::into);
        let layered = Invocation::new(meetpoint_cli::command(), argv).read().expect("the line should parse");
        let matches =
            path.iter().try_fold(&layered.matches, |matches, name| matches.subcommand_matches(name));

        let value = matches.and_then(|matches| matches.get_raw(id)?.next()?.to_str());
        assert_eq!(value, Some("-logLevel"), "{line}");
    }
}
