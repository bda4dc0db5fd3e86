//! Warns the operator when clients connect over plain HTTP from the public internet.
//!
//! Tokens sent this way can be intercepted in transit.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::{AddressClass, addr};
use parking_lot::Mutex;
use tracing::warn;

use crate::util::last_seen::LastSeen;

/// The least time between two warnings in the log, which any client can cause.
const LOG_INTERVAL: Duration = Duration::from_secs(600);

/// Records whether a public client has used plain HTTP.
#[derive(Default)]
pub(crate) struct PlainHttp {
    seen: LastSeen<()>,
    told: Mutex<Option<Instant>>,
}

impl PlainHttp {
    /// Records a connection without TLS that does not come from a trusted proxy.
    pub(crate) fn note(&self, now: Instant, source: IpAddr) {
        if addr::classify(source) != AddressClass::Public {
            return;
        }
        self.seen.record(now, ());
        let mut told = self.told.lock();
        if told.is_none_or(|at| now.saturating_duration_since(at) >= LOG_INTERVAL) {
            *told = Some(now);
            warn!(
                %source,
                "received a plain HTTP request from a public address; tokens sent without TLS can \
                 be intercepted. Use https://, or set --trusted-proxy if a proxy terminates TLS"
            );
        }
    }

    /// Whether a public client has recently used plain HTTP.
    pub(crate) fn is_seen(&self) -> bool {
        self.seen.get(Instant::now()).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_public_sources_cause_a_warning() {
        let check = |source: &str, expect: bool| {
            let plain = PlainHttp::default();
            plain.note(Instant::now(), source.parse().unwrap());
            assert_eq!(plain.is_seen(), expect, "{source}");
        };
        check("20.0.0.9", true);
        check("::ffff:20.0.0.9", true);
        check("2a00::9", true);
        check("127.0.0.1", false);
        check("10.0.0.9", false);
        check("fd00::9", false);
    }
}
