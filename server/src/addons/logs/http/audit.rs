//! The changes of logs that are audited, whether an operator or a node asks for them.

use meetpoint_proto::logs::Change;
use serde_json::{Value, json};

use super::views::LogSettings;
use crate::service::Action;

/// A change as the audit log has it.
pub(super) struct Audited {
    pub(super) action: Action,
    pub(super) target: String,
    pub(super) detail: Value,
}

impl Audited {
    /// `None` for a change that takes nothing from others.
    pub(super) fn of(cluster: &str, change: &Change) -> Option<Self> {
        let (action, subject, detail) = match change {
            Change::Configure { log, settings } => {
                (Action::LogConfigure, log, json!(LogSettings::from(settings.clone())))
            }
            Change::Delete { log } => (Action::LogDelete, log, json!({})),
            Change::Trim { log, before } => (Action::LogTrim, log, json!({ "before": before })),
            Change::DeleteGroup { log, group } => (Action::LogDeleteGroup, log, json!({ "group": group })),
            Change::Retry { log, group, number } => {
                (Action::LogRetry, log, json!({ "group": group, "number": number }))
            }
            Change::Dismiss { log, group, number } => {
                (Action::LogDismiss, log, json!({ "group": group, "number": number }))
            }
            Change::DeleteMailboxes { member } => (Action::MailboxDelete, member, json!({})),
            Change::Create { .. } | Change::Append { .. } | Change::Keep(_) | Change::Taken { .. } => {
                return None;
            }
        };
        change.check().ok()?;
        Some(Self { action, target: format!("{cluster}/{subject}"), detail })
    }
}
