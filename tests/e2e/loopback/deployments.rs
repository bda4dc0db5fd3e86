//! The deployment files. Each test of several servers starts the real binary three times, with the commands and the environment of one
//! file; only addresses and folders are replaced. `clients::deployments` tests their relays.

use std::path::PathBuf;
use std::process::{Command, Output};

use meetpoint_lab::Process;
use meetpoint_test_support::address::free_address;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use serde_json::Value;
use yaml_serde::Value as Yaml;

use crate::common::deployment_files::{
    Environment, Launch, by_unit, by_variables, documents, hosts, pods, text,
};

/// Three servers with folders and addresses of their own.
struct Deployment {
    folder: tempfile::TempDir,
    /// Each server can use all ports of its address, as on a machine of its own.
    ips: [String; 3],
    running: Vec<Option<Process>>,
}

impl Deployment {
    /// Files that a deployment expects are in `etc`.
    fn new() -> Self {
        super::turns::wait_for_turn();

        let ips = std::array::from_fn(|_| free_address().to_string());
        let folder = tempfile::tempdir().expect("a directory");
        let site = Self { folder, ips, running: Vec::new() };
        std::fs::create_dir(site.etc()).expect("a directory");
        std::fs::write(site.etc().join("servers-secret"), "a phrase that all servers share").expect("a file");
        site
    }

    fn etc(&self) -> PathBuf {
        self.folder.path().join("etc")
    }

    fn ip(&self, number: usize) -> String {
        self.ips[number].clone()
    }

    /// Starts all servers, kills the leader, and checks that no change is lost and that nodes can
    /// still connect.
    fn check(mut self, plans: Vec<Launch>) {
        let hosts = hosts(&plans[0].env);
        assert_eq!((plans.len(), hosts.len()), (3, 3));
        for (number, plan) in plans.into_iter().enumerate() {
            let process = self.start(number, plan, &hosts);
            self.running.push(Some(process));
        }
        let leading = |server: &Value| server["role"] == "leader";
        let servers = self.until("three servers, one of which leads", &["servers"], |servers| {
            let voters = servers.iter().filter(|server| server["role"] != "learner");
            voters.count() == 3 && servers.iter().any(leading)
        });
        let (before, after) =
            (["tokens", "create", "--label", "before"], ["tokens", "create", "--label", "after"]);
        self.until("a change", &before, |_| true);
        let leader = servers.iter().find(|server| leading(server)).expect("one leads");
        let addr = leader["raft_addr"].as_str().expect("an address");
        let lost = (0..3).find(|number| addr.starts_with(&format!("{}:", self.ip(*number))));
        let lost = lost.unwrap_or_else(|| panic!("{addr} is of none of them"));
        self.running[lost].take().expect("it runs").kill().expect("SIGKILL");
        self.until("a change without the leading server", &after, |_| true);
        self.until("both changes", &["tokens", "list"], |tokens| {
            ["before", "after"].iter().all(|label| tokens.iter().any(|token| token["label"] == *label))
        });

        self.connect_nodes([(lost + 1) % 3, (lost + 2) % 3]);
    }

    /// Joins one node through each of these servers, and has one ping the other.
    fn connect_nodes(&self, servers: [usize; 2]) {
        let [mut alice, mut bob] = servers.map(|number| {
            let token = self.folder.path().join(format!("{number}/meetpoint-data/join-token"));
            let mut command = Command::new(meetpoint());
            command.env_clear().env("HOME", self.folder.path()).current_dir(self.folder.path());
            command.env("MEETPOINT_JOIN_TOKEN", std::fs::read_to_string(token).expect("a token"));
            command.env("MEETPOINT_RENDEZVOUS", format!("https://{}:8080", self.ip(number)));
            command
        });

        let _bob = started(bob.args(["node", "--name=bob"]), "joined");
        alice.args(["ping", "bob", "--count=1"]);
        poll(STEP_TIMEOUT * 2, POLL_INTERVAL, || {
            let output = alice.output().expect("it runs");
            output.status.success().then_some(()).ok_or_else(|| format!("{output:?}"))
        });
    }

    fn start(&self, number: usize, mut plan: Launch, hosts: &[String]) -> Process {
        let ip = self.ip(number);
        plan.relocate(hosts, &self.ips, &self.etc());

        // By default a server listens on all addresses, which here are also those of the others.
        let listen = [("MEETPOINT_HTTP", 8080), ("MEETPOINT_STUN", 3478)];
        let mut env: Environment =
            listen.map(|(name, port)| (name.to_owned(), format!("{ip}:{port}"))).into_iter().collect();
        env.extend(plan.env);
        if let Some(relay_ip) = env.get_mut("MEETPOINT_RELAY_IP").filter(|value| *value == "auto") {
            *relay_ip = ip;
        }

        let data = self.folder.path().join(number.to_string());
        std::fs::create_dir(&data).expect("a directory");
        let mut command = Command::new(meetpoint());
        command.args(plan.args).env_clear().envs(env).current_dir(data);
        Process::spawn(&format!("server {number}"), &mut command).expect("it starts")
    }

    /// Runs an operator's command as on the machine of this server. Returns `None` if the server was killed.
    fn operate(&self, number: usize, args: &[&str]) -> Option<Output> {
        self.running[number].as_ref()?;
        let url = format!("http://{}:8080", self.ip(number));
        let mut command = Command::new(meetpoint());
        command.args(args).args(["--json", "--server", &url]).env_clear();
        Some(command.current_dir(self.folder.path().join(number.to_string())).output().expect("it runs"))
    }

    /// Repeats a command until one of the servers gives the expected list, and returns that.
    fn until(&self, what: &str, args: &[&str], is_expected: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        poll(STEP_TIMEOUT * 2, POLL_INTERVAL, || {
            for output in (0..3).filter_map(|number| self.operate(number, args)) {
                let answer: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
                let items = answer.as_array().cloned().unwrap_or_default();
                if output.status.success() && is_expected(&items) {
                    return Ok(items);
                }
            }
            let logs = self.running.iter().flatten().map(|process| format!("\n{}", process.output()));
            Err(format!("no {what}:{}", logs.collect::<String>()))
        })
    }
}

#[test]
fn compose_starts_three_servers() {
    let compose = documents("compose.cluster.yaml").remove(0);
    let services = compose["services"].as_mapping().expect("services");
    let plan = |(_, service): (&Yaml, &Yaml)| {
        let env = service["environment"].as_mapping().expect("variables");
        let env = env.iter().map(|(name, value)| (text(name), text(value))).collect();
        // Without a command, the image's default applies.
        assert!(service.get("command").is_none());
        Launch { args: vec!["serve".to_owned()], env }
    };
    Deployment::new().check(services.iter().map(plan).collect());
}

#[test]
fn three_machines_with_systemd_are_one_service() {
    Deployment::new().check(by_variables("server.env", &by_unit()));
}

#[test]
fn servers_for_several_lans_are_one_service() {
    Deployment::new().check(by_variables("lans.env", &by_unit()));
}

/// With a certificate of the authority that the operator has made.
#[test]
fn servers_of_an_isolated_network_are_one_service() {
    let site = Deployment::new();
    let tls = site.etc().join("tls");
    let names: Vec<String> = (0..3).map(|number| site.ip(number)).collect();
    let ca = |args: &[&str]| {
        let made = Command::new(meetpoint()).args(["ca", "--dir"]).arg(&tls).args(args).output();
        let made = made.expect("it runs");
        assert!(made.status.success(), "{made:?}");
    };
    ca(&["init"]);
    ca(&["issue", "server", &names[0], &names[1], &names[2]]);
    site.check(by_variables("airgap.env", &by_unit()));
}

#[test]
fn kubernetes_starts_three_servers() {
    Deployment::new().check(pods());
}

#[test]
fn compose_passes_on_every_setting_of_the_server() {
    let settings = succeeds(Command::new(meetpoint()).env_clear().args(["config", "explain", "serve"]));
    let mut variables: Vec<&str> =
        settings.split_whitespace().filter(|word| word.starts_with("MEETPOINT_")).collect();
    assert!(variables.contains(&"MEETPOINT_SEEDS"), "{settings}");

    // A development server only listens on loopback, so it is of no use in a container.
    variables.retain(|variable| *variable != "MEETPOINT_DEV");

    let tracing = include_str!("../../../docs/guides/traces.md").split('`');
    variables.extend(tracing.filter(|word| word.starts_with("OTEL_") && !word.contains(['*', '='])));
    variables.extend(["HTTPS_PROXY", "https_proxy", "http_proxy", "ALL_PROXY", "NO_PROXY", "no_proxy"]);
    variables.extend(["SSL_CERT_FILE", "SSL_CERT_DIR"]);

    for name in ["compose.yaml", "compose.bridge.yaml"] {
        let compose = documents(name).remove(0);
        let passed = &compose["services"]["server"]["environment"];
        let missing: Vec<_> = variables.iter().filter(|variable| passed.get(variable).is_none()).collect();
        assert!(missing.is_empty(), "add to the environment in docker/{name}: {missing:?}");
    }
}
