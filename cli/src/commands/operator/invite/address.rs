//! Determines the URL that an invited machine should use to reach the server.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use meetpoint::{ServerUrl, open_stream};
use meetpoint_proto::JoinToken;
use meetpoint_proto::host_proof::{Request, Response, parse_host};
use meetpoint_proto::id::{Fingerprint, Nonce};
use meetpoint_proto::url::segment;
use meetpoint_proto::vouch::PROOF_PATH;
use meetpoint_server::invitation::ServerAddress;
use tokio::time::timeout;

use super::super::answer::parse;
use super::super::client::{Client, is_here};
use super::super::seeds::Seed;
use crate::exit::Failure;
use crate::output;

/// Files that Docker and Podman put into each container.
const CONTAINER_MARKS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];
/// Timeout for finding out whether a certificate authority vouches for the server.
const TRUST_TIMEOUT: Duration = Duration::from_secs(2);

/// The best known URL: that of a seed, of --server, or of an address of this machine. The server confirms which of them are its own.
pub(super) async fn best(client: &Client, cluster: &str) -> Result<String, Failure> {
    let mut seeds: Vec<Seed> =
        parse(&client.items(&format!("/v1/clusters/{}/seeds", segment(cluster))).await?)?;
    seeds.sort_by_key(|seed| !seed.public);
    for Seed { host, port, .. } in seeds {
        if !host.is_empty() && is_own(client, &host, port).await {
            return Ok(url(&host, port));
        }
    }
    let url = near(client).await.ok_or_else(|| {
        Failure::usage(
            "failed to find a server address that other machines can reach; specify one with --join-url \
             https://HOST:PORT and make sure the server is listening there (see `meetpoint serve \
             --http`)",
        )
    })?;
    if CONTAINER_MARKS.iter().any(|file| Path::new(file).exists()) {
        output::warn(format_args!(
            "running in a container; if other machines cannot reach {url}, specify the address \
             of the container host with --join-url https://HOST:PORT"
        ));
    }
    Ok(url)
}

/// The URL by which nodes on this machine can reach the server: --server, or instead of a loopback address another one of this machine.
/// Public clusters admit no nodes that connect from a loopback address.
pub(super) async fn near(client: &Client) -> Option<String> {
    let authority = client.server.authority();
    if !is_here(&client.server) {
        return Some(format!("https://{authority}"));
    }
    let port = authority.rsplit_once(':')?.1.parse().ok()?;
    for ip in meetpoint_server::machine_ips() {
        if answers_at(client, SocketAddr::new(ip, port)).await {
            return Some(url(&ip.to_string(), port));
        }
    }
    None
}

/// Returns the server at this URL. It includes the invitation's pin, unless the host has a trusted
/// certificate and cannot be a seed.
pub(super) async fn with_pin(
    client: &Client,
    url: &str,
    invitation: &JoinToken,
) -> Result<ServerAddress, Failure> {
    let secure_url = format!("https://{}", url.parse::<ServerUrl>().map_err(Failure::usage)?.authority());
    let server = secure_url.parse().map_err(Failure::usage)?;
    let is_vouched_for = matches!(timeout(TRUST_TIMEOUT, open_stream(&server, None, false)).await, Ok(Ok(_)));

    let pin = match invitation.fingerprint() {
        Some(pin) if !is_vouched_for || may_be_seed(client, &server, pin).await? => Some(pin),
        _ => None,
    };
    Ok(ServerAddress { url: url.to_owned(), secure_url, pin })
}

/// Returns whether the server declines to confirm a host as its own. Older servers cannot be asked.
async fn may_be_seed(client: &Client, server: &ServerUrl, pin: Fingerprint) -> Result<bool, Failure> {
    let authority = server.authority();
    let Some(host) = authority.rsplit_once(':').and_then(|(host, _)| parse_host(host)) else {
        return Ok(true);
    };

    // The client has authenticated the server, so the response needs no verification.
    let key = Fingerprint::from_bytes([0; Fingerprint::LEN]);
    let request = Request { nonce: Nonce::from_bytes([0; Nonce::LEN]), host, key, pins: vec![pin] };
    let Some(response) = client.find(&request.target()).await? else { return Ok(false) };

    Ok(matches!(parse(&response)?, Response::Seed | Response::UnknownHost))
}

fn url(host: &str, port: u16) -> String {
    match host.parse::<IpAddr>() {
        Ok(ip) => format!("https://{}", SocketAddr::new(ip, port)),
        Err(_) => format!("https://{host}:{port}"),
    }
}

/// Whether a seed is this server.
async fn is_own(client: &Client, host: &str, port: u16) -> bool {
    let Ok(addrs) = tokio::net::lookup_host((host, port)).await else { return false };
    for addr in addrs {
        if answers_at(client, addr).await {
            return true;
        }
    }
    false
}

/// Whether the server says that this address is its own, and others can reach it.
async fn answers_at(client: &Client, addr: SocketAddr) -> bool {
    let mut nonce = [0; Nonce::LEN];
    !addr.ip().is_loopback()
        && getrandom::fill(&mut nonce).is_ok()
        && client.get(&format!("{PROOF_PATH}?nonce={}&at={addr}", Nonce::from_bytes(nonce))).await.is_ok()
}
