//! Prometheus' own tool reads the server's metrics, and tests the alert rules.

use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use meetpoint_test_support::binary::{Server, request};
use meetpoint_test_support::lab::{is_installed, skip};

const PROMTOOL: &str = "promtool";

#[test]
fn promtool_takes_the_metrics_and_the_alert_rules() {
    if !is_installed(PROMTOOL) {
        return skip("promtool_takes_the_metrics_and_the_alert_rules", "promtool is missing");
    }
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::on_loopback(&dir.path().join("data"), &["--relay-ip", "127.0.0.1"]);
    let stream = TcpStream::connect(server.http).expect("a connection");
    let (status, metrics) = request(stream, "", "GET", "/metrics", "").expect("an answer");
    assert_eq!(status, 200, "{metrics}");
    let scraped = dir.path().join("metrics");
    std::fs::write(&scraped, metrics).expect("a file");
    let mut check = Command::new(PROMTOOL);
    check.args(["check", "metrics"]).stdin(std::fs::File::open(&scraped).expect("the file"));
    passes(&mut check);

    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker/prometheus/alerts.test.yml");
    passes(Command::new(PROMTOOL).args(["test", "rules"]).arg(tests));
}

fn passes(command: &mut Command) {
    let output = command.output().expect("promtool runs");
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}
