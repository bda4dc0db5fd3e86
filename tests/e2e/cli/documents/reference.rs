//! Generates `docs/reference/configuration.md` from the flags, and compares it with the committed file.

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

Most servers need only these flags of `meetpoint serve`. [deployment.md](deployment.md) has complete command lines.

| flag | variable | set it to |
| --- | --- | --- |
";

/// The flags of `serve` that most operators set, each with its purpose.
const COMMON_FLAGS: [(&str, &str); 7] = [
    (
        "public",
        "give this server's public name or address. It makes the cluster public, with STUN and the relay",
    ),
    ("stun", "choose the STUN addresses. With two, nodes can classify their NAT"),
    ("http", "serve the control channel, REST and the dashboard on another address or port than 8080"),
    ("data", "keep the registry, keys and tokens elsewhere than in `./meetpoint-data`"),
    (
        "tls-cert",
        "use your own certificate, with `--tls-key`. Browsers need a publicly trusted one for TURN over TLS",
    ),
    (
        "trusted-proxy",
        "run behind a reverse proxy. Without it all clients share the proxy's address and limits",
    ),
    ("metrics", "let Prometheus read `/metrics` without a token, on a private address"),
];

/// The rules for all flags.
const RULES: &str = "
## How settings are read

Every setting is a flag, and nearly every flag has an environment variable. The tables below are generated from the help texts
(`meetpoint serve --help`) by `MEETPOINT_UPDATE=1 cargo test --test e2e configuration`.

* A flag takes precedence over its variable, the variable over the file of `--config`, and the file over the default.
* The variable of a repeatable flag is a comma-separated list: `MEETPOINT_STUN=203.0.113.10:3478,203.0.113.11:3478`.
* The variable of a flag without a value is `true` or `false`: `MEETPOINT_OPEN_JOIN=true`.
* An empty value counts as not set. So do the values that Kubernetes sets for a service called `meetpoint` (`tcp://10.0.0.1:8080`).
* White space and quotes around a variable's value are removed, because `docker run --env-file` passes them on.
* `MEETPOINT_SECRET_FILE` is deprecated, because it set `--secret-file` for three different secrets. It applies if the command's own variable is not set.
  `secrets create` and `relay secrets add` ignore it, with a warning, if `MEETPOINT_RAFT_ADDR` is set or the file contains the servers' secret.
* An unknown `MEETPOINT_*` variable gets a warning with the nearest name.
* A leading `~` in a path is the user's home. A path in a variable or in the file is refused if it does not exist and has a comment, an unexpanded
  variable or a stray quote. In TOML, put a path with backslashes in single quotes.
* Put secrets into files or variables, not into flags: other users of a machine can see its command lines.
* An invalid value is refused at the start, with exit code 2 and a message that names the flag.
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
    let several = if is_list { "may be repeated" } else { "" };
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
    page.push_str("\n| flag | variable | default | allowed | meaning |\n| --- | --- | --- | --- | --- |\n");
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
        "\n## The operator's commands\n\nThese flags are shared by most of them. `meetpoint COMMAND --help` lists all flags of a command.\n",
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
    page.push_str("\n## Every command\n");
    table(&mut page, everywhere.map(|arg| flag(&[], arg)));
    for path in PROGRAMS {
        section(&mut page, &command, path);
    }
    shared(&mut page, &command);
    page
}

#[test]
fn the_configuration_reference_is_generated_from_the_flags() {
    let (path, page) = (root().join("docs/reference/configuration.md"), page());
    if std::env::var_os(UPDATE_VARIABLE).is_some() {
        fs::write(&path, &page).expect("the document is written");
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == page,
        "docs/reference/configuration.md differs from the flags: {UPDATE_VARIABLE}=1 cargo test --test e2e configuration"
    );
}
