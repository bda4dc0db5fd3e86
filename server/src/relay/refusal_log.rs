//! Logs why the relay rejected a client, for example because of an exceeded quota or invalid
//! credentials.
//!
//! These failures are otherwise hard to diagnose, because the client only receives an error code,
//! which browsers do not show to the user.

mod logins;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;
use meetpoint_relay::{RelayHandle, ShardState};
use meetpoint_turn::{Counters, Quota};
use tokio::time::sleep;
use tracing::warn;

use logins::LoginLog;

/// How often the counters are read.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A refusal that continues is logged again after this time.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Why the relay refuses a client, or drops its packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    Quota(Quota),
    /// A rate limit. The machine does not record whose packets it drops.
    Rate,
    /// The table of introduced pairs is full.
    Introductions,
}

/// Reads the counter of one cause.
type Count = fn(&Counters) -> u64;

/// A reason for refusals, with its log message and its counter.
struct Cause {
    reason: Reason,
    /// The flag that sets the limit.
    flag: Option<&'static str>,
    what: &'static str,
    count: Count,
}

impl Cause {
    const fn quota(quota: Quota, flag: &'static str, what: &'static str, count: Count) -> Self {
        Self { reason: Reason::Quota(quota), flag: Some(flag), what, count }
    }

    const fn rate(flag: &'static str, what: &'static str, count: Count) -> Self {
        Self { reason: Reason::Rate, flag: Some(flag), what, count }
    }
}

const CAUSES: [Cause; 15] = [
    Cause::quota(
        Quota::User,
        "--relay-allocations-per-user",
        "allocation rejected (486): per-user allocation limit reached",
        |all| all.relay.refused.allocations_per_user,
    ),
    Cause::quota(
        Quota::Source,
        "--relay-allocations-per-source",
        "allocation rejected (486): per-address allocation limit reached",
        |all| all.relay.refused.allocations_per_source,
    ),
    Cause::quota(
        Quota::Server,
        "--relay-allocations",
        "allocation rejected (508): total allocation limit reached",
        |all| all.relay.refused.allocations,
    ),
    Cause::quota(
        Quota::Ports,
        "--relay-ports",
        "allocation rejected (508): no relay port available",
        |all| all.relay.refused.ports,
    ),
    Cause::quota(
        Quota::Permissions,
        "--relay-peers",
        "permission rejected (508): per-allocation permission limit reached, or the total \
         limit, which grows with --relay-allocations",
        |all| all.relay.refused.permissions,
    ),
    Cause::quota(
        Quota::Channels,
        "--relay-peers",
        "channel binding rejected (508): per-allocation channel limit reached, or the total \
         limit, which grows with --relay-allocations",
        |all| all.relay.refused.channels,
    ),
    Cause::quota(
        Quota::SharedPorts,
        "--relay-shared-ports",
        "no shared port is free for a peer's address and port (508); WebRTC clients may still connect \
         using another candidate, but if calls fail, share more ports",
        |all| all.relay.refused.shared_ports,
    ),
    Cause::quota(
        Quota::Flows,
        "--relay-shared-ports",
        "peer rejected (508): too many peer addresses on the shared ports; use --relay-ports instead",
        |all| all.relay.refused.flows,
    ),
    Cause::quota(
        Quota::AmbiguousPeer,
        "--relay-shared-ports",
        "dropping relayed packets: a client that does not use ICE is sending to a relayed address \
         that several allocations share; share more ports, or use --relay-ports instead",
        |all| all.relay.refused.ambiguous_peer,
    ),
    Cause::quota(
        Quota::Disabled,
        "--relay-ip",
        "allocation rejected (403): the relay is disabled; enable it with --relay-ip auto",
        |all| all.relay.refused.disabled,
    ),
    Cause::rate("--relay-rate", "dropping relayed packets: per-allocation rate limit exceeded", |all| {
        all.relay.dropped.rate
    }),
    Cause::rate("--relay-rate-per-user", "dropping relayed packets: per-user rate limit exceeded", |all| {
        all.relay.dropped.rate_per_user
    }),
    Cause::rate(
        "--relay-rate-per-source",
        "dropping relayed packets: per-address rate limit exceeded",
        |all| all.relay.dropped.rate_per_source,
    ),
    Cause::rate("--relay-rate-total", "dropping relayed packets: total rate limit exceeded", |all| {
        all.relay.dropped.rate_total
    }),
    Cause {
        reason: Reason::Introductions,
        flag: Some("--relay-allocations"),
        what: "evicting the oldest pairs of nodes: relay introduction limit reached; if both nodes \
               use the relay, they must be introduced again",
        count: |all| all.relay.evicted_pairs,
    },
];

/// Limits how often one cause is logged.
struct CauseLog {
    cause: &'static Cause,
    bucket: TokenBucket,
    /// The counter's value when the cause was last logged.
    logged: u64,
}

/// Watches the relay's counters until the server ends.
pub(super) async fn run(relay: RelayHandle) {
    let mut logs: Vec<CauseLog> = CAUSES.iter().map(CauseLog::new).collect();
    let mut logins = LoginLog::default();

    while let Some(machines) = relay.states().await {
        let failed = relay.take_failed_logins().await;
        logins.write(Instant::now(), failed);

        for log in &mut logs {
            if let Some((times, client)) = log.due(Instant::now(), &machines) {
                let Cause { flag, what, .. } = log.cause;
                let (user, source) = client.map(|(user, source)| (user, source.ip())).unzip();
                warn!(flag, times, user, source = source.map(tracing::field::display), "{what}");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    std::future::pending::<()>().await;
}

impl CauseLog {
    const fn new(cause: &'static Cause) -> Self {
        Self { cause, bucket: TokenBucket::new(1, REPEAT_INTERVAL), logged: 0 }
    }

    /// The number of refusals since the last log line, and the newest client if that is known. `None` if nothing is to be logged now.
    fn due<'m>(&mut self, now: Instant, machines: &'m [ShardState]) -> Option<(u64, Option<Client<'m>>)> {
        let count: u64 = machines.iter().map(|machine| (self.cause.count)(&machine.counters)).sum();
        if count <= self.logged || self.bucket.pass(now).is_none() {
            return None;
        }
        let times = count - std::mem::replace(&mut self.logged, count);
        Some((times, machines.iter().find_map(|machine| newest(machine, self.cause.reason))))
    }
}

/// A username and its source address.
type Client<'m> = (&'m str, SocketAddr);

/// The newest client that a machine refused for this reason. A machine records one refusal of each kind, so a later one for another
/// reason hides it.
fn newest(machine: &ShardState, reason: Reason) -> Option<Client<'_>> {
    match reason {
        Reason::Quota(quota) => {
            let refusal = machine.last_refusal.as_ref().filter(|refusal| refusal.quota == quota)?;
            Some((&refusal.user, refusal.source))
        }
        Reason::Rate | Reason::Introductions => None,
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_turn::QuotaRefusal;

    use super::*;

    #[test]
    fn a_cause_is_logged_at_once_and_then_counted_for_an_hour() {
        let state = |count| {
            let mut counters = Counters::default();
            counters.relay.refused.allocations_per_user = count;
            let source = ([20, 0, 0, 1], 4000).into();
            let last_refusal = Some(QuotaRefusal { quota: Quota::User, user: "phones".to_owned(), source });
            [ShardState { counters, allocations: 1, last_refusal }]
        };
        let mut log = CauseLog::new(&CAUSES[0]);
        let start = Instant::now();
        let mut check = |after_s, count, expect: Option<u64>| {
            let machines = state(count);
            let due = log.due(start + Duration::from_secs(after_s), &machines);
            assert_eq!(
                due.map(|(times, client)| (times, client.unwrap().0)),
                expect.map(|times| (times, "phones"))
            );
        };
        check(0, 0, None);
        check(5, 2, Some(2));
        check(10, 9, None);
        check(3_700, 9, Some(7));
        check(7_400, 9, None);
        check(7_405, 10, Some(1));
    }
}
