//! Shows that the targets can fail: the server's target detects a server that allows too much, and each exemption of the
//! differential check still occurs.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use std::time::{Duration, Instant};

use meetpoint_fuzz::{Difference, SEED, differences, is_relayed, play};
use meetpoint_proto::PresenceId;
use meetpoint_turn::{Config, Input, RelayConfig, StunServer};

fn corpus(target: &str) -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    let mut paths: Vec<_> =
        std::fs::read_dir(folder).expect("a corpus").map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths.into_iter().map(|path| std::fs::read(path).expect("a file")).collect()
}

fn server(config: Config) -> StunServer {
    StunServer::new(config, SEED).expect("a good configuration")
}

fn relay(config: &mut Config) -> &mut RelayConfig {
    config.relay.as_mut().expect("a relay")
}

#[test]
fn a_server_that_allows_too_much_is_noticed() {
    let corpus = corpus("server");
    let check = |what: &str, make: fn(Config, Instant) -> StunServer| {
        let fails = |bytes: &Vec<u8>| catch_unwind(AssertUnwindSafe(|| play(bytes, make))).is_err();
        assert!(corpus.iter().any(fails), "{what} is not noticed");
    };
    check("relaying to private addresses", |mut config, _| {
        relay(&mut config).allow = ["0.0.0.0/0", "::/0"].map(|text| text.parse().expect("a block")).into();
        server(config)
    });
    check("relaying to the server's own addresses", |mut config, _| {
        relay(&mut config).own_ips.clear();
        server(config)
    });
    check("another quota", |mut config, _| {
        let limits = &mut config.limits.relay;
        (limits.allocations_per_user, limits.allocations_per_source, limits.allocations) = (9, 9, 99);
        server(config)
    });
    check("relaying between nodes that were not introduced", |config, now| {
        let mut server = server(config);
        let [a, b] = [0, 1].map(|number| PresenceId::from_bytes([number; 16]));
        let until = now + Duration::from_secs(1 << 30);
        server.handle(now, Input::Introduced { a, b, until });
        server
    });
}

#[test]
fn each_difference_still_happens() {
    let found: BTreeSet<_> = corpus("stun_codecs").iter().flat_map(|bytes| differences(bytes)).collect();
    assert_eq!(found, BTreeSet::from(Difference::ALL));
}

/// A target whose requests are all refused would show nothing about grants.
#[test]
fn corpus_reaches_a_granted_allocation() {
    let relayed = corpus("relay_client").iter().filter(|bytes| is_relayed(bytes)).count();
    assert!(relayed > 1, "{relayed} inputs");
}
