//! Implements `meetpoint healthcheck`, which queries the server's `/readyz` endpoint. It is
//! intended for container health checks and scripts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use meetpoint_server::{Origin, Setting, locate_data};
use serde_json::json;

use super::client::{Access, Client};
use crate::args::{HealthcheckArgs, ServerArgs};
use crate::commands::local_server::container;
use crate::exit::Failure;
use crate::output;

/// `meetpoint healthcheck`.
pub(crate) async fn healthcheck(mut args: HealthcheckArgs, settings: &[Setting]) -> Result<(), Failure> {
    // The server's flags take precedence over the variables that it shares with this command.
    let is_flag =
        |name: &str| settings.iter().any(|setting| setting.name == name && setting.origin == Origin::Flag);
    if !is_flag("http")
        && !is_flag("data")
        && let Some(server) = container::Server::find()
    {
        args.http = None;
        args.data = server.data;
    }

    let server = args.server.or_else(|| args.http.map(|http| format!("http://{}", reachable(http))));
    let server = ServerArgs {
        server,
        // The request has no token. The path locates the server's address and fingerprint.
        admin_token_file: locate_data(&args.data).join("admin-token"),
        viewer_token_file: None,
        fingerprint: args.fingerprint,
        insecure_http: args.insecure_http,
        json: args.json,
    };
    let client = Client::new(&server, Access::Public)?;
    let asked = tokio::time::timeout(args.timeout, client.get("/readyz")).await;
    let verdict = match asked {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(failure)) => Err(failure.message().to_owned()),
        Err(_) => Err(format!("no response from {} within {:?}", client.server, args.timeout)),
    };
    let printed = match (&verdict, args.json) {
        (_, true) => output::print(json!({ "ready": verdict.is_ok(), "reason": verdict.as_ref().err() })),
        (Ok(()), false) => output::print("ready"),
        (Err(_), false) => Ok(()),
    };
    // Exit code 1 also if no server answered: it is not ready either.
    verdict.map_err(Failure::failed).and(printed)
}

/// A server that listens on all addresses is reached on loopback.
fn reachable(listening: SocketAddr) -> SocketAddr {
    let ip = match listening.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listening.port())
}
