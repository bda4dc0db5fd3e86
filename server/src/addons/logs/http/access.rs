//! Checks the requests of a node's session against the access rules.

use std::collections::BTreeSet;

use meetpoint_proto::access::{Action, Attributes, Subject};
use meetpoint_proto::logs::{
    Change, Operation, Read, Refusal, Request, Response, Settings, Source, check_name,
};
use meetpoint_proto::name::{folded_name, is_same_name};

use crate::addons::access::Access;
use crate::http::App;
use crate::http::middleware::problem::Problem;
use crate::service::ServiceError;

/// The action that a kept message needs at its receiver.
const MESSAGES: Action<'static> = Action::Cluster("messages");

#[derive(Clone, Copy)]
enum LogRight {
    Read,
    Append,
    Manage,
}

impl LogRight {
    const fn action(self, log: &str) -> Action<'_> {
        match self {
            Self::Read => Action::LogRead(log),
            Self::Append => Action::LogAppend(log),
            Self::Manage => Action::LogManage(log),
        }
    }

    /// A rule may name the log as the node does, or in lower case. A final dot is no part of the name.
    fn is_held(self, access: &Access, log: &str) -> bool {
        let folded = folded_name(log);
        access.allows(self.action(&folded))
            || log.get(..folded.len()).is_some_and(|log| access.allows(self.action(log)))
    }
}

/// Each right on a log lets a node see its state.
const ANY_RIGHT: &[LogRight] = &[LogRight::Read, LogRight::Append, LogRight::Manage];

/// The condition for a request.
enum Need<'a> {
    /// The request is about the node's own mailboxes or readers, or its answer is filtered.
    Nothing,
    /// One of these rights on a log.
    Log(&'a str, &'static [LogRight]),
    /// [`MESSAGES`] at the member with this name.
    Receiver(&'a str),
}

impl<'a> Need<'a> {
    fn of(operation: &'a Operation) -> Self {
        match operation {
            Operation::Change { change, .. } => Self::of_change(change),
            Operation::Describe { log } => Self::Log(log, ANY_RIGHT),
            Operation::Read(Read { source: Source::Log(log), .. })
            | Operation::Aside { log, .. }
            | Operation::Join { log, .. } => Self::Log(log, &[LogRight::Read]),
            Operation::Read(Read { source: Source::Mailbox(_), .. })
            | Operation::Hello { .. }
            | Operation::List { .. }
            | Operation::Take { .. }
            | Operation::Settle { .. }
            | Operation::Cancel { .. } => Self::Nothing,
        }
    }

    fn of_change(change: &'a Change) -> Self {
        match change {
            // A writer creates a log by opening it.
            Change::Create { log, settings } if *settings == Settings::default() => {
                Self::Log(log, &[LogRight::Append, LogRight::Manage])
            }
            Change::Append { log, .. } => Self::Log(log, &[LogRight::Append]),
            Change::Create { log, .. }
            | Change::Configure { log, .. }
            | Change::Delete { log }
            | Change::Trim { log, .. }
            | Change::DeleteGroup { log, .. }
            | Change::Retry { log, .. }
            | Change::Dismiss { log, .. } => Self::Log(log, &[LogRight::Manage]),
            Change::Keep(keep) => Self::Receiver(&keep.member),
            // The logs refuse `DeleteMailboxes` to every node.
            Change::Taken { .. } | Change::DeleteMailboxes { .. } => Self::Nothing,
        }
    }
}

/// Whether the node's list of logs has this one.
pub(super) fn is_listed(access: &Access, log: &str) -> bool {
    ANY_RIGHT.iter().any(|right| right.is_held(access, log))
}

/// Removes the requests that the rules deny, and returns their answers.
pub(super) async fn refuse_denied(
    app: &App,
    access: &Access,
    requests: &mut Vec<Request>,
) -> Result<Vec<Response>, Problem> {
    let mut refused = Vec::new();
    let mut receivers = BTreeSet::<String>::new();
    for request in std::mem::take(requests) {
        let checked = match Need::of(&request.ask) {
            Need::Nothing => Ok(()),
            Need::Log(log, rights) => check_log(access, log, rights),
            Need::Receiver(member) => {
                if receivers.contains(member) || may_send(app, access, member).await? {
                    receivers.insert(member.to_owned());
                    Ok(())
                } else {
                    Err(denied(&format!("{MESSAGES} access to the recipient")))
                }
            }
        };
        match checked {
            Ok(()) => requests.push(request),
            Err(refusal) => refused.push(Response { id: request.id, result: Err(refusal) }),
        }
    }
    Ok(refused)
}

fn check_log(access: &Access, log: &str, rights: &[LogRight]) -> Result<(), Refusal> {
    check_name("log", log)?;
    if rights.iter().any(|right| right.is_held(access, log)) {
        return Ok(());
    }
    let actions: Vec<String> = rights.iter().map(|right| right.action(log).to_string()).collect();
    Err(denied(&actions.join(" or ")))
}

/// A name without a node has no owner and no tags. So the answer does not tell whether an unreachable node has the name.
async fn may_send(app: &App, access: &Access, member: &str) -> Result<bool, Problem> {
    if access.at(&Subject::new(member, Attributes::default()), false).contains(MESSAGES) {
        return Ok(true);
    }
    let receiver = match app.service.node_named(access.cluster.as_str(), member).await {
        Ok(node) if is_same_name(node.name.as_str(), member) => (node.id, node.name),
        Ok(_) | Err(ServiceError::UnknownNode) => return Ok(false),
        Err(error) => return Err(error.into()),
    };
    let room_mates = access.room_mates(&app.broker).await?;
    let allowed = access.at_nodes(&app.service, &[receiver], &room_mates).await?;
    Ok(allowed.iter().any(|allowed| allowed.contains(MESSAGES)))
}

/// A denial has no variant of its own, because released clients could not decode that.
fn denied(action: &str) -> Refusal {
    Refusal::Invalid(format!("no access rule grants this node {action}; ask the operator to add one"))
}
