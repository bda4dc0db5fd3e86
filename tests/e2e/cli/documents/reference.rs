//! Generates `docs/reference/configuration.md` from the command-line definitions, and checks that
//! the committed file is up to date.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;
use std::fs;

use clap::builder::ValueRange;
use clap::{Arg, ArgAction, Command};

use super::root;

/// With this variable, the test writes the document instead of comparing it.
const UPDATE_VARIABLE: &str = "MEETPOINT_UPDATE";
/// Commands with their own section.
const PROGRAMS: [&[&str]; 5] = [&["serve"], &["seed"], &["node"], &["up"], &["cluster", "start"]];
/// The operator's commands are those with this flag.
const OPERATOR_FLAG: &str = "admin-token-file";
/// No flag accepts this value. The error message names the allowed ones.
const INVALID_VALUE: &str = "?\u{1}";

/// The start of the page, up to the rows of [`COMMON_FLAGS`].
const HEAD: &str = "# Configuration

## Common settings

Most servers need only the following `meetpoint serve` flags. For complete examples, see the
[deployment guide](../guides/deployment.md).

| Flag | Environment variable | Purpose |
| --- | --- | --- |
";

/// The `serve` flags that most operators set, and the purpose of each.
const COMMON_FLAGS: [(&str, &str); 8] = [
    (
        "public",
        "Set the server's public hostname or IP address. This makes the cluster public, with STUN and \
         the relay enabled.",
    ),
    (
        "stun",
        "Choose the STUN addresses. With two addresses, the server can verify that nodes are reachable.",
    ),
    (
        "http",
        "Change the listen address for the control channel, REST API and dashboard (port 8080 by default).",
    ),
    ("data", "Change where the registry, keys and tokens are stored (`./meetpoint-data` by default)."),
    ("acme", "Obtain and renew a publicly trusted certificate automatically."),
    (
        "tls-cert",
        "Use your own certificate, together with `--tls-key`. Browsers require a publicly trusted \
         certificate for TURN over TLS.",
    ),
    (
        "trusted-proxy",
        "Run behind a reverse proxy. Without this flag, all clients appear to come from the proxy's \
         address and share the same limits.",
    ),
    ("metrics", "Serve `/metrics` on a private address, so that Prometheus can scrape it without a token."),
];

/// The rules that apply to all flags.
const RULES: &str = "
## How settings are read

Every setting is a command-line flag, and almost every flag can also be set with an environment
variable.

* Flags take precedence over environment variables, which take precedence over the `--config` file.
  If a setting appears in none of them, its default is used.
* Flags also work with a single dash, in camel case or with underscores, so `-nodeAddr` means
  `--node-addr`. Where a command expects a message or a room name, such a word is read as that value.
* To set a repeatable flag from the environment, use a comma-separated list:
  `MEETPOINT_STUN=203.0.113.10:3478,203.0.113.11:3478`.
* To set a flag that takes no value from the environment, use `true` or `false`:
  `MEETPOINT_OPEN_JOIN=true`.
* Empty values are treated as unset, except that an empty `MEETPOINT_TRUST_ISSUER` or
  `MEETPOINT_TRUST_PEER` is an error. The values that Kubernetes injects for a service named
  `meetpoint`, such as `tcp://10.0.0.1:8080`, are also ignored.
* Whitespace and quotes around the value of an environment variable are stripped, because
  `docker run --env-file` does not remove them. The exception is `MEETPOINT_ROOM`, which is used
  exactly as given.
* An unknown `MEETPOINT_*` variable causes a warning that suggests the closest valid name.
* A leading `~` in a path expands to your home directory.
* A path from the environment or the configuration file is rejected if it does not exist and appears
  to contain a comment, an unexpanded variable or a stray quote. In TOML, use single quotes around
  paths that contain backslashes.
* If a value is invalid, the command exits at startup with code 2 and an error message that
  identifies the flag.

Provide secrets in files or environment variables rather than in flags, because other users on the
same machine can see your command lines.

`MEETPOINT_SECRET_FILE` is deprecated, because it sets `--secret-file` for three unrelated secrets.
It is still used as a fallback when the command-specific variable is not set. However,
`secrets create` and `relay secrets add` ignore it and print a warning if `MEETPOINT_RAFT_ADDR` is
set, or if the file contains the secret shared by the replicated servers.

The tables below are generated from the `--help` text. To regenerate them, run
`MEETPOINT_UPDATE=1 cargo test --test e2e configuration`.
";

/// A flag as the page shows it.
struct Flag {
    name: String,
    variable: String,
    default: String,
    allowed: String,
    meaning: String,
}

/// The commands without subcommands, each with the words that call it.
fn leaves<'a>(command: &'a Command, path: &[&'a str]) -> Vec<(Vec<&'a str>, &'a Command)> {
    let below = command.get_subcommands().filter(|command| command.get_name() != "help");
    let found = below.flat_map(|below| leaves(below, &[path, &[below.get_name()]].concat()));
    let found = found.collect::<Vec<_>>();
    if found.is_empty() { vec![(path.to_vec(), command)] } else { found }
}

/// The flags of a command, in its order.
fn flags(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_flag = |arg: &&Arg| {
        let asks = matches!(
            arg.get_action(),
            ArgAction::Help | ArgAction::HelpShort | ArgAction::HelpLong | ArgAction::Version
        );
        arg.get_long().is_some() && !arg.is_hide_set() && !arg.is_global_set() && !asks
    };
    command.get_arguments().filter(is_flag)
}

fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

/// The allowed values, from the flag's list, or else from its error message.
fn allowed(path: &[&str], arg: &Arg) -> String {
    let takes_values = arg.get_action().takes_values();
    let listed = arg.get_possible_values();
    let names = listed.iter().filter(|value| !value.is_hide_set()).map(|value| code(value.get_name()));
    let one = match names.collect::<Vec<_>>() {
        _ if !takes_values => String::new(),
        names if !names.is_empty() => names.join(", "),
        _ => expected_values(path, arg).unwrap_or_default(),
    };
    let is_list = matches!(arg.get_action(), ArgAction::Append)
        || arg.get_num_args().is_some_and(|range| range.max_values() > ValueRange::SINGLE.max_values());
    let several = if is_list { "repeatable" } else { "" };
    let parts = [one.as_str(), several].into_iter().filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join("; ")
}

/// The values that a flag expects, as its error message tells them.
fn expected_values(path: &[&str], arg: &Arg) -> Option<String> {
    let invalid = format!("--{}={INVALID_VALUE}", arg.get_long()?);
    let words = ["meetpoint"].iter().chain(path).map(|word| (*word).to_owned()).chain([invalid]);
    let error = meetpoint_cli::command().try_get_matches_from(words).err()?;
    let source = error.source()?;
    if source.is::<std::num::ParseIntError>() {
        return Some("a number".to_owned());
    }
    source.to_string().strip_prefix("expected ").map(str::to_owned)
}

fn flag(path: &[&str], arg: &Arg) -> Flag {
    let long = arg.get_long().unwrap_or_default();
    let values = arg.get_value_names().filter(|_| arg.get_action().takes_values()).unwrap_or_default();
    let value = values.first().map(|name| format!(" {name}")).unwrap_or_default();
    let variable = arg.get_env().and_then(|name| name.to_str()).unwrap_or_default();
    let defaults = arg.get_default_values().iter().map(|value| value.to_string_lossy());
    let default = defaults.collect::<Vec<_>>().join(",");
    let takes_values = arg.get_action().takes_values();
    let help = arg.get_long_help().or_else(|| arg.get_help()).map(ToString::to_string).unwrap_or_default();
    Flag {
        name: code(&format!("--{long}{value}")),
        variable: code(variable),
        default: if takes_values { code(&default) } else { String::new() },
        allowed: allowed(path, arg),
        meaning: help.split_whitespace().collect::<Vec<_>>().join(" "),
    }
}

fn table(page: &mut String, flags: impl Iterator<Item = Flag>) {
    let cell = |text: &str| text.replace('|', "\\|").replace('<', "&lt;");
    page.push_str("\n| Flag | Environment variable | Default | Allowed values | Description |\n");
    page.push_str("| --- | --- | --- | --- | --- |\n");
    for Flag { name, variable, default, allowed, meaning } in flags {
        let cells = [name, variable, default, allowed, meaning].map(|text| cell(&text));
        let _ = writeln!(page, "| {} |", cells.join(" | "));
    }
}

/// The flags of one command, grouped by the headings of its help.
fn section(page: &mut String, program: &Command, path: &[&str]) {
    let command =
        path.iter().fold(program, |command, name| command.find_subcommand(name).expect("a command"));
    let name = path.join(" ");
    let _ = write!(page, "\n## meetpoint {name}\n");
    let mut headings: Vec<Option<&str>> = Vec::new();
    for heading in flags(command).map(Arg::get_help_heading) {
        if !headings.contains(&heading) {
            headings.push(heading);
        }
    }
    // As in the help output, the flags without a heading come first.
    headings.sort_by_key(Option::is_some);
    for heading in headings {
        if let Some(heading) = heading {
            let _ = write!(page, "\n### {heading}\n");
        }
        let of_heading = flags(command).filter(|arg| arg.get_help_heading() == heading);
        table(page, of_heading.map(|arg| flag(path, arg)));
    }
}

/// The flags that the operator's commands share.
fn shared(page: &mut String, command: &Command) {
    let mut by_name: Vec<(&str, Vec<Flag>)> = Vec::new();
    let mut commands = leaves(command, &[]);
    commands.retain(|(path, command)| {
        !PROGRAMS.contains(&&path[..]) && flags(command).any(|arg| arg.get_long() == Some(OPERATOR_FLAG))
    });
    for (path, command) in &commands {
        for arg in flags(command) {
            let long = arg.get_long().unwrap_or_default();
            match by_name.iter_mut().find(|(name, _)| *name == long) {
                Some((_, all)) => all.push(flag(path, arg)),
                None => by_name.push((long, vec![flag(path, arg)])),
            }
        }
    }
    page.push_str(
        "\n## Operator commands\n\nMost operator commands accept the following flags. Run \
         `meetpoint COMMAND --help` to see all\nflags for a specific command.\n",
    );
    let shared = by_name.into_iter().map(|(_, all)| all).filter(|all| all.len() > commands.len() / 2);
    table(page, shared.filter_map(most_common));
}

/// The version of a flag that most commands have.
fn most_common(all: Vec<Flag>) -> Option<Flag> {
    let mut count: BTreeMap<String, usize> = BTreeMap::new();
    for flag in &all {
        *count.entry(flag.meaning.clone()).or_default() += 1;
    }
    all.into_iter().rev().max_by_key(|flag| count[&flag.meaning])
}

/// The table of common flags, and the rules for all flags.
fn introduction(command: &Command) -> String {
    let serve = command.find_subcommand("serve").expect("a command");
    let mut page = HEAD.to_owned();
    for (long, purpose) in COMMON_FLAGS {
        let arg = flags(serve).find(|arg| arg.get_long() == Some(long));
        let variable =
            arg.and_then(Arg::get_env).unwrap_or_else(|| panic!("`serve` has no --{long} with a variable"));
        let _ = writeln!(page, "| `--{long}` | `{}` | {purpose} |", variable.to_string_lossy());
    }
    page + RULES
}

fn page() -> String {
    let mut command = meetpoint_cli::command();
    command.build();
    let mut page = introduction(&command);
    let everywhere = command.get_arguments().filter(|arg| arg.is_global_set());
    page.push_str("\n## Global options\n");
    table(&mut page, everywhere.map(|arg| flag(&[], arg)));
    for path in PROGRAMS {
        section(&mut page, &command, path);
    }
    shared(&mut page, &command);
    page
}

#[test]
fn the_configuration_reference_is_generated_from_the_flags() {
    let path = root().join("docs/reference/configuration.md");
    let page = page();
    if std::env::var_os(UPDATE_VARIABLE).is_some() {
        fs::write(&path, &page).expect("the document is written");
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == page,
        "docs/reference/configuration.md is out of date; regenerate it with \
         {UPDATE_VARIABLE}=1 cargo test --test e2e configuration"
    );
}
