//! Waits for the outcome of a node's first join.
//!
//! The driver retries failed attempts in the background and publishes its progress as a [`Stage`].
//! This module watches that progress during startup and logs a warning if the join is delayed.

use std::time::Duration;

use meetpoint_io::time::{Instant, timeout_at};
use meetpoint_proto::Code;
use tokio::sync::watch;

use crate::driver::Stage;

/// Upper bound on the server's suggested retry delay, which is used to extend the deadline while
/// the node is waiting for approval.
const MAX_APPROVAL_RETRY_DELAY: Duration = Duration::from_secs(60);
/// How far to extend the deadline while the node is behind a captive portal. This must be longer
/// than the interval between attempts.
const MAX_PORTAL_RETRY_DELAY: Duration = Duration::from_secs(120);

/// Waits until the first join has succeeded or failed permanently, and returns that stage. Returns
/// `None` if the deadline passes or the driver stops.
///
/// While the node is waiting for approval, the deadline is extended so that at least
/// `after_approval` remains after the next attempt. If `waits_for_portal` is set, the deadline is
/// also extended while a captive portal intercepts the attempts.
pub(super) async fn wait_for_first_join(
    stages: &mut watch::Receiver<Stage>,
    mut deadline: Instant,
    after_approval: Option<Duration>,
    waits_for_portal: bool,
) -> Option<Stage> {
    let mut warned_unreachable = false;
    let mut warned_busy = false;
    let mut warned_approval = false;
    let mut was_behind_portal = false;

    loop {
        let stage = stages.borrow_and_update().clone();
        let failures = match &stage {
            // If the user signs in just after the portal has intercepted an attempt, the portal is
            // no longer detected and the attempt looks like a permanent certificate error. Wait for
            // one more attempt before giving up.
            Stage::Starting(failures) if was_behind_portal || failures.permanent_failure().is_none() => {
                failures
            }
            _ => return Some(stage),
        };
        was_behind_portal = failures.has_portal();

        if failures.all_connections_refused() && !warned_unreachable {
            warned_unreachable = true;
            tracing::warn!("no server is reachable yet; retrying: {failures}");
        }
        let busy =
            failures.refusal_with(Code::ServerFull).or_else(|| failures.refusal_with(Code::KeysUnavailable));
        if busy.is_some() && !warned_busy {
            warned_busy = true;
            tracing::warn!("{failures}");
        }

        if let Some(refusal) = failures.refusal_with(Code::ApprovalPending) {
            if !warned_approval {
                warned_approval = true;
                tracing::warn!("{}", refusal.detail.as_ref().unwrap_or(&refusal.hint));
            }

            if let Some(timeout) = after_approval {
                let retry_delay = Duration::from_millis(refusal.retry_after_ms.unwrap_or_default());
                let extension = timeout.saturating_add(retry_delay.min(MAX_APPROVAL_RETRY_DELAY) * 2);
                deadline = Instant::now().checked_add(extension).unwrap_or(deadline);
            }
        }
        if waits_for_portal && failures.has_portal() {
            deadline = deadline.max(Instant::now() + MAX_PORTAL_RETRY_DELAY);
        }

        timeout_at(deadline, stages.changed()).await.ok()?.ok()?;
    }
}
