//! The URL at which another machine reaches the server.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use meetpoint_proto::id::Nonce;
use meetpoint_proto::url::segment;
use meetpoint_proto::vouch::PROOF_PATH;
use serde_json::Value;

use super::super::client::{Client, is_here};
use crate::exit::Failure;
use crate::output;

/// Files that Docker and Podman put into each container.
const CONTAINER_MARKS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// The best known URL: that of a seed, of --server, or of an address of this machine. The server confirms which of them are its own.
pub(super) async fn best(client: &Client, cluster: &str) -> Result<String, Failure> {
    let seeds = client.get(&format!("/v1/clusters/{}/seeds", segment(cluster))).await?;
    let mut seeds: Vec<&Value> = seeds["items"].as_array().into_iter().flatten().collect();
    seeds.sort_by_key(|seed| seed["public"] != true);
    for seed in seeds {
        let (host, port) =
            (seed["host"].as_str().unwrap_or_default(), seed["port"].as_u64().unwrap_or_default());
        if let Some(port) = u16::try_from(port).ok().filter(|_| !host.is_empty())
            && is_own(client, host, port).await
        {
            return Ok(url(host, port));
        }
    }
    let url = near(client).await.ok_or_else(|| {
        Failure::usage(
            "other machines can't reach the server at the addresses that it knows of itself, which are those of this machine only: give \
             its address by --url https://HOST:PORT, and let it listen there by `meetpoint serve --http`",
        )
    })?;
    if CONTAINER_MARKS.iter().any(|file| Path::new(file).exists()) {
        output::complain(format_args!(
            "the server runs in a container: if other machines can't reach {url}, give the address of the container's host by \
             --url https://HOST:PORT"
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
