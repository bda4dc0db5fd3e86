//! Checks that `Server::check` fails exactly when the server does not start, for random
//! combinations of settings and of damage to the data directory.

use std::net::TcpListener;
use std::path::Path;

use meetpoint_server::Server;
use meetpoint_test_support::port::free_port;
use meetpoint_test_support::rng::SeededRng;

use crate::running::{Running, args, config};

const CASES: u64 = 80;
/// `PORT` is a free port, `TAKEN` belongs to another program, and `DATA` is the data directory.
const SETTINGS: [&str; 20] = [
    "--http 127.0.0.1:PORT",
    "--http 127.0.0.1:TAKEN",
    "--http 192.0.2.1:PORT",
    "--metrics 0.0.0.0:PORT",
    "--metrics 127.0.0.1:TAKEN",
    "--stun 127.0.0.1:PORT",
    "--stun-alt-port PORT",
    "--stun-tcp 127.0.0.1:PORT",
    "--relay-ip 127.0.0.1 --relay-shared-ports PORT-PORT",
    "--relay-ip 192.0.2.1",
    "--cluster-network-type PUBLIC",
    "--cluster-network-type PRIVATE",
    "--node-network-type PUBLIC",
    "--seed a@20.0.0.1:8080",
    "--seed a@10.0.0.1:8080",
    "--public 10.0.0.1:8080 --relay-ip 127.0.0.1",
    "--tls-cert DATA/tls/cert.pem --tls-key DATA/tls/key.pem",
    "--tls-cert DATA/tls/key.pem --tls-key DATA/tls/cert.pem",
    "--viewer-token-file DATA/admin-token",
    "--open-join",
];
const FILES: [&str; 7] =
    ["meetpoint.db", "join-token", "admin-token", "seed-key", "credential-secret", "tls/key.pem", "raft"];

fn random_flags(rng: &mut SeededRng, data: &Path, taken: u16) -> String {
    let settings: Vec<_> = (0..=rng.below(2)).map(|_| rng.pick(&SETTINGS)).collect();
    let line = settings.join(" ").replace("PORT", &free_port().to_string());
    line.replace("TAKEN", &taken.to_string()).replace("DATA", data.to_str().unwrap())
}

#[tokio::test]
async fn the_check_agrees_with_the_start() {
    let other_program = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut outcomes = [0, 0];

    for seed in 0..CASES {
        let mut rng = SeededRng::new(seed);
        let dir = tempfile::tempdir().unwrap();
        let flags = random_flags(&mut rng, dir.path(), other_program.local_addr().unwrap().port());
        let flags: Vec<_> = flags.split(' ').collect();

        Running::start(config(dir.path(), &[])).await.unwrap().stop().await.unwrap();
        if !args(dir.path(), &flags).is_ok_and(|args| args.validate().is_ok()) {
            continue;
        }
        let config = config(dir.path(), &flags);
        let damaged = rng.chance(200).then(|| rng.pick(&FILES));
        if let Some(name) = damaged {
            std::fs::write(dir.path().join(name), "damaged").unwrap();
        }

        let checked = Server::check(&config).await;
        let started = Running::start(config).await;
        assert_eq!(
            checked.is_ok(),
            started.is_ok(),
            "{flags:?}, {damaged:?}: {checked:?}, {:?}",
            started.err()
        );
        outcomes[usize::from(checked.is_ok())] += 1;
        if let Ok(server) = started {
            server.stop().await.unwrap();
        }
    }
    assert!(outcomes.iter().all(|count| *count >= 10), "{outcomes:?}");
}

#[tokio::test]
async fn only_the_ports_of_the_running_server_count_as_free() {
    let dir = tempfile::tempdir().unwrap();
    let own = format!("127.0.0.1:{}", free_port());
    let other_program = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = other_program.local_addr().unwrap().to_string();
    let server = Running::with_source(dir.path(), &["--http", &own]).await;

    Server::check(&config(dir.path(), &["--http", &own])).await.unwrap();
    Server::check(&config(dir.path(), &["--metrics", &own])).await.unwrap();
    Server::check(&config(dir.path(), &["--metrics", &taken])).await.unwrap_err();

    let unused = dir.path().join("unused");
    Server::check(&config(&unused, &["--http", &own])).await.unwrap_err();
    Server::check(&config(&unused, &[])).await.unwrap();
    assert!(!unused.exists());
    server.stop().await.unwrap();
}
