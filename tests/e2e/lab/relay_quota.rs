//! The relay traffic of nodes counts toward their owners' daily quotas.

use std::time::{Duration, UNIX_EPOCH};

use meetpoint::{Node, PathKind};
use meetpoint_lab::{Host, NatKind};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::lab::{lab_or_skip, runtime_on};
use meetpoint_test_support::networks::Site;
use meetpoint_test_support::passes::{ISSUER_PATH, issuer};
use meetpoint_test_support::poll::wait_until;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::common::nodes::{connect, echo, soon, user_at};

const MESSAGE_LEN: usize = 50_000;
const DAY_S: u64 = 86_400;
/// Quotas are reset at midnight UTC, so a test must not start this shortly before.
const MIDNIGHT_MARGIN_S: u64 = 120;

/// A server, the host from which it is operated, and the URL at which nodes join.
pub(super) struct Deployment<'a> {
    pub(super) server: &'a Server,
    pub(super) operator: &'a Host,
    pub(super) url: String,
}

struct Device {
    node: Node,
    runtime: Runtime,
}

impl Deployment<'_> {
    fn operate(&self, method: &str, path: &str, body: &str) -> Value {
        let (status, response) = self.server.operate(self.operator, method, path, body);
        assert!(status < 300, "{status}: {response}");
        response
    }

    fn list(&self, path: &str) -> Vec<Value> {
        self.operate("GET", path, "")["items"].as_array().expect("a list").clone()
    }

    fn device(&self, host: &Host, owner: &'static str) -> Device {
        let runtime = runtime_on(host);
        let starting = runtime.spawn(user_at(&self.url, self.server, owner).start());
        Device { node: runtime.block_on(starting).expect("no panic").expect("it joins"), runtime }
    }

    fn set_quota(&self, bytes: usize) {
        self.operate("PUT", "/v1/relay/quotas/default%2Fann", &json!({ "bytes_per_day": bytes }).to_string());
    }

    /// Exhausts and then raises Ann's quota. The two `hosts` need the relay to reach each other.
    /// The first one has a direct path to `public`.
    pub(super) fn check_quota(&self, hosts: [&Host; 2], public: Option<&Host>) {
        let until_midnight_s = DAY_S - UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs() % DAY_S;
        if until_midnight_s < MIDNIGHT_MARGIN_S {
            std::thread::sleep(Duration::from_secs(until_midnight_s));
        }

        self.operate("PUT", ISSUER_PATH, &issuer());
        let [phone, laptop] = hosts.map(|host| self.device(host, "ann"));
        let bob = self.device(hosts[1], "bob");
        let carol = public.map(|host| self.device(host, "carol"));
        let runtime = &bob.runtime;
        let direct = carol.as_ref().map(|carol| runtime.block_on(connect(&phone.node, &carol.node)));

        let relayed = runtime.block_on(connect(&phone.node, &laptop.node));
        assert_eq!(relayed[0].path().borrow().kind, PathKind::Relayed);
        runtime.block_on(echo(&relayed[0], &relayed[1], &vec![7; MESSAGE_LEN]));
        let sessions = || self.list("/v1/relay/sessions");
        wait_until(
            || sessions().iter().any(|row| row["account"] == "default/ann"),
            || json!(sessions()).to_string(),
        );

        let usage = || self.list("/v1/relay/usage");
        let is_counted = |row: &Value| {
            // Each direction may use the sender's allocation, the receiver's, or both.
            let bytes: u64 =
                ["bytes_to_peer", "bytes_to_client"].iter().filter_map(|key| row[key].as_u64()).sum();
            row["user"] == "default/ann" && bytes >= 2 * MESSAGE_LEN as u64
        };
        wait_until(|| usage().iter().any(is_counted), || json!(usage()).to_string());

        // The quota also applies to a node that joins later.
        self.set_quota(MESSAGE_LEN);
        let tablet = self.device(hosts[0], "ann");
        for device in [&phone, &tablet] {
            let explain = || device.node.explain(bob.node.id());
            wait_until(|| explain().contains("daily relay quota"), explain);
        }
        let attempt = runtime.block_on(soon("the error", tablet.node.connect(bob.node.id())));
        let error = attempt.expect_err("the quota is used up").to_string();
        assert!(error.contains("daily relay quota"), "{error}");
        if let Some([outbound, inbound]) = &direct {
            runtime.block_on(echo(outbound, inbound, b"still direct"));
        }

        self.set_quota(1 << 30);
        let explain = || phone.node.explain(bob.node.id());
        wait_until(|| !explain().contains("daily relay quota"), explain);
        let _recovered = runtime.block_on(connect(&phone.node, &bob.node));
    }
}

#[test]
fn node_quotas_apply_over_udp_on_shared_ports() {
    let Some(mut lab) = lab_or_skip("node_quotas_apply_over_udp_on_shared_ports") else { return };
    let hosts = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    let public = lab.node(NatKind::Open).expect("a host");
    let data = tempfile::tempdir().expect("a directory");
    let flags = ["--relay-shared-ports", "49152-49153"];
    let server = Server::public(&lab, data.path(), &flags);

    let deployment = Deployment { server: &server, operator: lab.server(), url: server.url() };
    deployment.check_quota(hosts.each_ref(), Some(&public));
}

#[test]
fn node_quotas_apply_on_the_http_port() {
    let Some(mut lab) = lab_or_skip("node_quotas_apply_on_the_http_port") else { return };
    let sites = [(); 2].map(|()| Site::new(&mut lab));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, data.path(), &[]);
    for site in &sites {
        site.pass_only(server.http.port());
    }

    let deployment = Deployment { server: &server, operator: lab.server(), url: server.url() };
    deployment.check_quota(sites.each_ref().map(|site| &site.host), None);
}
