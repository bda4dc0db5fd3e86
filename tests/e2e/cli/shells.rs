//! Printed lines and completions in real shells.

use std::fs::{self, File};
use std::process::Command;

use meetpoint_proto::shell::{powershell_word, word};
use meetpoint_server::invitation::{Lines, ServerAddress};
use meetpoint_test_support::lab::{is_installed, skip};

use crate::cli::scratch::Scratch;

const URL: &str = "https://[fd00:7::1]:8080";
const TOKEN: &str = "0123456789abcdef";
const WORDS: [&str; 9] = [URL, "=ls", "@a", "1kb", "007", "Anna’s files", "o'brien $HOME", r"a\b", "*"];
/// Stands in for the program, and prints each argument in a line.
const FUNCTION: &str = r#"meetpoint() { printf '%s\n' "$@"; }"#;

fn printed(dir: &Scratch, shell: &mut Command) -> Vec<String> {
    let output = shell.current_dir(dir.path()).env("HOME", dir.path()).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

/// Runs an invitation's line, followed by words that need quotes.
fn check_line(shell: &mut Command, function: &str, quoted: fn(&str) -> String) {
    let server = ServerAddress { url: URL.to_owned(), secure_url: URL.to_owned(), pin: None };
    let line = Lines::new(server, &TOKEN.parse().expect("a token"), "default", Vec::new()).login().text();
    shell.arg(format!("{function}; {line} {}", WORDS.map(quoted).join(" ")));
    assert_eq!(printed(&Scratch::new(), shell), [&["login", URL, TOKEN][..], &WORDS].concat());
}

#[test]
fn printed_line_works_in_sh_and_zsh() {
    check_line(Command::new("sh").arg("-c"), FUNCTION, word);
    if !is_installed("zsh") {
        return skip("printed_line_works_in_sh_and_zsh", "needs zsh");
    }
    check_line(Command::new("zsh").arg("-fc"), FUNCTION, word);
}

#[test]
fn printed_line_works_in_powershell() {
    if !is_installed("pwsh") {
        return skip("printed_line_works_in_powershell", "needs pwsh");
    }
    let mut shell = Command::new("pwsh");
    shell.env("DOTNET_SYSTEM_GLOBALIZATION_INVARIANT", "1").env("LC_ALL", "C.UTF-8");
    shell.env("POWERSHELL_TELEMETRY_OPTOUT", "1").env("POWERSHELL_UPDATECHECK", "Off");
    check_line(shell.args(["-NoProfile", "-Command"]), "function meetpoint { $args }", powershell_word);
}

#[test]
fn tab_completes_a_path_folder_by_folder_in_bash() {
    let dir = Scratch::new();
    fs::create_dir(dir.path().join("My Keys")).expect("a folder");
    fs::write(dir.path().join("My Keys/node.key"), "").expect("written");
    let program = word(env!("CARGO_BIN_EXE_meetpoint"));
    let keys = dir.path().join("typed");
    fs::write(
        &keys,
        format!("source <({program} completions bash)\n{FUNCTION}\nmeetpoint up --key My\tno\t\n"),
    )
    .expect("written");
    // In a session of its own, the interactive shell leaves the terminal of the tests alone.
    let mut bash = Command::new("setsid");
    bash.args(["--wait", "bash", "--norc", "-i"]).env("TERM", "dumb").env("INPUTRC", "/dev/null");
    assert_eq!(
        printed(&dir, bash.stdin(File::open(keys).expect("a file"))),
        ["up", "--key", "My Keys/node.key"]
    );
}
