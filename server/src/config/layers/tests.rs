//! Tests for precedence, accepted value formats and error messages.

use clap::Parser;

use super::*;
use crate::config::ServeArgs;

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    serve: ServeArgs,
}

fn read(text: &str, argv: &[&str]) -> Result<(ServeArgs, Vec<Setting>), LayerError> {
    read_with(text.as_bytes(), &[], argv)
}

fn read_with(
    file: &[u8],
    variables: &[(&str, &str)],
    argv: &[&str],
) -> Result<(ServeArgs, Vec<Setting>), LayerError> {
    use clap::{CommandFactory, FromArgMatches};
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("meetpoint.toml");
    std::fs::write(&path, file).unwrap();
    let line = ["serve", "--config", path.to_str().unwrap()].into_iter().chain(argv.iter().copied());
    let variable = |name: &OsStr| {
        variables.iter().find(|(known, _)| name == *known).map(|(_, value)| OsString::from(value))
    };
    let invocation = Invocation::with_environment(Flags::command(), line.map(OsString::from), variable);
    let layered = invocation.read()?;
    Ok((Flags::from_arg_matches(&layered.matches).unwrap().serve, layered.settings))
}

#[test]
fn a_flag_takes_precedence_over_the_file() {
    let text = "http = \"127.0.0.1:81\"\nstun-alt-port = 7001\nopen-join = true\n\
                relay-allow-peer = [\"10.0.0.0/8\", \"10.1.0.0/16\"]\nadmit-relayed = false";
    let (args, settings) = read(text, &["--http", "127.0.0.1:82"]).unwrap();
    assert_eq!(args.listen.http.map(|http| http.port()), Some(82));
    assert_eq!((args.listen.stun_alt_port, args.access.open_join), (7001, true));
    assert_eq!((args.relay.relay_allow_peers.len(), args.cluster.admit_relayed), (2, Some(false)));
    let origin = |name: &str| {
        let setting = settings.iter().find(|setting| setting.name == name).unwrap();
        let origin = match setting.origin {
            Origin::Flag => "flag",
            Origin::Environment => "environment",
            Origin::File(_) => "file",
            Origin::Preset(flag) => flag,
            Origin::Default => "default",
        };
        (origin, setting.values.join(" "))
    };
    assert_eq!(origin("http"), ("flag", "127.0.0.1:82".to_owned()));
    assert_eq!(origin("stun-alt-port"), ("file", "7001".to_owned()));
    assert_eq!(origin("relay-allow-peer"), ("file", "10.0.0.0/8 10.1.0.0/16".to_owned()));
    assert_eq!(origin("relay-ports"), ("default", "49152-65535".to_owned()));
    assert!(settings.iter().all(|setting| setting.name != "help"));
}

#[test]
fn a_flag_can_require_one_that_the_file_sets() {
    let (args, _) = read("tls-key = \"key.pem\"", &["--tls-cert", "cert.pem"]).unwrap();
    assert!(args.tls.tls_cert.is_some() && args.tls.tls_key.is_some());
}

#[test]
fn secrets_are_not_shown() {
    let token = "0123456789abcdef0123";
    let (_, settings) = read(&format!("admin-token = \"{token}\""), &[]).unwrap();
    assert!(!format!("{settings:?}").contains(token));
}

#[test]
fn errors_name_file_key_and_value() {
    let check = |text: &str, argv: &[&str], parts: &[&str]| {
        let error = match read(text, argv) {
            Err(error) => error.to_string(),
            Ok(_) => panic!("{text:?} was taken"),
        };
        for part in parts {
            assert!(error.contains(part), "{part:?} is not in: {error}");
        }
    };
    check("relay-port = \"1-2\"", &[], &["meetpoint.toml: unknown key `relay-port`;", "mean `relay-ports`?"]);
    check("zebra = 1", &[], &["unknown key `zebra`;", "--help"]);
    check("config = \"x\"", &[], &["unknown key `config`"]);
    check("http = \"here\"", &[], &["http = \"here\"", "expected IP:PORT"]);
    check("http = [\"127.0.0.1:1\"]", &[], &["http = ", "not a list"]);
    check("open-join = 1", &[], &["open-join = 1", "true or false"]);
    check("[http]\nport = 1", &[], &["http = ", "a string"]);
    check("\n\nhttp", &[], &["meetpoint.toml: line 3: "]);
    check("stun-alt-port = 70000", &[], &["stun-alt-port = 70000"]);
    check("relay-ip = 5", &["--http", "x"], &["--http"]);
}

/// The forms are those that compose files, editors and shells write.
#[test]
fn values_are_the_same_however_people_save_them() {
    let expect = |(args, _): (ServeArgs, Vec<Setting>)| {
        assert_eq!(args.listen.http, Some("127.0.0.1:81".parse().unwrap()));
        assert_eq!(args.listen.external_ip, None);
        assert_eq!(args.access.join_token.unwrap().reveal(), "0123456789abcdef");
        assert!(args.access.open_join);
    };
    let plain = "http = \"127.0.0.1:81\"\nopen-join = true\njoin-token = \"0123456789abcdef\"\n";
    let utf16: Vec<u8> = plain.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for file in [
        plain.as_bytes().to_vec(),
        format!("\u{FEFF}{}", plain.replace('\n', " \r\n\r\n")).into_bytes(),
        plain.replace("81\"", "81 \"").into_bytes(),
        [b"\xFF\xFE", &*utf16].concat(),
    ] {
        expect(read_with(&file, &[("MEETPOINT_EXTERNAL_IP", "")], &[]).unwrap());
    }
    let variables = [
        ("MEETPOINT_HTTP", " 127.0.0.1:81\r\n"),
        ("MEETPOINT_EXTERNAL_IP", "\n"),
        ("MEETPOINT_JOIN_TOKEN", "\u{FEFF}0123456789abcdef\n"),
        ("MEETPOINT_OPEN_JOIN", "True"),
        // As Kubernetes sets it for a service called `meetpoint-stun-alt`.
        ("MEETPOINT_STUN_ALT_PORT", "tcp://10.0.0.1:3479"),
    ];
    expect(read_with(b"", &variables, &[]).unwrap());
    // `docker run --env-file` passes quotes on.
    let variables = [
        ("MEETPOINT_HTTP", "\"127.0.0.1:81\""),
        ("MEETPOINT_EXTERNAL_IP", "''"),
        ("MEETPOINT_JOIN_TOKEN", "'0123456789abcdef'"),
        ("MEETPOINT_OPEN_JOIN", "\"yes\""),
    ];
    expect(read_with(b"external-ip = \"\"", &variables, &["--external-ip="]).unwrap());
    expect(read_with(b"open-join = \"on\"", &variables[..3], &["--external-ip", ""]).unwrap());
    let flags = ["--http", "127.0.0.1:81\r", "--join-token=\u{FEFF}0123456789abcdef\r", "--open-join"];
    expect(read_with(b"", &[], &flags).unwrap());
}

/// YAML blocks, lists with blanks behind the commas, and a comma at the end.
#[test]
fn a_list_is_the_same_however_people_write_it() {
    for text in ["10.0.0.0/8,10.1.0.0/16", "10.0.0.0/8, 10.1.0.0/16,", "10.0.0.0/8\n10.1.0.0/16\n"] {
        let count = |(args, _): (ServeArgs, Vec<Setting>)| args.relay.relay_allow_peers.len();
        let variable = [("MEETPOINT_RELAY_ALLOW_PEER", text)];
        assert_eq!(count(read_with(b"", &variable, &[]).unwrap()), 2, "{text:?}");
        assert_eq!(count(read(&format!("relay-allow-peer = {text:?}"), &[]).unwrap()), 2, "{text:?}");
    }
    let (args, _) = read_with(b"", &[("MEETPOINT_RELAY_ALLOW_PEER", ",")], &[]).unwrap();
    assert!(args.relay.relay_allow_peers.is_empty());
    for (text, expect) in [("Yes", true), ("0", false)] {
        let (args, _) = read_with(b"", &[("MEETPOINT_ADMIT_RELAYED", text)], &[]).unwrap();
        assert_eq!(args.cluster.admit_relayed, Some(expect));
    }
}

#[test]
fn errors_name_the_variable() {
    let check = |name: &str, value: &str, expect: &str| {
        let error = read_with(b"", &[(name, value)], &[]).unwrap_err().to_string();
        assert_eq!(error, expect);
    };
    check(
        "MEETPOINT_EXTERNAL_IP",
        "x y",
        "MEETPOINT_EXTERNAL_IP=x y: the value contains a space; expected an IP address or a host name \
         (--external-ip <IP|NAME>)",
    );
    check("MEETPOINT_OPEN_JOIN", "2", "MEETPOINT_OPEN_JOIN=2: expected true or false (--open-join)");
}

#[test]
fn a_variable_takes_precedence_over_the_file() {
    let (args, settings) = read_with(b"stun-alt-port = 1", &[("MEETPOINT_STUN_ALT_PORT", "2")], &[]).unwrap();
    assert_eq!(args.listen.stun_alt_port, 2);
    let setting = settings.iter().find(|setting| setting.name == "stun-alt-port").unwrap();
    assert_eq!(setting.origin, Origin::Environment);
}
