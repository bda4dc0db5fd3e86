//! Finds the other replicated servers using the discovery of nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint::sources::{Mdns, Multicast, SeedSource, find_hosts};

use crate::args::Discover;

/// How long to wait for responses to queries.
const QUERY_TIME: Duration = Duration::from_secs(2);
/// How long to listen for multicast announcements, which cannot be requested.
const LISTEN_TIME: Duration = Duration::from_secs(6);

/// Returns the search for an entry of `--join`, or `None` if the entry is an address.
pub(super) fn other_servers(entry: &str) -> Option<BoxFuture<'static, io::Result<Vec<String>>>> {
    let (source, duration): (Arc<dyn SeedSource>, _) = match entry.parse().ok()? {
        Discover::Mdns => (Arc::new(Mdns), QUERY_TIME),
        Discover::Dns(dns) => (Arc::new(dns), QUERY_TIME),
        Discover::Multicast(group) => (Arc::new(Multicast::new(group)), LISTEN_TIME),
        Discover::File(_) | Discover::HttpList(_) => return None,
    };

    Some(Box::pin(async move { find_hosts(source, duration).await.map_err(io::Error::other) }))
}
