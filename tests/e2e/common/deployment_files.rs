//! Reads the servers' arguments and environment from the deployment files in `docker/`.

use std::collections::BTreeMap;
use std::path::Path;

use yaml_serde::Value as Yaml;

pub(crate) type Environment = BTreeMap<String, String>;

/// The arguments and the environment of one server.
pub(crate) struct Launch {
    pub(crate) args: Vec<String>,
    pub(crate) env: Environment,
}

impl Launch {
    /// Replaces the file's `hosts` with `ips`, and its configuration directories with `etc`.
    pub(crate) fn relocate(&mut self, hosts: &[String], ips: &[String], etc: &Path) {
        let etc = etc.display().to_string();

        for value in self.env.values_mut() {
            for (host, ip) in hosts.iter().zip(ips) {
                *value = value.replace(&format!("{host}:"), &format!("{ip}:"));
                if value == host {
                    value.clone_from(ip);
                }
            }
            *value = value.replace("/etc/meetpoint", &etc).replace("/run/secrets", &etc);
        }
    }
}

fn file(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker").join(name);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// All documents of a YAML file, with `<<` resolved.
pub(crate) fn documents(name: &str) -> Vec<Yaml> {
    let parse = |document| {
        let mut value: Yaml = yaml_serde::from_str(document).expect("YAML");
        value.apply_merge().expect("merges");
        value
    };
    file(name).split("\n---\n").map(parse).collect()
}

pub(crate) fn text(value: &Yaml) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value:?} is no text")).to_owned()
}

fn list(value: &Yaml) -> Vec<String> {
    value.as_sequence().into_iter().flatten().map(text).collect()
}

/// The variables of a file for systemd or `docker run --env-file`.
fn variables(text: &str) -> Environment {
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let pair = |line: &str| line.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    lines.map(|line| pair(line).unwrap_or_else(|| panic!("{line}"))).collect()
}

/// The hosts of a list of addresses.
pub(crate) fn hosts(env: &Environment) -> Vec<String> {
    let join = env.get("MEETPOINT_JOIN").expect("a list of servers");
    join.split(',').map(|addr| addr.rsplit_once(':').expect("a port").0.to_owned()).collect()
}

/// Derives three servers from the file of the first, by replacing its own address.
pub(crate) fn by_variables(name: &str, more: &Environment) -> Vec<Launch> {
    let first = variables(&file(name));
    let hosts = hosts(&first);
    let of = |host: &String| {
        let own = first.iter().map(|(name, value)| {
            let is_shared = value.contains(',');
            (name.clone(), if is_shared { value.clone() } else { value.replace(&hosts[0], host) })
        });
        Launch { args: vec!["serve".to_owned()], env: own.chain(more.clone()).collect() }
    };
    hosts.iter().map(of).collect()
}

/// The variables that the systemd drop-in for several servers sets.
pub(crate) fn by_unit() -> Environment {
    let unit = file("several.conf");
    let set =
        unit.lines().filter_map(|line| line.strip_prefix("Environment=")).collect::<Vec<_>>().join("\n");
    let credential = "LoadCredential=servers-secret:/etc/meetpoint/servers-secret";
    assert!(unit.lines().any(|line| line == credential), "{unit}");
    variables(&set.replace("/run/credentials/%n/", "/etc/meetpoint/"))
}

/// The variables of a pod: `$(NAME)` stands for an earlier one.
fn of_pod(env: &Yaml, name: &str, host: &str) -> Environment {
    let mut known = Environment::new();
    for variable in env.as_sequence().expect("variables") {
        let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
            Some("status.podIP") => host.to_owned(),
            Some("metadata.name") => name.to_owned(),
            Some(other) => panic!("{other}"),
            None => known.iter().fold(text(&variable["value"]), |value, (name, known)| {
                value.replace(&format!("$({name})"), known)
            }),
        };
        known.insert(text(&variable["name"]), value);
    }
    known
}

/// The servers that the Kubernetes manifest starts.
pub(crate) fn pods() -> Vec<Launch> {
    let objects = documents("kubernetes.yaml");
    let of = |kind: &str| objects.iter().find(|object| object["kind"] == kind).expect("an object");
    let set = &of("StatefulSet")["spec"];
    let container = &set["template"]["spec"]["containers"][0];
    assert_eq!(text(&container["image"]), format!("meetpoint:{}", env!("CARGO_PKG_VERSION")));
    let name = text(&of("StatefulSet")["metadata"]["name"]);
    let domain = text(&set["serviceName"]);
    let pods = 0..set["replicas"].as_u64().expect("a number");
    let plan = |pod| {
        let name = format!("{name}-{pod}");
        let host = format!("{name}.{domain}");
        Launch { args: list(&container["args"]), env: of_pod(&container["env"], &name, &host) }
    };
    pods.map(plan).collect()
}
