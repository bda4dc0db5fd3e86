//! Ranks nearby servers ahead of distant ones, based on TCP connect time.
//!
//! Servers are only compared if they have the same priority and weight. If the operator has
//! assigned different weights, nodes are distributed by weight instead of by distance.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use super::pool::Server;
use crate::network::egress::Egress;

/// How long to wait for the first server to answer. If none does, all keep their rank.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// A server is near if its connection takes at most twice as long as the quickest one, plus this tolerance.
const LATENCY_TOLERANCE: Duration = Duration::from_millis(5);

/// Measures the servers of the best priority, if there are several of equal weight, and ranks the distant ones after the near
/// ones.
pub(crate) async fn prefer_nearest(servers: &mut [Server], egress: &Arc<Egress>) {
    let Some(best) = servers.iter().map(|server| server.rank).min_by_key(|rank| rank.priority) else {
        return;
    };
    let is_best = |server: &Server| server.rank.priority == best.priority;
    let has_weights = servers.iter().any(|server| is_best(server) && server.rank.weight != best.weight);
    if has_weights || servers.iter().filter(|server| is_best(server)).count() < 2 {
        return;
    }
    let connect = |(at, server): (usize, &Server)| {
        let (host, port) = (server.url.host.clone(), server.url.port);
        async move { egress.dial(&host, port).direct().await.ok().map(|_| at) }
    };
    let measured = servers.iter().enumerate().filter(|(_, server)| is_best(server));
    let mut connecting: FuturesUnordered<_> = measured.map(connect).collect();
    let begun = Instant::now();
    let (mut near, mut until) = (Vec::new(), begun + CONNECT_TIMEOUT);
    while let Ok(Some(connected)) = timeout_at(until, connecting.next()).await {
        let Some(at) = connected else { continue };
        if near.is_empty() {
            until = begun + begun.elapsed() * 2 + LATENCY_TOLERANCE;
        }
        near.push(at);
    }
    drop(connecting);
    if near.is_empty() {
        return;
    }
    for (_, server) in
        servers.iter_mut().enumerate().filter(|(at, server)| is_best(server) && !near.contains(at))
    {
        tracing::debug!(server = %server.label, "lowering server priority because other servers are closer");
        server.rank.priority = best.priority.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::sources::pool::{ConfiguredServer, all};

    /// One that answers, one that refuses, and one to which the user prefers both.
    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
    async fn unresponsive_server_is_ranked_lower() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let there = listener.local_addr().unwrap();
        let egress = Arc::new(Egress::default());
        let given =
            [format!("https://{there}"), "https://127.0.0.9:1".to_owned(), "https://127.0.0.9:2".to_owned()];
        let known = all(&given.map(ConfiguredServer::Url), false, &egress).await.unwrap();
        let mut servers = known.servers;
        servers[2].rank.priority = 7;
        prefer_nearest(&mut servers, &egress).await;
        assert_eq!(servers.iter().map(|server| server.rank.priority).collect::<Vec<_>>(), [0, 1, 7]);
        servers[0].rank.weight = 3;
        servers[1].rank.priority = 0;
        prefer_nearest(&mut servers, &egress).await;
        assert_eq!(servers[1].rank.priority, 0, "the weights decide");
    }
}
