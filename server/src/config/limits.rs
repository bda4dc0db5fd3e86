//! Rate limits of the HTTP listener and the control channel, and the proxies whose forwarding headers are trusted.

use std::num::NonZeroU32;
use std::time::Duration;

use clap::Args;
use meetpoint_io::http::IDLE_TIMEOUT;
use meetpoint_turn::Cidr;

use super::ConfigError;
use crate::types::limits::{Block, Policy, Quota};

/// The most networks of `--trusted-proxy`. Each forwarded address is compared with all of them.
const MAX_TRUSTED_PROXIES: usize = 64;
/// The highest value of `--max-nodes`.
const MAX_NODES: usize = 10_000_000;
/// HTTP connections beside those of nodes, so that the operator gets through while all nodes reconnect.
const SPARE_CONNECTIONS: usize = 2_000;
/// Time for the head of a connection's first request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(15);

/// Rate limits. A request counts against its authenticated principal (an operator's token, a node's key), else
/// against its source: an IPv4 address or an IPv6 /64. Times have the units s, m and h.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Limits")]
pub struct LimitArgs {
    /// Most nodes connected to the service, at all its servers together; give each server the same value. It reserves no memory. One
    /// server also needs an open file for each of its nodes.
    #[arg(long, env = "MEETPOINT_MAX_NODES", value_name = "N", default_value = "100000", value_parser = node_count)]
    pub max_nodes: usize,
    /// REST requests per window. One with a wrong token counts against its source address. /healthz and
    /// /readyz are not counted.
    #[arg(long, env = "MEETPOINT_LIMIT_REST", value_name = "N/TIME", default_value = "1200/60s")]
    pub limit_rest: Quota,
    /// After this many refused REST requests in one window, block the caller for this time; or `off`.
    #[arg(long, env = "MEETPOINT_LIMIT_REST_BLOCK", value_name = "N/TIME|off", default_value = "600/300s")]
    pub limit_rest_block: Block,
    /// Failed joins (wrong token or signature) per window and source address. Beyond it, only registered
    /// nodes can join from there.
    #[arg(long, env = "MEETPOINT_LIMIT_JOIN_FAILURES", value_name = "N/TIME", default_value = "20/60s")]
    pub limit_join_failures: Quota,
    /// After this many refused joins in one window, block the source address for this time; or `off`.
    #[arg(
        long,
        env = "MEETPOINT_LIMIT_JOIN_FAILURES_BLOCK",
        value_name = "N/TIME|off",
        default_value = "20/300s"
    )]
    pub limit_join_failures_block: Block,
    /// Introductions that one node can request per window.
    #[arg(long, env = "MEETPOINT_LIMIT_INTRODUCTIONS", value_name = "N/TIME", default_value = "600/60s")]
    pub limit_introductions: Quota,
    /// After this many refused introductions in one window, block the node's requests for this time; or `off`.
    #[arg(
        long,
        env = "MEETPOINT_LIMIT_INTRODUCTIONS_BLOCK",
        value_name = "N/TIME|off",
        default_value = "600/300s"
    )]
    pub limit_introductions_block: Block,
    /// Open HTTP connections per source address. WebSockets of the control channel and connections of trusted
    /// proxies are not counted.
    #[arg(long, env = "MEETPOINT_LIMIT_CONNECTIONS", value_name = "N", default_value = "256", value_parser = super::count)]
    pub limit_connections: NonZeroU32,
    /// Control connections per source address whose nodes have not joined yet.
    #[arg(long, env = "MEETPOINT_LIMIT_JOINS", value_name = "N", default_value = "128", value_parser = super::count)]
    pub limit_joins: NonZeroU32,
    /// Network of your reverse proxies. X-Forwarded-For, Forwarded and the PROXY protocol are used only in
    /// connections from there; the client is the last address in them that is not a trusted proxy.
    #[arg(
        long = "trusted-proxy",
        env = "MEETPOINT_TRUSTED_PROXY",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub trusted_proxies: Vec<Cidr>,
}

/// Rate limits, validated.
#[derive(Debug, Clone)]
pub struct AccessLimits {
    /// Connected nodes of the whole service.
    pub max_nodes: usize,
    /// Open HTTP connections of all sources.
    pub max_connections: usize,
    /// REST requests, by principal, else by source.
    pub rest: Policy,
    /// Failed joins, by source.
    pub join_failures: Policy,
    /// Requested introductions, by node.
    pub introductions: Policy,
    /// Open HTTP connections of one source.
    pub connections_per_source: usize,
    /// Open control connections of one source whose nodes have not joined yet.
    pub joins_per_source: usize,
    /// The longest time from a connection's first byte to the complete head of its first request.
    pub head_timeout: Duration,
    /// The longest time from the end of one request to the complete head of the next one.
    pub idle_timeout: Duration,
    /// The networks of the proxies that are trusted to name their clients.
    pub trusted_proxies: Vec<Cidr>,
}

impl LimitArgs {
    pub(crate) fn validate(self) -> Result<AccessLimits, ConfigError> {
        let count = self.trusted_proxies.len();
        if count > MAX_TRUSTED_PROXIES {
            return Err(ConfigError::TooManyBlocks {
                flag: "--trusted-proxy",
                most: MAX_TRUSTED_PROXIES,
                count,
            });
        }
        let policy = |quota, block| Policy { quota, block };
        Ok(AccessLimits {
            max_nodes: self.max_nodes,
            max_connections: self.max_nodes + SPARE_CONNECTIONS,
            rest: policy(self.limit_rest, self.limit_rest_block),
            join_failures: policy(self.limit_join_failures, self.limit_join_failures_block),
            introductions: policy(self.limit_introductions, self.limit_introductions_block),
            connections_per_source: self.limit_connections.get() as usize,
            joins_per_source: self.limit_joins.get() as usize,
            head_timeout: HEAD_TIMEOUT,
            idle_timeout: IDLE_TIMEOUT,
            trusted_proxies: self.trusted_proxies,
        })
    }
}

fn node_count(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| (1..=MAX_NODES).contains(count));
    count.ok_or_else(|| format!("expected a whole number from 1 to {MAX_NODES}"))
}
