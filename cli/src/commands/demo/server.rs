//! Runs the server process for the demo and registers the server's public address as a seed through
//! the REST API.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use meetpoint_io::http::{Method, Request, Response, exchange_blocking};
use meetpoint_lab::{Host, Process};
use serde_json::{Value, json};

use super::timeline::{Timeline, own_command};
use crate::exit::Failure;
use crate::output;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 64 * 1024;

/// A running `meetpoint serve`.
pub(super) struct Server {
    _process: Process,
    /// The server's machine in the lab; `None` on loopback.
    pub(super) host: Option<Host>,
    /// The HTTP address on that machine's loopback.
    pub(super) http: SocketAddr,
    data: PathBuf,
}

impl Server {
    pub(super) fn start(
        timeline: &Timeline,
        host: Option<Host>,
        data: PathBuf,
        flags: &[&str],
    ) -> Result<Self, Failure> {
        let mut command = own_command(host.as_ref())?;
        command.arg("serve").arg("--data").arg(&data).args(flags);
        let mut process = Process::spawn("server", &mut command).map_err(Failure::failed)?;
        let listener = timeline.wait_for(&mut process, "the listen address", |line| {
            line.strip_prefix("listening http ")?.parse::<SocketAddr>().ok()
        })?;
        timeline.print("server", &format!("listening on {listener}"))?;
        Ok(Self { _process: process, host, http: (Ipv4Addr::LOCALHOST, listener.port()).into(), data })
    }

    pub(super) fn admin_token_file(&self) -> PathBuf {
        self.data.join("admin-token")
    }

    pub(super) fn join_token(&self) -> Result<String, Failure> {
        read_token(&self.data.join("join-token"))
    }

    /// Registers a seed at this address. Prints the request as a command, and the answer's summary.
    pub(super) fn put_seed(&self, timeline: &Timeline, ip: Ipv4Addr, query: &str) -> Result<(), Failure> {
        let http = self.http;
        let target = format!("/v1/clusters/default/seeds/main{query}");
        let body = json!({ "host": ip, "port": http.port() }).to_string();
        output::print(format_args!(
            "   curl -X PUT 'http://{http}{target}' \\\n        -H \"Authorization: Bearer $ADMIN_TOKEN\" --json '{body}'"
        ))?;
        let request = Request::new(Method::PUT, http, target)
            .header("Authorization", format!("Bearer {}", read_token(&self.admin_token_file())?))
            .header("Content-Type", "application/json")
            .body(body);
        let response = self.send(&request)?;
        if !response.status.is_success() {
            return Err(Failure::failed(format!("failed to register the seed: {}", response.text())));
        }
        timeline.print("server", &response.status.to_string())?;
        let answer: Value = serde_json::from_slice(&response.body).map_err(Failure::failed)?;
        let summary = answer["effect"]["summary"].as_array().into_iter().flatten();
        summary.filter_map(Value::as_str).try_for_each(|sentence| timeline.print("server", sentence))
    }

    fn send(&self, request: &Request) -> Result<Response, Failure> {
        let http = self.http;
        let connect = || TcpStream::connect(http);
        let stream = match &self.host {
            Some(host) => host.run_in(connect).map_err(Failure::failed)?,
            None => connect(),
        };
        let stream = stream.map_err(Failure::failed)?;
        stream.set_read_timeout(Some(REQUEST_TIMEOUT)).map_err(Failure::failed)?;
        exchange_blocking(stream, request, MAX_RESPONSE_BYTES).map_err(Failure::failed)
    }
}

fn read_token(file: &Path) -> Result<String, Failure> {
    let text = std::fs::read_to_string(file)
        .map_err(|error| Failure::failed(format!("failed to read {}: {error}", file.display())))?;
    Ok(text.trim().to_owned())
}
