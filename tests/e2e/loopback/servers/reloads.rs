//! `POST /v1/reload` at a follower, which the leader authorizes and sends back.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use meetpoint_test_support::binary::request;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use serde_json::{Value, json};

use super::Servers;

/// Longer than a server waits for a silent one.
const READ_TIME: Duration = Duration::from_secs(5);
const SETTING: &str = "limit-connections = 300\n";

/// A named pipe delays the first read of the configuration file, as a slow disk does.
#[test]
fn a_slow_reload_runs_once_and_reports_its_changes() {
    let mut servers = Servers::bootstrap_stable();
    let config = servers.folder.path().join("server.toml");
    fs::write(&config, "").unwrap();
    let leader = servers.raft[0].clone();
    servers.start(1, &["--join", &leader, "--config", config.to_str().unwrap()]);
    servers.until(|list| list.iter().filter(|server| server["role"] != "learner").count() == 2);

    fs::remove_file(&config).unwrap();
    mkfifo(&config, Mode::S_IRWXU).unwrap();
    thread::spawn(move || {
        let mut pipe = File::options().write(true).open(&config).unwrap();
        fs::remove_file(&config).unwrap();
        fs::write(&config, SETTING).unwrap();

        thread::sleep(READ_TIME);
        pipe.write_all(SETTING.as_bytes()).unwrap();
    });

    let follower = TcpStream::connect(servers.running[1].http).unwrap();
    let (status, body) = request(follower, &servers.admin_token(), "POST", "/v1/reload", "").unwrap();
    assert_eq!(status, 200, "{body}");
    assert_eq!(serde_json::from_str::<Value>(&body).unwrap()["changed"], json!(["limit-connections"]));
}
