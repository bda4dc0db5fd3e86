//! Tests for the help output, shell completions and man pages.

use std::collections::BTreeSet;
use std::process::Command;

use clap::Arg;

use crate::cli::scratch::Scratch;

/// Flags that many commands share. They must not be listed among a command's own options.
const SHARED_FLAGS: [&str; 13] = [
    "admin-token-file",
    "as",
    "fingerprint",
    "insecure-http",
    "join-token",
    "join-token-file",
    "json",
    "log-format",
    "log-level",
    "no-port-mapping",
    "node-addr",
    "server",
    "viewer-token-file",
];

fn help(command: &[&str]) -> String {
    help_about(command, "all")
}

fn help_about(command: &[&str], topic: &str) -> String {
    let mut binary = Command::new(env!("CARGO_BIN_EXE_meetpoint"));
    let output = binary.args(command).args(["--help", topic]).output().expect("it runs");
    assert!(output.status.success(), "{command:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Returns the heading under which a help page lists a flag.
fn heading_of<'a>(page: &'a str, long: &str) -> Option<&'a str> {
    let flag = format!("--{long}");
    let mut heading = None;
    for line in page.lines() {
        if !line.starts_with(' ') {
            heading = line.strip_suffix(':').or(heading);
        }
        // Flags start in column 6, after the optional short form. Descriptions are indented further.
        if line.get(6..).and_then(|rest| rest.split([' ', '[']).next()) == Some(flag.as_str()) {
            return heading;
        }
    }
    None
}

/// Checks the help layout of all commands below `parent`, and returns how many it checked.
fn check_layout(parent: &mut clap::Command) -> usize {
    let inherited: Vec<Arg> = parent.get_arguments().filter(|arg| arg.is_global_set()).cloned().collect();
    let mut checked = 0;

    for command in parent.get_subcommands_mut().filter(|command| command.get_name() != "help") {
        let page = command.render_long_help().to_string();
        let first = page.lines().find(|line| *line == "Options:" || line.ends_with(" options:"));
        assert_eq!(first, Some("Options:"), "the command's own options must come first:\n{page}");

        for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
            let Some(long) = arg.get_long() else {
                assert_eq!(
                    arg.get_help_heading(),
                    None,
                    "a heading leaked to a positional argument:\n{page}"
                );
                continue;
            };
            let heading = heading_of(&page, long).unwrap_or_else(|| panic!("--{long} is missing:\n{page}"));
            let is_shared = SHARED_FLAGS.contains(&long) || inherited.contains(arg);
            assert!(!is_shared || heading != "Options", "--{long} needs a heading:\n{page}");
        }

        checked += 1 + check_layout(command);
    }
    checked
}

#[test]
fn own_options_come_before_shared_ones_in_every_command() {
    let mut command = meetpoint_cli::command();
    command.build();

    let checked = check_layout(&mut command);
    assert!(checked > 100, "only {checked} commands were checked");
}

#[test]
fn shared_headings_do_not_leak_to_own_options() {
    let check = |command: &[&str], long: &str, heading: &str| {
        let page = help(command);
        assert_eq!(heading_of(&page, long), Some(heading), "--{long}:\n{page}");
    };

    check(&["issuers", "add"], "key", "Options");
    check(&["issuers", "add"], "server", "Connection options");
    check(&["issuers", "add"], "json", "Output options");
    check(&["issuers", "add"], "log-level", "Logging options");
    check(&["tokens", "create"], "label", "Options");
    check(&["ping"], "count", "Options");
    check(&["ping"], "server", "Join options");
    check(&["node"], "echo", "Options");
    check(&["node"], "node-addr", "Network options");
}

#[test]
fn serve_lists_the_common_flags_first_and_the_add_ons_last() {
    let page = help(&["serve"]);
    assert_eq!(heading_of(&page, "acme"), Some("Options"));

    // A section that is missing from the layout would be merged into the common flags.
    let common = page.lines().filter_map(|line| line.strip_prefix("      --")?.split([' ', '[']).next());
    assert!(common.filter(|long| heading_of(&page, long) == Some("Options")).count() <= 14, "{page}");

    let headings = page.lines().filter(|line| !line.starts_with(' ') && line.ends_with(':'));
    let mut last = headings.skip_while(|heading| !heading.starts_with("Add-on"));
    assert!(last.all(|heading| heading.starts_with("Add-on") || heading == "Logging options:"), "{page}");
}

#[test]
fn the_topics_of_serve_cover_every_flag() {
    let flags = |page: &str| -> BTreeSet<String> {
        let longs = page.lines().filter_map(|line| line.strip_prefix("      --")?.split([' ', '[']).next());
        longs.map(str::to_owned).collect()
    };
    let common = help_about(&["serve"], "");
    assert!(common.lines().count() < 200, "{common}");

    let (_, topics) = common.split_once("--help TOPIC`:\n").expect("a list of topics");
    let topics = topics.lines().filter_map(|line| line.split_whitespace().next());
    let listed =
        topics.filter(|topic| *topic != "all").flat_map(|topic| flags(&help_about(&["serve"], topic)));

    assert_eq!(listed.collect::<BTreeSet<_>>(), flags(&help(&["serve"])));
}

#[test]
fn secrets_in_the_environment_do_not_show() {
    let output = Command::new(env!("CARGO_BIN_EXE_meetpoint"))
        .args(["serve", "--help", "all"])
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
