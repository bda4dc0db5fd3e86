//! Error messages for configuration files that lack quotes or were written for coturn.

use std::process::Command;

use meetpoint_test_support::binary::meetpoint;

use super::scratch::Scratch;

fn error(text: &str) -> String {
    let dir = Scratch::new();
    let file = dir.path().join("server.conf");
    std::fs::write(&file, text).expect("the file should be writable");

    let output =
        Command::new(meetpoint()).args(["config", "explain", "serve", "--config"]).arg(file).output();
    let output = output.expect("the binary should run");
    assert_eq!(output.status.code(), Some(2), "{text}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn unquoted_values_get_a_hint_that_omits_the_value() {
    for (text, hint) in [
        ("public = 20.0.0.1", r#"line 1: put the value in quotes, as in public = "...""#),
        ("\r\npublic=turn.example.org:443 # name\r\n", "line 2: put the value in quotes"),
        ("http = [::]:443", "the value in quotes"),
        ("relay-ports = 49152-65535", "the value in quotes"),
        ("drain-timeout = 5s", "the value in quotes"),
        ("data = /var/lib/my data", "the value in quotes"),
        ("region = 2026-01-01", "the value in quotes"),
        ("admin-token = 1234e56hunter==", "the value in quotes"),
        ("admin-token = 1234e56", "the value in quotes"),
        ("admin-token = 123456789012345678901234567890", "the value in quotes"),
        ("stun = [\"0.0.0.0:3478\", [::]:3478]", "list in quotes"),
        ("trusted-proxy = [\n  \"::1\",\n  10.0.0.0/8,\n]", "line 3: put each value of the list in quotes"),
    ] {
        let error = error(text);
        assert!(error.contains(hint) && !error.contains("1234e56"), "{text}: {error}");
    }
}

#[test]
fn other_syntax_errors_are_not_blamed_on_quotes() {
    for text in ["max-nodes = 1\nmax-nodes = 2", "stun = [\"a\" \"b\"]", "stun = [\"a\",\nmax-nodes = 2"] {
        let error = error(text);
        assert!(!error.contains("in quotes"), "{text}: {error}");
    }
}

#[test]
fn coturn_files_point_to_the_import_command() {
    for text in ["listening-port=3478", "external-ip=20.0.0.1\r\nuse-auth-secret\r\n", "realm example.org"] {
        let error = error(text);
        assert!(error.contains("`meetpoint config import "), "{text}: {error}");
    }
}
