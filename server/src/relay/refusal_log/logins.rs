//! Logs each source of failed logins at most once per interval.
//!
//! The target, the message and the first three fields are a stable interface. The filter in
//! `docker/fail2ban` and operators' own rules depend on them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use meetpoint_turn::{FailedLogin, FailedLogins, LoginFault};
use tracing::warn;

use crate::FAILED_LOGIN_TARGET;

/// The minimum time between two lines about the same source.
const INTERVAL: Duration = Duration::from_secs(60);

/// Collects failed logins until they are due to be logged.
#[derive(Default)]
pub(super) struct LoginLog {
    /// A source keeps its entry for an interval after it was logged, so the limit on this record
    /// also limits the lines per interval.
    pending: FailedLogins,
    /// The sources that were logged in the last interval.
    logged_at: BTreeMap<IpAddr, Instant>,
    unlisted_logged_at: Option<Instant>,
}

impl LoginLog {
    /// Adds new failures and logs those that are due.
    pub(super) fn write(&mut self, now: Instant, failed: FailedLogins) {
        self.pending.merge(failed);

        for (source, login) in self.take_due(now) {
            let (reason, hint) = describe(&login);
            warn!(
                target: FAILED_LOGIN_TARGET,
                parent: None,
                source = %source,
                reason = %reason,
                failures = login.count,
                user = login.username.as_str(),
                hint,
                "TURN authentication failed (401)"
            );
        }

        if self.pending.unlisted > 0 && self.unlisted_logged_at.is_none_or(|at| now >= at + INTERVAL) {
            self.unlisted_logged_at = Some(now);
            let failures = std::mem::take(&mut self.pending.unlisted);
            warn!(failures, "TURN logins failed from too many addresses to log each of them");
        }
    }

    fn take_due(&mut self, now: Instant) -> Vec<(IpAddr, FailedLogin)> {
        self.logged_at.retain(|_, at| now < *at + INTERVAL);

        let mut due = Vec::new();
        self.pending.sources.retain(|source, login| {
            if login.count > 0 && !self.logged_at.contains_key(source) {
                due.push((*source, login.clone()));
                login.count = 0;
                self.logged_at.insert(*source, now);
            }
            self.logged_at.contains_key(source)
        });
        due
    }
}

/// Returns the reason, as in the label of the metric, and advice for the operator.
fn describe(login: &FailedLogin) -> (&'static str, &'static str) {
    let is_time_limited = login.username.contains(':') || login.username.parse::<u64>().is_ok();

    match login.fault {
        LoginFault::Password if is_time_limited => (
            "password",
            "wrong password; it was not generated with a secret of this relay (on a server, see --relay-secret)",
        ),
        LoginFault::Password => (
            "password",
            "wrong password; if you changed --relay-realm, set it again with `meetpoint relay users set`",
        ),
        LoginFault::UnknownUser => {
            ("unknown_user", "unknown username; on a server, add it with `meetpoint relay users set`")
        }
        LoginFault::Expired => (
            "expired",
            "credentials expired; refresh them more often, or check the clocks of this machine and their issuer",
        ),
        LoginFault::Realm => {
            ("realm", "wrong realm; on a server, set --relay-realm to the realm that the client expects")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_source_is_logged_immediately_and_then_once_per_interval() {
        let mut log = LoginLog::default();
        let start = Instant::now();
        let ip = |host: u8| IpAddr::from([192, 0, 2, host]);
        let mut check = |after_s, hosts: &[u8], expected: &[(IpAddr, u64)]| {
            for host in hosts {
                log.pending.add(ip(*host), FailedLogin::new(LoginFault::Password, b"phone"));
            }
            let due = log.take_due(start + Duration::from_secs(after_s));
            let counts: Vec<_> = due.into_iter().map(|(source, login)| (source, login.count)).collect();
            assert_eq!(counts, expected, "after {after_s} s");
        };

        check(0, &[1, 1], &[(ip(1), 2)]);
        check(5, &[1, 2], &[(ip(2), 1)]);
        check(59, &[1, 1], &[]);
        check(60, &[], &[(ip(1), 3)]);
        check(120, &[], &[]);
        assert!(log.pending.sources.is_empty() && log.logged_at.is_empty());
    }
}
