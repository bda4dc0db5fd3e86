//! A new leader knows what its predecessor has told the operator.

use super::Servers;
use crate::common::election::ElectionTimeout;
use crate::loopback::notifications::receivers::Mock;
use crate::loopback::notifications::{machine, wait_for_deliveries};

#[test]
fn new_leader_repeats_nothing_and_reports_the_return() {
    let hook = Mock::web(|_| ("200 OK", String::new()));
    let url = format!("http://{}", hook.addr);
    let flags = ["--notify-webhook", &url, "--notify-offline-after", "1s", "--notify-disk-below", "1"];
    let mut servers = Servers::bootstrap_with(ElectionTimeout::Default, &flags);
    servers.join(1);
    servers.join(2);
    let token = servers.running[0].join_token();
    let home = |servers: &Servers| {
        machine(servers.folder.path(), &format!("http://{}", servers.http[1]), "home", Some(&token))
    };
    let node = home(&servers);
    assert_eq!(hook.next_title(), "home joined");
    drop(node);
    assert_eq!(hook.next_title(), "home is offline");
    wait_for_deliveries(&servers.running[0], 2);

    servers.running.remove(0).process.kill().expect("SIGKILL");
    servers.create_eventually("after");
    let _node = home(&servers);
    assert_eq!(hook.next_title(), "home is back online");
}
