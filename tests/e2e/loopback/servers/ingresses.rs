//! Each of several servers is an ingress to the published offers.

use std::process::Command;

use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::command::started;
use meetpoint_test_support::poll::wait_until;

use super::Servers;
use crate::common::publishing::{Ingress, Site, WEB, allow_all, member};

#[test]
fn every_server_is_an_ingress_also_after_the_leader_is_killed() {
    let (mut servers, ingresses, site) =
        (Servers::bootstrap(), [(); 3].map(|()| Ingress::new()), Site::on_loopback());
    servers.running.remove(0).process.terminate().expect("a clean end");
    // Whichever server leads ends the visitors' TLS, so all have the same certificate.
    let ingresses = ingresses.each_ref().map(|ingress| ingress.with_certificate_of(&ingresses[0]));
    for (number, ingress) in ingresses.iter().enumerate() {
        let mut flags = ingress.flags();
        flags.extend((number > 0).then(|| format!("--join={}", servers.raft[0])));
        servers.start(number, &flags.iter().map(String::as_str).collect::<Vec<_>>());
        servers.until(|list| list.iter().filter(|server| server["role"] != "learner").count() == number + 1);
    }
    allow_all(&servers.running[0]);
    let mut up = member(Command::new(meetpoint()), &servers.running[0]);
    up.env("MEETPOINT_RENDEZVOUS", servers.running[1].url()).env("XDG_CONFIG_HOME", servers.folder.path());
    let _up = started(
        up.args(["up", "--name=home", "--offer", &site.offer("web"), "--publish=web"]),
        "is published",
    );
    let is_served = |ingress: &Ingress| {
        ingress.visit(&["--interface", "127.0.0.9", WEB]).contains("x-forwarded-for: 127.0.0.9")
    };
    assert_eq!(ingresses.map(is_served), [true; 3]);

    servers.running.remove(0).process.kill().expect("it ends");
    for ingress in &ingresses[1..] {
        wait_until(|| is_served(ingress), || ingress.visit(&[WEB]));
    }
}
