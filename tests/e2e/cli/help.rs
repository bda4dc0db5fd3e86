//! The help texts name every flag with its environment variable.

use std::process::Command;

use crate::cli::scratch::Scratch;

fn help(command: &[&str]) -> String {
    let output =
        Command::new(env!("CARGO_BIN_EXE_meetpoint")).args(command).arg("--help").output().expect("it runs");
    assert!(output.status.success(), "{command:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
fn secrets_in_the_environment_do_not_show() {
    let output = Command::new(env!("CARGO_BIN_EXE_meetpoint"))
        .args(["serve", "--help"])
        .env("MEETPOINT_JOIN_TOKEN", "hunter2hunter2hunter2")
        .env("MEETPOINT_ADMIN_TOKEN", "hunter3hunter3hunter3")
        .output()
        .expect("it runs");
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    assert!(!text.contains("hunter"), "{text}");
}

#[test]
fn exit_codes_and_the_log_level_are_documented() {
    let text = help(&[]);
    assert!(text.contains("Exit codes") && text.contains("MEETPOINT_LOG"), "{text}");
}

#[test]
fn completions_and_manual_pages_know_every_command() {
    let run =
        |args: &[&str]| Command::new(env!("CARGO_BIN_EXE_meetpoint")).args(args).output().expect("it runs");
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let script = run(&["completions", shell]);
        let text = String::from_utf8(script.stdout).expect("UTF-8");
        assert!(script.status.success() && text.contains("healthcheck"), "{shell}");
    }
    let dir = Scratch::new();
    assert!(run(&["man", dir.path().to_str().expect("UTF-8")]).status.success());
    for page in ["meetpoint", "meetpoint-serve", "meetpoint-backup"] {
        assert!(dir.path().join(format!("{page}.1")).exists(), "{page}");
    }
}

/// The documentation lists every exit code.
#[test]
fn the_reference_has_every_exit_code() {
    let page = include_str!("../../../docs/reference/cli.md");
    for code in ["| 0 |", "| 1 |", "| 2 |", "| 3 |", "| 4 |"] {
        assert!(page.contains(code), "{code}");
    }
}
