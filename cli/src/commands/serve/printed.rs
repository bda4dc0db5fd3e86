//! The startup output that `meetpoint serve` prints to stdout.
//!
//! Scripts parse the lines that begin with `listening` and `fingerprint`, so their format must not
//! change.
//!
//! On a terminal, these lines are followed by a summary that shows the dashboard URL, the token
//! files and the commands for adding a node. If the log format is JSON, the summary is limited to
//! the API docs URL, any newly generated admin token and the join command.
//!
//! If stdout is not a terminal (for example, under systemd or in a container), no summary is
//! printed. The dashboard URL and certificate fingerprint still appear in the `serving` log line.

use std::io::IsTerminal;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use meetpoint_proto::shell;
use meetpoint_server::{GivenToken, Info, ServeConfig};

use crate::commands::local_server::{DEFAULT_DATA, DEFAULT_SERVER};
use crate::log::LogFormat;
use crate::output;
use crate::output::table::LabeledList;

/// Pairs of digits of the fingerprint in a line, so that it fits into a narrow terminal.
const PAIRS_PER_LINE: usize = 16;
/// Time allowed for the first check of the server's own seed, which is normally a local request.
const SEED_CHECK_MARGIN: Duration = Duration::from_millis(500);

/// The files that hold the tokens. A token that is configured as a value has no file.
pub(super) struct TokenFiles {
    data: PathBuf,
    admin: Option<PathBuf>,
    viewer: Option<PathBuf>,
    join: Option<PathBuf>,
}

impl TokenFiles {
    pub(super) fn of(config: &ServeConfig) -> Self {
        let file = |token: &Option<GivenToken>, name: &str| match token {
            Some(given) => given.file.clone(),
            None => Some(config.data.join(name)),
        };
        Self {
            data: config.data.clone(),
            admin: file(&config.admin_token, "admin-token"),
            viewer: file(&config.viewer_token, "viewer-token"),
            join: config.join_token.is_none().then(|| config.data.join("join-token")),
        }
    }
}

/// The lines that directly follow the listening addresses.
pub(super) fn notes(info: &Info, log: LogFormat) -> Vec<String> {
    let mut lines = vec![format!("fingerprint {}", info.fingerprint)];
    if std::io::stdout().is_terminal() && matches!(log, LogFormat::Json) {
        lines.push(format!("API docs: {}", docs_url(info)));
        lines.extend(
            info.new_admin_token.as_ref().map(|token| format!("New admin token: {}", token.reveal())),
        );
        lines.extend(join_step(info));
    }
    lines
}

/// Prints the fingerprint of a replicated server once it has joined, and again if it changes.
#[cfg(feature = "replication")]
pub(super) async fn print_fingerprints(
    joined: tokio_util::sync::CancellationToken,
    controls: meetpoint_server::Controls,
) {
    joined.cancelled().await;

    loop {
        let fingerprint = controls.fingerprint();
        // The server keeps running if its output has no reader.
        let _ = output::print(format_args!("fingerprint {fingerprint}"));
        super::rekeyed(&controls, fingerprint).await;
    }
}

/// The block that ends the startup output. `None` unless stdout is a terminal and the log is text.
pub(super) fn summary(info: &Info, files: &TokenFiles, log: LogFormat) -> Option<String> {
    if !std::io::stdout().is_terminal() || !matches!(log, LogFormat::Text) {
        return None;
    }

    let pairs: Vec<&str> = info.certificate_sha256.split(':').collect();
    let location = |file: &Option<PathBuf>| match file {
        Some(file) => file.display().to_string(),
        None => "none (the token is set in the configuration)".to_owned(),
    };
    let mut list = LabeledList::default();
    list.add("Dashboard", [format!("{}/ (sign in with the viewer token)", info.url)]);
    list.add("Certificate SHA-256", pairs.chunks(PAIRS_PER_LINE).map(|part| part.join(":")));
    list.add("API docs", [docs_url(info)]);
    list.add("Viewer token file", [location(&files.viewer)]);
    list.add("Admin token file", [location(&files.admin)]);
    list.add("Join token file", info.join_token.as_ref().map(|_| location(&files.join)));
    list.add("New admin token", info.new_admin_token.as_ref().map(|token| token.reveal().to_owned()));

    let mut lines = vec!["\nMeetpoint is running.\n".to_owned()];
    lines.extend(list.to_string().lines().map(|line| format!("  {line}")));
    lines.extend(join_step(info));
    // Other machines cannot reach a server that listens only on loopback.
    if info.http_ips.iter().any(|ip| !ip.is_loopback()) {
        let admin_token = files.admin.clone().unwrap_or_else(|| files.data.join("admin-token"));
        let command = invite(info.http, &info.fingerprint.to_string(), &admin_token);
        lines.push(format!("\nTo invite another machine, run this in a second terminal:\n  {command}"));
    }
    Some(lines.join("\n"))
}

/// Prints the summary once the startup log is complete.
///
/// The server first checks its seeds after `seed_settle` and logs the result, which would otherwise
/// appear below the summary.
pub(super) async fn print_after_startup(summary: Option<String>, seed_settle: Duration) {
    let Some(summary) = summary else { return };
    tokio::time::sleep(seed_settle + SEED_CHECK_MARGIN).await;
    // The server keeps running if the terminal has been closed.
    let _ = output::print(summary);
}

fn docs_url(info: &Info) -> String {
    format!("http://{}/docs", near(info.http))
}

/// The instructions for joining a node. `None` if the join token has been revoked.
fn join_step(info: &Info) -> Option<String> {
    let token = shell::word(info.join_token.as_ref()?.reveal());
    let url = shell::word(&info.url);
    Some(format!("\nTo join a node, run:\n  meetpoint node --server {url} --name NAME --join-token {token}"))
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
