//! Custom layouts for `meetpoint --help`, `meetpoint serve -h` and `meetpoint serve --help`.
//!
//! The first two need custom templates: clap can't group subcommands under headings, and its default `-h`
//! output lists every flag.

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::{Arg, Command, CommandFactory};

use crate::args::Cli;

/// The commands under each heading. A test fails if a command is in no group.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Server", &["demo", "serve", "seed", "status", "healthcheck", "backup", "restore"]),
    (
        "Operator",
        &[
            "seeds",
            "nodes",
            "explain",
            "events",
            "invite",
            "tokens",
            "secrets",
            "revocations",
            "issuers",
            "origins",
            "passes",
            "rules",
            "rooms",
            "users",
            "api-tokens",
            "relay",
            "audit",
        ],
    ),
    (
        "Machines",
        &[
            "node",
            "login",
            "ping",
            "netcheck",
            "up",
            "offer",
            "offers",
            "forward",
            "pipe",
            "proxy",
            "send",
            "ssh-config",
            "upgrade",
        ],
    ),
    ("Add-ons", &["servers", "cluster", "leases", "log", "publish", "link", "notifications"]),
    ("Tools", &["config", "ca", "bundle", "completions", "man"]),
];

/// Arguments, and what they do.
const EXAMPLES: [(&str, &str); 4] = [
    ("demo", "Try Meetpoint on this machine"),
    ("serve --dev", "Run a temporary server for development"),
    ("serve", "Run a server for a private network"),
    ("serve --public example.org", "Run a public server, with STUN and TURN"),
];

/// The flags of `serve -h`, each with a text that fits a line of 80 columns.
const SERVE_FLAGS: [(&str, &str); 14] = [
    ("public", "Public hostname or IP address, or `auto`"),
    ("acme", "Obtain a trusted TLS certificate automatically"),
    ("dev", "Temporary local server without credentials"),
    ("data", "Data directory (registry, keys and tokens)"),
    ("http", "Address for nodes, the API, docs and dashboard"),
    ("cluster-network-type", "DYNAMIC (default), PRIVATE or PUBLIC"),
    ("seed", "Seed address that nodes can connect to"),
    ("tls-cert", "TLS certificate chain (PEM)"),
    ("tls-key", "Private key for --tls-cert"),
    ("relay-secret-file", "Shared secrets of TURN applications"),
    ("relay-allow-peer", "Private or local peers that may be reached"),
    ("trusted-proxy", "IP range of trusted reverse proxies"),
    ("metrics", "Address for unauthenticated Prometheus metrics"),
    ("config", "Configuration file (TOML)"),
];

/// The topics of `serve --help TOPIC`, in order: the topic's name, the heading that its flags
/// declare, and the heading that is shown.
const SERVE_TOPICS: [(&str, &str, &str); 14] = [
    ("acme", "Automatic certificates", "Automatic certificates"),
    ("tls", "TLS", "TLS"),
    ("listening", "Listening", "Listening"),
    ("relay", "Relay", "Relay"),
    ("quotas", "Quotas", "Relay quotas"),
    ("cluster", "Cluster", "Cluster"),
    ("access", "Access", "Access"),
    ("limits", "Limits", "Limits"),
    ("announcements", "LAN announcements", "LAN announcements"),
    ("other", "", "Other settings"),
    ("replication", "Replication", "Add-on: replicated servers"),
    ("logs", "Logs", "Add-on: logs"),
    ("publishing", "Public addresses", "Add-on: publishing"),
    ("notifications", "Notifications", "Add-on: notifications"),
];
/// The topic that includes all flags.
const ALL_TOPICS: &str = "all";

/// The command line, with the help pages for these arguments.
pub(crate) fn command(args: &[OsString]) -> Command {
    let command = Cli::command();
    let template = overview(&command);
    let command = command.help_template(template);
    if let Some(index) = args.iter().position(|arg| arg == "--help" || arg == "help") {
        let topic = args.get(index + 1).and_then(|word| word.to_str()).unwrap_or_default();
        return command.mut_subcommand("serve", |serve| serve_help(serve, topic));
    }

    // A template applies to both -h and --help.
    if !args.iter().any(|arg| arg == "-h") {
        return command;
    }
    command.mut_subcommand("serve", |serve| {
        let template = serve_summary(&serve);
        serve.help_template(template)
    })
}

/// Limits the help to the flags of `topic`, or to the common ones if there is no such topic.
fn serve_help(serve: Command, topic: &str) -> Command {
    if topic == ALL_TOPICS {
        return arrange_serve_flags(serve);
    }

    let heading = SERVE_TOPICS.iter().find(|(name, ..)| *name == topic).map(|(_, declared, _)| *declared);
    let is_shown = |arg: &Arg| match heading {
        Some(heading) => arg.get_help_heading().unwrap_or_default() == heading,
        None => SERVE_FLAGS.iter().any(|(long, _)| arg.get_long() == Some(long)),
    };
    let serve = serve.mut_args(|arg| if is_shown(&arg) { arg } else { arg.hide(true) });

    let mut topics = String::from("For the other options, run `meetpoint serve --help TOPIC`:\n");
    for (name, _, shown) in SERVE_TOPICS {
        let _ = writeln!(topics, "  {name:13}  {shown}");
    }
    let _ = write!(topics, "  {ALL_TOPICS:13}  All options");

    arrange_serve_flags(serve).after_long_help(topics)
}

/// Lists the common flags first and the add-ons last. clap orders the sections by their first flag.
fn arrange_serve_flags(mut serve: Command) -> Command {
    let mut flags = Vec::new();
    for arg in serve.get_arguments() {
        let common = SERVE_FLAGS.iter().position(|(long, _)| arg.get_long() == Some(long));
        let heading = arg.get_help_heading().unwrap_or_default();
        let section = SERVE_TOPICS.iter().position(|(_, declared, _)| *declared == heading);
        flags.push((section.filter(|_| common.is_none()), common, arg.get_id().clone()));
    }
    flags.sort_by_key(|(section, common, _)| (*section, *common));

    for (order, (section, _, id)) in flags.into_iter().enumerate() {
        let heading = section.map(|index| SERVE_TOPICS[index].2);
        serve = serve.mut_arg(id, |arg| arg.help_heading(heading).display_order(order));
    }
    serve
}

/// The template of `meetpoint --help`.
fn overview(command: &Command) -> String {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let mut page = head(command, "Examples");
    for (args, purpose) in EXAMPLES {
        let _ = writeln!(page, "  meetpoint {args:26}  {purpose}");
    }
    for (heading, names) in GROUPS {
        let _ = writeln!(page, "\n{header}{heading}:{header:#}");
        for entry in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = entry.get_about().unwrap_or_default();
            let _ = writeln!(page, "  {literal}{:13}{literal:#}  {about}", entry.get_name());
        }
    }
    format!("{page}\n{header}Options:{header:#}\n{{options}}{{after-help}}")
}

/// The template of `meetpoint serve -h`.
fn serve_summary(serve: &Command) -> String {
    let mut page = head(serve, "Common options");
    for (long, purpose) in SERVE_FLAGS {
        let Some(arg) = serve.get_arguments().find(|arg| arg.get_long() == Some(long)) else { continue };
        let flag = if arg.get_action().takes_values() && !arg.is_require_equals_set() {
            format!("--{long} <{}>", arg.get_value_names().unwrap_or_default().join(" "))
        } else {
            format!("--{long}")
        };
        let _ = writeln!(page, "  {flag:29}  {purpose}");
    }
    page + "\nBy default, the cluster is private until a public seed is registered.\n\
            On a public host, --public is enough to set up the seed, STUN and the relay.\n\
            See `meetpoint serve --help` for details, and for the other options by topic."
}

/// The start of a template, up to its first heading.
fn head(command: &Command, heading: &str) -> String {
    let header = command.get_styles().get_header();
    format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{header}{heading}:{header:#}\n")
}
