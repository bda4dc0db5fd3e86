//! The modules of our larger crates are in layers, and each imports only from the layers below its own. So nothing is in a circle, and one can read
//! a crate from the bottom.

use std::fs;
use std::path::{Path, PathBuf};

/// Each crate's modules, from the lowest layer to the highest.
const CRATES: [(&str, &[&str]); 6] = [
    (
        "server/src",
        &[
            "audit_chain clock limits nearest page problem_code random reload_handle seed_facts text_file token_fault \
             unverified_tls uplink warning",
            "data_dir metrics trusted_proxies",
            "config events store",
            "broker_channel listen secrets",
            "addresses identity",
            "relay",
            "service",
            "api_tokens blocks broker_task restore seeds",
            "config_reload",
            "drain",
            "http",
            "server",
            "embedded replication",
        ],
    ),
    (
        "server/relay/src",
        &[
            "addresses keys proxy_protocol source stun_channel",
            "connection_limiter sockets",
            "udp",
            "stream",
            "server",
        ],
    ),
    (
        "sdk/src",
        &[
            "clock key tasks",
            "network",
            "server socket",
            "portmap quic sources",
            "api",
            "directory driver",
            "node",
            "fuzzing",
        ],
    ),
    (
        "sdk/agent/src",
        &[
            "api counters keepalive requests stun synthetic testing",
            "backoff network route",
            "env",
            "control leases nat path",
            "netcheck relay",
            "agent",
        ],
    ),
    (
        "sdk/broker/src",
        &[
            "api limits source",
            "hints state",
            "candidates",
            "introduce judge",
            "announcements clusters connection contention directory discovery guest handshake leases membership pairs paths refused \
             relayed reports requests tickets views wall",
            "introducer",
        ],
    ),
    (
        "sdk/cluster/src",
        &[
            "clock details reader shared",
            "links member",
            "event",
            "messages",
            "driver",
            "core",
            "health seeds services sessions transactions",
            "error recovery report",
            "secrets seed",
            "cluster",
            "builder http",
        ],
    ),
];

/// The sources of a folder, without the files that have only tests. Tests may import everything.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let product = entries.filter(|path| path.file_stem().unwrap() != "tests");
    product.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

/// Describes each import of a module that does not lead to a lower layer.
fn check(layers: &[&str], module: &str, path: &Path, faults: &mut Vec<String>) {
    let layer = |module| layers.iter().position(|layer| layer.split(' ').any(|name| name == module));
    let place = path.display();
    let Some(own) = layer(module) else {
        let advice = "add it to the list in this test, above all that it imports";
        return faults.push(format!("{place}: the module `{module}` is in no layer: {advice}"));
    };
    let text = fs::read_to_string(path).unwrap();
    let code = text.split("#[cfg(test)]\nmod tests").next().unwrap();
    for (line, number) in code.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with("//")) {
        for path in line.split("crate::").skip(1) {
            // Names in capitals are those of the crate's own interface.
            let used = path.split(|c: char| !c.is_ascii_lowercase() && c != '_').next().unwrap();
            if !used.is_empty() && used != module && layer(used).is_none_or(|below| below >= own) {
                let advice = "move what both need to a module below them, or pass it as an argument";
                faults.push(format!("{place}:{number}: {module} -> {used} leads upwards: {advice}"));
            }
        }
    }
}

#[test]
fn modules_import_only_from_lower_layers() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut faults = Vec::new();
    for (folder, layers) in CRATES {
        let folder = root.join(folder);
        for path in sources(&folder) {
            let first = path.strip_prefix(&folder).unwrap().iter().next().unwrap();
            let module = Path::new(first).file_stem().unwrap().to_str().unwrap();
            if module != "lib" {
                check(layers, module, &path, &mut faults);
            }
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}
