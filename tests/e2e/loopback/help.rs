//! The help pages that a new user reads first.

use std::process::Command;

use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::command::succeeds;

fn output(args: &[&str]) -> String {
    succeeds(Command::new(meetpoint()).args(args))
}

/// The lines under a heading.
fn section<'a>(page: &'a str, heading: &str) -> Vec<&'a str> {
    let lines = page.lines().skip_while(|line| line.strip_suffix(':') != Some(heading));
    lines.skip(1).take_while(|line| !line.is_empty()).collect()
}

#[test]
fn every_command_has_one_line_in_one_group() {
    let page = output(&["--help"]);
    let lines = ["Server", "Operator", "Machines", "Add-ons", "Tools"]
        .map(|heading| section(&page, heading))
        .concat();
    assert_eq!(
        lines.iter().find(|line| line.len() > 80),
        None,
        "begin its doc comment with a shorter paragraph"
    );
    let mut listed: Vec<&str> = lines.iter().filter_map(|line| line.split_whitespace().next()).collect();
    // The completion script has a case for each command.
    let script = output(&["completions", "bash"]);
    let cases = script.lines().filter_map(|line| line.trim().strip_prefix("meetpoint,")?.strip_suffix(')'));
    let mut commands: Vec<&str> = cases.filter(|name| *name != "help").collect();
    listed.sort_unstable();
    commands.sort_unstable();
    assert!(commands.contains(&"serve"), "{commands:?}");
    assert_eq!(listed, commands, "see GROUPS in cli/src/help.rs");
}

#[test]
fn the_examples_parse() {
    let page = output(&["--help"]);
    let examples = section(&page, "Examples");
    assert_eq!(examples.len(), 4, "{page}");
    for example in examples {
        let (line, _purpose) = example.trim().split_once("  ").expect("two columns");
        output(&line.split(' ').skip(1).chain(["--help"]).collect::<Vec<_>>());
    }
}

#[test]
fn the_short_help_of_serve_fits_a_screen_and_the_long_one_has_the_rest() {
    let short = output(&["serve", "-h"]);
    assert!(short.lines().count() < 24 && short.lines().all(|line| line.len() <= 80), "{short}");
    assert!(section(&short, "Common options")[0].starts_with("  --public <"), "{short}");
    assert!(output(&["serve", "--help", "relay"]).contains("--relay-ports"));
}
