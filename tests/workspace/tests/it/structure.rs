//! Rules for the structure of the code that Cargo does not hold.
//!
//! The modules of the larger crates are in layers, and each imports only from the layers below its own. So no imports form a circle, and
//! a crate can be read from the bottom. The one exception is the server's core, which calls its add-ons at a few points.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::repository;

/// Each crate's modules, from the lowest layer to the highest.
const CRATES: [(&str, &[&str]); 10] = [
    (
        "cli/src",
        &[
            "framing terminal",
            "log",
            "exit",
            "input os output",
            "args service",
            "help join traces",
            "invitation",
            "commands",
            "addons main",
        ],
    ),
    (
        "server/src",
        &[
            "util",
            "types",
            "telemetry",
            "config",
            "store",
            "net",
            "relay",
            "service",
            "seeds",
            "broker",
            "lifecycle",
            "http",
            "fuzzing run",
            "addons",
        ],
    ),
    (
        "addons/raft/src",
        &[
            "coalesce codec handover release",
            "channel restart types",
            "history loss registry survey",
            "rpc",
            "confirmations released",
            "log",
            "abandoned",
            "state_machine store_machine",
            "machine",
            "handle recover",
            "followers proposer takeover",
            "network",
            "duplicate_id peer testing",
            "participant",
            "rollback stale",
            "group",
            "consensus",
            "lag",
            "leadership membership",
            "join rpc_server",
        ],
    ),
    (
        "addons/ingress/src",
        &[
            "address executor wire",
            "copy guard hello",
            "protocol",
            "tunnel",
            "front route",
            "ingress",
            "web",
            "entrypoints",
            "tunnel_client",
        ],
    ),
    (
        "addons/logs/src",
        &[
            "batch claims",
            "error",
            "store",
            "replica",
            "group replicated",
            "term",
            "leader",
            "logs",
            "reader",
            "connection",
        ],
    ),
    (
        "server/relay/src",
        &[
            "addresses handshake_queue keys listener proxy_protocol source stun_channel",
            "connection_limiter sockets",
            "adopted",
            "udp",
            "stream",
            "server",
        ],
    ),
    (
        "sdk/src",
        &[
            "simulation",
            "clock",
            "key limits tasks trace",
            "network",
            "server socket",
            "portmap quic sources",
            "api",
            "addons driver",
            "node",
            "fuzzing stream",
        ],
    ),
    (
        "sdk/agent/src",
        &[
            "data_channel",
            "api counters keepalive small stun synthetic",
            "backoff health network requests route trust",
            "env",
            "testing",
            "control leases nat path rooms",
            "netcheck relay",
            "agent",
        ],
    ),
    (
        "common/broker/src",
        &[
            "keepalive source",
            "api limits",
            "state",
            "access relays",
            "admission",
            "classification",
            "clusters connection introductions leases membership recovery rooms views",
            "introducer",
        ],
    ),
    (
        "sdk/cluster/src",
        &[
            "access clock details reader shared",
            "links member",
            "event",
            "messages",
            "driver",
            "core",
            "health quorum seeds services sessions transactions",
            "error founders recovery report",
            "secrets seed",
            "cluster",
            "builder http",
        ],
    ),
];

/// The layers of `cli/src/addons/reach`.
const REACH: [&str; 14] = [
    "chunks files in_order key offer_user questions wire",
    "offer_table stream",
    "credit splice",
    "local_service",
    "internet",
    "answer",
    "own publish udp",
    "connections port",
    "local proxy_server",
    "access manage serve_port",
    "list listen pipe send service",
    "forward manager proxy ssh_config",
    "control_socket",
    "up",
];

/// The server's add-ons: the folder in `server/src/addons`, and the crate that only this add-on uses.
const ADDONS: [(&str, &str); 4] = [
    ("blocks", "meetpoint_directory"),
    ("logs", "meetpoint_logs"),
    ("notify", "lettre"),
    ("publish", "meetpoint_ingress"),
];

/// The files of the server's core that call the points in `addons.rs` and `addons/absent.rs`.
const ADDON_CALLERS: &str = "config/args.rs config/settings.rs lifecycle/config_reload.rs http/api/clusters.rs http/api/status/metrics.rs http.rs \
     http/state/raft_group.rs http/state.rs service/restore.rs run/server.rs run/server/leader_context.rs run/server/sockets.rs run/server/upkeep.rs \
     run/server/certificates.rs run/server/check.rs net/ports.rs service/backup.rs service/error.rs service/machines.rs";

/// The sources of a folder, without the files that have only tests. Tests may import everything.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let product = entries.filter(|path| path.file_stem().unwrap() != "tests");
    product.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

/// The lines of a source with their numbers, without comments and tests.
fn code_lines(source: &str) -> impl Iterator<Item = (&str, usize)> {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    code.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with("//"))
}

/// The modules of its own crate that a line names. `is_top` says whether `super` is the crate.
fn imports(line: &str, is_top: bool) -> Vec<String> {
    let line = if is_top { line.replace("super::", "crate::") } else { line.to_owned() };
    let paths = line.split("crate::").skip(1).flat_map(|path| match path.strip_prefix('{') {
        Some(list) => list.split(", ").filter(|path| path.contains("::")).collect(),
        None => vec![path],
    });
    // Names in capitals are those of the crate's own interface.
    let modules = paths.filter_map(|path| path.split(|c: char| !c.is_ascii_lowercase() && c != '_').next());
    modules.filter(|module| !module.is_empty()).map(str::to_owned).collect()
}

/// Describes each import in a source that does not lead to a lower layer. `path` begins below the crate's `src`.
fn faults(layers: &[&str], path: &Path, source: &str) -> Vec<String> {
    let layer = |module: &str| layers.iter().position(|layer| layer.split(' ').any(|name| name == module));
    let first = Path::new(path.iter().next().unwrap());
    let module = first.file_stem().unwrap().to_str().unwrap();
    let place = path.display();
    let Some(own) = layer(module) else {
        let advice = "add it to the list in this test, above all that it imports";
        return vec![format!("{place}: the module `{module}` is in no layer: {advice}")];
    };
    let is_top = path == first;
    let calls_addons = ADDON_CALLERS.split(' ').any(|caller| path == Path::new(caller));
    let mut faults = Vec::new();
    for (line, number) in code_lines(source) {
        // An indented `super` is that of an inner module.
        for used in imports(line, is_top && !line.starts_with(' ')) {
            let is_exempt = used == module || (used == "addons" && calls_addons);
            if !is_exempt && layer(&used).is_none_or(|below| below >= own) {
                let advice = "move what both need to a module below them, or pass it as an argument";
                faults.push(format!("{place}:{number}: {module} -> {used} leads upwards: {advice}"));
            }
        }
    }
    faults
}

/// The names that follow `prefix` in code without white space: the next word, or all words of a list in braces.
fn names_after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    code.split(prefix).skip(1).flat_map(|rest| {
        let count = if rest.starts_with('{') { usize::MAX } else { 1 };
        rest.split(';').next().unwrap().split(|c: char| !c.is_alphanumeric() && c != '_').take(count)
    })
}

/// The add-ons that a source of the server must not name, and names by module, field or crate. `path` begins below `server/src`.
fn forbidden_addons(path: &Path, source: &str) -> Vec<&'static str> {
    if path == Path::new("addons.rs") || path.with_extension("").starts_with("addons/replication") {
        return Vec::new();
    }
    let words = code_lines(source).flat_map(|(line, _)| line.split_whitespace());
    let code: String = words.map(|word| if word == "as" { "," } else { word }).collect();
    let prefixes = ["addons::", "addons.", "super::"];
    let names: Vec<_> = prefixes.into_iter().flat_map(|prefix| names_after(&code, prefix)).collect();
    let others = ADDONS
        .into_iter()
        .filter(|(addon, _)| !path.with_extension("").starts_with(Path::new("addons").join(addon)));
    let named =
        others.filter(|(addon, library)| names.contains(addon) || code.contains(&format!("{library}::")));
    named.map(|(addon, _)| addon).collect()
}

#[test]
fn modules_import_only_from_lower_layers() {
    let mut all = Vec::new();
    for (name, layers) in CRATES {
        let folder = repository().join(name);
        for path in sources(&folder).iter().filter(|path| !path.ends_with("src/lib.rs")) {
            let found =
                faults(layers, path.strip_prefix(&folder).unwrap(), &fs::read_to_string(path).unwrap());
            all.extend(found.iter().map(|fault| format!("{name}/{fault}")));
        }
    }
    assert!(all.is_empty(), "\n{}", all.join("\n"));
}

#[test]
fn the_modules_of_reach_import_only_from_lower_layers() {
    let folder = repository().join("cli/src/addons/reach");
    let mut all = Vec::new();
    for path in sources(&folder) {
        // Treat the add-on as a crate of its own, and the rest of the CLI as a dependency.
        let source = fs::read_to_string(&path).unwrap().replace("crate::", "cli::");
        let source = source.replace("cli::addons::reach::", "crate::").replace("super::super::", "crate::");
        all.extend(faults(&REACH, path.strip_prefix(&folder).unwrap(), &source));
    }
    assert!(all.is_empty(), "\n{}", all.join("\n"));
}

#[test]
fn an_upward_import_is_found_however_it_is_written() {
    for (path, source, expected) in [
        ("store.rs", "use crate::clock::UnixMs;", 0),
        ("store.rs", "use crate::http::App;", 1),
        ("store.rs", "use crate::events::Hub;", 1),
        ("store.rs", "use crate::{clock::UnixMs, http::App};", 1),
        ("store.rs", "use super::http::App;", 1),
        ("store/nodes.rs", "use super::http::App;", 0),
        ("store.rs", "#[cfg(test)]\nmod tests;\nfn app(_: crate::http::App) {}", 1),
        ("store.rs", "#[cfg(test)]\nmod tests {\n    use crate::http::App;\n}", 0),
        ("store.rs", "use crate::addons;", 1),
        ("http.rs", "use crate::addons;", 0),
        ("new.rs", "", 1),
    ] {
        let found = faults(&["clock", "events store", "http"], Path::new(path), source);
        assert_eq!(found.len(), expected, "{path}: {source}: {found:?}");
    }
}

#[test]
fn neither_the_core_nor_another_addon_names_an_addon() {
    let folder = repository().join("server/src");
    for entry in fs::read_dir(folder.join("addons")).unwrap() {
        let path = entry.unwrap().path();
        let is_listed = ADDONS.iter().any(|(addon, _)| path.ends_with(addon));
        assert!(
            is_listed || path.is_file() || path.ends_with("replication"),
            "{}: add it to the list in this test",
            path.display()
        );
    }
    for path in sources(&folder) {
        let named =
            forbidden_addons(path.strip_prefix(&folder).unwrap(), &fs::read_to_string(&path).unwrap());
        assert!(named.is_empty(), "{} names {named:?}: use a point in addons.rs", path.display());
    }
}

#[test]
fn a_named_addon_is_found_however_it_is_written() {
    for (path, source, expected) in [
        ("run/server.rs", "use crate::addons::{self, Addons};", 0),
        ("run/server.rs", "use crate::addons::logs as entries;", 1),
        ("run/server.rs", "use crate::addons::{\n    blocks,\n    logs,\n};", 2),
        ("run/server.rs", "group\n    .addons\n    .logs", 1),
        ("run/server.rs", "use meetpoint_logs::Logs;", 1),
        ("addons/logs/http.rs", "use crate::addons::logs::store;", 0),
        ("addons/notify.rs", "use super::publish;", 1),
        ("addons.rs", "use meetpoint_logs::Logs;", 0),
    ] {
        let found = forbidden_addons(Path::new(path), source);
        assert_eq!(found.len(), expected, "{path}: {source}: {found:?}");
    }
}

/// Each test program is linked with all dependencies, and Cargo runs the programs one after another.
#[test]
fn each_crate_has_at_most_one_test_program() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version", "1"]).current_dir(repository());
    let metadata: Value = serde_json::from_slice(&cargo.output().unwrap().stdout).unwrap();
    for package in metadata["packages"].as_array().unwrap() {
        let expected: &[&str] = match package["name"].as_str() {
            Some("meetpoint-cli") => &["e2e", "privileged"],
            Some("meetpoint-workspace") => &["it", "summary"],
            _ => &["it"],
        };
        for target in
            package["targets"].as_array().unwrap().iter().filter(|target| target["kind"][0] == "test")
        {
            assert!(
                expected.iter().any(|name| target["name"] == *name),
                "{}: make it a module of tests/it",
                target["src_path"]
            );
        }
    }
}
