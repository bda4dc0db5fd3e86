//! Commands, flags and variables of the first release are still taken, with the values that they took.

use std::collections::BTreeMap;
use std::process::Command;

use meetpoint_test_support::binary::meetpoint;

const RELEASED: &str = include_str!("../../compat/flags.txt");

/// Follows the flag under test. If the command complains about this one, it has accepted that flag.
const UNKNOWN: &str = "--no-such-flag";

/// The help lists its successors instead. `loopback/servers/secret.rs` checks that it still works.
const DEPRECATED_VARIABLE: &str = "MEETPOINT_SECRET_FILE";

/// Returns a command's error output, or its help.
fn say(args: &[&str]) -> String {
    let output = Command::new(meetpoint()).args(args).output().expect("the binary runs");
    String::from_utf8_lossy(if output.stdout.is_empty() { &output.stderr } else { &output.stdout })
        .into_owned()
}

#[test]
fn each_command_of_the_release_is_there() {
    let commands = RELEASED.lines().filter_map(|line| line.strip_prefix("meetpoint "));
    let mut broken = vec![];
    for line in commands {
        let (arguments, names): (Vec<&str>, Vec<&str>) =
            line.split(' ').partition(|word| word.starts_with('<'));
        let help = say(&[&names[..], &["--help"]].concat());
        let usage = help.lines().find(|line| line.starts_with("Usage: ")).unwrap_or_default();
        if !usage.contains(&names.join(" ")) || usage.matches('<').count() < arguments.len() {
            broken.push(format!("{line}: {usage}"));
        }
    }
    assert!(broken.is_empty(), "scripts written for the first release break:\n{}", broken.join("\n"));
}

#[test]
fn each_flag_and_variable_of_the_release_is_taken() {
    let mut broken = vec![];
    let mut helps = BTreeMap::new();
    let mut tried = 0;
    for line in RELEASED.lines().filter(|line| line.starts_with("--")) {
        let [flag, short, takes, variable, values, commands] = line.split(" | ").collect::<Vec<_>>()[..]
        else {
            panic!("{line}");
        };
        for command in commands.split(", ") {
            let command: Vec<&str> = command.split(' ').filter(|word| *word != "(all)").collect();
            let mut refused = |args: &[&str], expected: &str| {
                let said = say(&[&command[..], args].concat());
                tried += 1;
                if !said.contains(expected) {
                    broken.push(format!("{command:?} {args:?}: {said}"));
                }
            };
            let unknown = format!("'{UNKNOWN}'");
            match (takes, values) {
                ("-", _) => refused(&[flag, UNKNOWN], &unknown),
                (_, "-") => refused(&[flag], "a value is required"),
                _ => values
                    .split(' ')
                    .for_each(|value| refused(&[&format!("{flag}={value}"), UNKNOWN], &unknown)),
            }
            if short != "-" {
                refused(&[short, values, UNKNOWN], &unknown);
            }
            let help =
                helps.entry(command.clone()).or_insert_with(|| say(&[&command[..], &["--help"]].concat()));
            // A secret's value is not shown.
            let is_read = ["=", "]"].iter().any(|end| help.contains(&format!("[env: {variable}{end}")));
            if variable != "-" && variable != DEPRECATED_VARIABLE && !is_read {
                broken.push(format!("{command:?}: {variable} is not read"));
            }
        }
    }
    assert!(broken.is_empty(), "scripts written for the first release break:\n{}", broken.join("\n"));
    assert!(tried > 300, "{tried}");
}
