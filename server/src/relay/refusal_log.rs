//! Logs why the relay rejected a client, for example because of an exceeded quota or invalid
//! credentials.
//!
//! These failures are otherwise hard to diagnose, because the client only receives an error code,
//! which browsers do not show to the user.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;
use meetpoint_relay::{RelayHandle, ShardState};
use meetpoint_turn::{Counters, LoginFault, Quota};
use tokio::time::sleep;
use tracing::warn;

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
    Login(LoginFault),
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

    const fn login(fault: LoginFault, what: &'static str, count: Count) -> Self {
        Self { reason: Reason::Login(fault), flag: None, what, count }
    }
}

const CAUSES: [Cause; 14] = [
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
        "permission rejected (508): per-allocation permission limit reached",
        |all| all.relay.refused.permissions,
    ),
    Cause::quota(
        Quota::Channels,
        "--relay-peers",
        "channel binding rejected (508): per-allocation channel limit reached",
        |all| all.relay.refused.channels,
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
    Cause::login(
        LoginFault::Expired,
        "TURN authentication failed (401): credentials expired; refresh them more often, or check the \
         clocks of this server and the service that issues them",
        |all| all.failed_logins.expired,
    ),
    Cause::login(
        LoginFault::Password,
        "TURN authentication failed (401): wrong password; check for typos, and make sure the \
         password was generated with one of this server's secrets",
        |all| all.failed_logins.password,
    ),
    Cause::login(
        LoginFault::UnknownUser,
        "TURN authentication failed (401): unknown username; add the user with `meetpoint relay users set`",
        |all| all.failed_logins.unknown_user,
    ),
    Cause::login(
        LoginFault::Realm,
        "TURN authentication failed (401): wrong realm; the credentials may be meant for another server",
        |all| all.failed_logins.realm,
    ),
];

/// Limits how often one cause is logged.
struct CauseLog {
    cause: &'static Cause,
    bucket: TokenBucket,
    /// The counter's value when the cause was last logged.
    logged: u64,
}

/// Watches the relay's counters until the server ends.
pub(super) async fn run(machines: RelayHandle) {
    let mut logs: Vec<CauseLog> = CAUSES.iter().map(CauseLog::new).collect();
    while let Some(machines) = machines.states().await {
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
        Reason::Login(fault) => {
            let login = machine.last_failed_login.as_ref().filter(|login| login.fault == fault)?;
            Some((&login.username, login.source))
        }
        Reason::Rate => None,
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
            [ShardState { counters, allocations: 1, last_refusal, last_failed_login: None }]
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
