//! The lines that `meetpoint serve` prints to stdout.
//!
//! The lines that begin with `listening` and `fingerprint` are for programs, and never change. On a terminal the tokens follow, and last
//! the dashboard's address and the next step, unless the log is JSON, whose reader expects nothing else in between. In journald and in the
//! logs of a container, the log's line `serving` has the dashboard's address and the fingerprint.

use std::io::IsTerminal;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use meetpoint_proto::shell;
use meetpoint_server::{Info, ServeConfig};

use crate::log::LogFormat;

/// The defaults with which the operator's commands find a server and its admin token.
const DEFAULT_SERVER: &str = "http://127.0.0.1:8080";
const DEFAULT_DATA: &str = "meetpoint-data";
/// Pairs of digits of the fingerprint in a line, so that it fits into a narrow terminal.
const PAIRS_PER_LINE: usize = 16;

/// The files that hold the tokens.
pub(super) struct TokenFiles {
    admin: PathBuf,
    viewer: PathBuf,
}

impl TokenFiles {
    pub(super) fn of(config: &ServeConfig) -> Self {
        let given = |token: &Option<meetpoint_server::GivenToken>| token.as_ref()?.file.clone();
        Self {
            admin: given(&config.admin_token).unwrap_or_else(|| config.data.join("admin-token")),
            viewer: given(&config.viewer_token).unwrap_or_else(|| config.data.join("viewer-token")),
        }
    }
}

/// The lines after the listening addresses: the fingerprint, and on a terminal the next steps.
pub(super) fn notes(info: &Info, files: &TokenFiles, log: LogFormat) -> Vec<String> {
    let mut lines = vec![format!("fingerprint {}", info.fingerprint)];
    if std::io::stdout().is_terminal() {
        lines.extend(tokens(info));
        if matches!(log, LogFormat::Text) {
            lines.extend(next_steps(info, files));
        }
    }
    lines
}

fn tokens(info: &Info) -> Vec<String> {
    let mut lines = vec![format!("API documentation: http://{}/docs", near(info.http))];
    lines.extend(info.new_admin_token.as_ref().map(|token| format!("admin token: {}", token.reveal())));
    lines.extend(info.join_token.as_ref().map(|token| {
        let url = shell::word(&info.url);
let token = shell::word(token.reveal());
        format!(
            "\nto join from another machine:\n  meetpoint node --rendezvous {url} --name NAME --join-token {token}"
        )
    }));
    lines
}

/// The dashboard's address, and the command that adds a machine.
fn next_steps(info: &Info, files: &TokenFiles) -> Vec<String> {
    let mut lines = vec![
        format!("\ndashboard, with the token in {}:\n  {}/", files.viewer.display(), info.url),
        "the SHA-256 fingerprint of its certificate, to compare with the browser's:".to_owned(),
    ];
    let pairs: Vec<&str> = info.certificate_sha256.split(':').collect();
    lines.extend(pairs.chunks(PAIRS_PER_LINE).map(|part| format!("  {}", part.join(":"))));
    // No other machine reaches a server that listens on loopback only.
    if info.http_ips.iter().any(|ip| !ip.is_loopback()) {
        lines.push(format!(
            "\nto add a machine, in a second terminal:\n  {}",
            invite(info.http, &info.fingerprint.to_string(), &files.admin)
        ));
    }
    lines
}

/// `meetpoint invite`, with the flags that it needs for this server.
fn invite(http: SocketAddr, fingerprint: &str, admin_token: &Path) -> String {
    let mut command = "meetpoint invite".to_owned();
    let near = near(http);
    let url = |scheme: &str| shell::word(&format!("{scheme}://{near}"));
    if !near.ip().is_loopback() {
        // No certificate authority vouches for the server, and plain HTTP is for loopback only.
        command += &format!(" --server {} --fingerprint {fingerprint}", url("https"));
    } else if url("http") != DEFAULT_SERVER {
        command += &format!(" --server {}", url("http"));
    }
    let token = admin_token.strip_prefix(".").unwrap_or(admin_token);
    if token != Path::new(DEFAULT_DATA).join("admin-token") {
        command += &format!(" --admin-token-file {}", shell::path(admin_token));
    }
    command
}

/// The server's address for programs on this machine.
fn near(http: SocketAddr) -> SocketAddr {
    let ip = match http.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, http.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_invite_finds_the_server() {
        let check = |http: &str, data: &str, expect: &str| {
            let admin_token = Path::new(data).join("admin-token");
            let command = invite(http.parse().expect("an address"), "abc", &admin_token);
            assert_eq!(command, format!("meetpoint invite{expect}"), "{http} {data}");
        };
        check("0.0.0.0:8080", "./meetpoint-data", "");
        check("0.0.0.0:8080", "meetpoint-data", "");
        check("0.0.0.0:9090", "./meetpoint-data", " --server http://127.0.0.1:9090");
        check("[::]:8080", "/data", " --server \"http://[::1]:8080\" --admin-token-file /data/admin-token");
        check("0.0.0.0:8080", "/my data", " --admin-token-file '/my data/admin-token'");
        let https = " --server https://20.0.0.7:8080 --fingerprint abc";
        check("20.0.0.7:8080", "./meetpoint-data", https);
    }
}
