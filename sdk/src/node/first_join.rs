//! Waits for the outcome of a node's first join, and logs why it takes long.

use std::time::Duration;

use meetpoint_proto::Code;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::driver::Stage;

/// The longest retry delay of a node that waits for approval, for which its deadline is moved.
const MAX_APPROVAL_RETRY_DELAY: Duration = Duration::from_secs(60);
/// More than the time between two attempts behind a captive portal.
const MAX_PORTAL_RETRY_DELAY: Duration = Duration::from_secs(120);

/// The stage at which the start is decided; `None` if the deadline has passed or the driver is gone. While the server says that the node
/// waits for approval, the deadline is moved to `after_approval` after the next attempt.
pub(super) async fn first_outcome(
    stages: &mut watch::Receiver<Stage>,
    mut deadline: Instant,
    after_approval: Option<Duration>,
    waits_for_portal: bool,
) -> Option<Stage> {
    let mut is_absence_told = false;
    let mut is_limit_told = false;
    let mut is_approval_told = false;
    let mut was_behind_portal = false;
    loop {
        let stage = stages.borrow_and_update().clone();
        let failures = match &stage {
            // The user may sign in at a portal just after it has intercepted an attempt. That attempt
            // then looks like an untrusted certificate, so the next one decides.
            Stage::Starting(failures) if was_behind_portal || failures.hopeless().is_none() => failures,
            _ => return Some(stage),
        };
        was_behind_portal = failures.has_portal();

        if failures.are_refusals() && !std::mem::replace(&mut is_absence_told, true) {
            tracing::warn!("no server is reachable yet; retrying: {failures}");
        }
        if failures.refusal_with(Code::ServerFull).is_some() && !std::mem::replace(&mut is_limit_told, true) {
            tracing::warn!("{failures}");
        }
        if let Some(refusal) = failures.refusal_with(Code::ApprovalPending) {
            if !std::mem::replace(&mut is_approval_told, true) {
                tracing::warn!("{}", refusal.detail.as_ref().unwrap_or(&refusal.hint));
            }
            let retry = Duration::from_millis(refusal.retry_after_ms.unwrap_or_default());
            let moved =
                after_approval.map(|timeout| timeout.saturating_add(retry.min(MAX_APPROVAL_RETRY_DELAY) * 2));
            deadline = moved.and_then(|moved| Instant::now().checked_add(moved)).unwrap_or(deadline);
        }
        if waits_for_portal && failures.has_portal() {
            deadline = deadline.max(Instant::now() + MAX_PORTAL_RETRY_DELAY);
        }
        timeout_at(deadline, stages.changed()).await.ok()?.ok()?;
    }
}
