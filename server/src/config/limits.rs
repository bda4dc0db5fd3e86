//! Rate limits for the HTTP listener and the control channel, and the list of trusted proxies.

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

/// Rate limits. An authenticated request counts against its principal (an API token or a node's
/// key). Other requests count against their source (an IPv4 address or an IPv6 /64). Durations use
/// the units s, m and h.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Limits")]
pub struct LimitArgs {
    /// Maximum number of connected nodes across all servers.
    ///
    /// Use the same value on every server. No memory is reserved in advance. Each server also needs
    /// one file descriptor for each node that is connected to it.
    #[arg(long, env = "MEETPOINT_MAX_NODES", value_name = "N", default_value = "100000", value_parser = node_count)]
    pub max_nodes: usize,
    /// Maximum number of REST requests per caller and time window.
    ///
    /// Requests with an invalid token count against their source address. Requests to /healthz and
    /// /readyz are not counted.
    #[arg(long, env = "MEETPOINT_LIMIT_REST", value_name = "N/TIME", default_value = "1200/60s")]
    pub limit_rest: Quota,
    /// Temporarily block callers that keep exceeding --limit-rest.
    ///
    /// After N rejected requests in one window, the caller is blocked for TIME. Use `off` to
    /// disable blocking.
    #[arg(long, env = "MEETPOINT_LIMIT_REST_BLOCK", value_name = "N/TIME|off", default_value = "600/300s")]
    pub limit_rest_block: Block,
    /// Maximum number of failed joins per source address and time window.
    ///
    /// A join counts as failed if its token or signature is invalid. Once the limit is reached,
    /// only nodes that are already registered can join from that address.
    #[arg(long, env = "MEETPOINT_LIMIT_JOIN_FAILURES", value_name = "N/TIME", default_value = "20/60s")]
    pub limit_join_failures: Quota,
    /// Temporarily block source addresses that keep exceeding --limit-join-failures.
    ///
    /// After N rejected joins in one window, the address is blocked for TIME. Use `off` to disable
    /// blocking.
    #[arg(
        long,
        env = "MEETPOINT_LIMIT_JOIN_FAILURES_BLOCK",
        value_name = "N/TIME|off",
        default_value = "20/300s"
    )]
    pub limit_join_failures_block: Block,
    /// Maximum number of peer introductions that a node can request per time window.
    #[arg(long, env = "MEETPOINT_LIMIT_INTRODUCTIONS", value_name = "N/TIME", default_value = "30000/60s")]
    pub limit_introductions: Quota,
    /// Temporarily block nodes that keep exceeding --limit-introductions.
    ///
    /// After N rejected introductions in one window, the node's requests are blocked for TIME. Use
    /// `off` to disable blocking.
    #[arg(
        long,
        env = "MEETPOINT_LIMIT_INTRODUCTIONS_BLOCK",
        value_name = "N/TIME|off",
        default_value = "600/300s"
    )]
    pub limit_introductions_block: Block,
    /// Maximum number of open HTTP connections per source address.
    ///
    /// Control channel WebSockets and connections from trusted proxies are not counted.
    #[arg(long, env = "MEETPOINT_LIMIT_CONNECTIONS", value_name = "N", default_value = "256", value_parser = super::count)]
    pub limit_connections: NonZeroU32,
    /// Maximum number of control connections per source address that have not finished joining.
    #[arg(long, env = "MEETPOINT_LIMIT_JOINS", value_name = "N", default_value = "128", value_parser = super::count)]
    pub limit_joins: NonZeroU32,
    /// Address ranges of trusted reverse proxies.
    ///
    /// The X-Forwarded-For and Forwarded headers and the PROXY protocol are only honored on
    /// connections from these addresses. The last forwarded address that is not a trusted proxy is
    /// used as the client address.
    #[arg(
        long = "trusted-proxy",
        env = "MEETPOINT_TRUSTED_PROXY",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub trusted_proxies: Vec<Cidr>,
    /// Networks from which the admin token, the viewer token and scoped tokens are accepted.
    ///
    /// By default, they are accepted from everywhere. This machine is always allowed, and nodes are
    /// not affected. Behind a proxy or a seed, the client's own address counts, so a reverse proxy
    /// must report that address and be listed in --trusted-proxy.
    #[arg(
        long = "admin-network",
        env = "MEETPOINT_ADMIN_NETWORK",
        value_name = "CIDR",
        value_delimiter = ',',
        help_heading = "Access"
    )]
    pub admin_networks: Vec<Cidr>,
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
    /// The networks from which API tokens are accepted. If empty, there is no restriction.
    pub admin_networks: Vec<Cidr>,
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
            admin_networks: self.admin_networks,
        })
    }
}

fn node_count(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| (1..=MAX_NODES).contains(count));
    count.ok_or_else(|| format!("expected a whole number from 1 to {MAX_NODES}"))
}
