//! `meetpoint log`: a cluster's logs, their groups, and the messages that are kept for members.
//!
//! * `append`, `read`: the entries. `socket`: the WebSocket of both, which does not count against the limit of REST requests.
//! * `retries`: their pauses while the server is away. `tables`: the text of the other commands.
//! * `answers`: the types of the server's answers.

mod answers;
mod append;
mod read;
mod retries;
mod socket;
mod tables;

use meetpoint::clock::millis;
use meetpoint_io::date;
use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::answers::{Log, RawSettings};
use crate::args::{
    ClusterArgs, ConfigureArgs, DeadLetterArgs, GroupArgs, LogArgs, LogCommand, MailboxesArgs,
    MailboxesCommand, OneLogArgs,
};
use crate::commands::operator::answer::parse;
use crate::commands::operator::client::{Access, Client};
use crate::commands::operator::{PAGE_SIZE, show, show_answer};
use crate::exit::Failure;
use crate::output;

/// `meetpoint log`.
pub(crate) async fn log(args: LogArgs) -> Result<(), Failure> {
    match args.command {
        LogCommand::Append(args) => append::append(&args).await,
        LogCommand::Read(args) => read::read(&args).await,
        LogCommand::List(at) => {
            let list =
                Client::new(&at.server, Access::Read)?.list(&cluster_path(&at, "logs"), PAGE_SIZE).await?;
            let logs: Vec<Log> = parse(&list)?;
            logs.first().into_iter().for_each(warn_if_old);
            show(&at.server, &list, || tables::logs(logs))
        }
        LogCommand::Show(of) => {
            let answer = Client::new(&of.at.server, Access::Read)?.get(&log_path(&of)).await?;
            let log: Log = parse(&answer)?;
            warn_if_old(&log);
            show(&of.at.server, &answer, || tables::log(log))
        }
        LogCommand::Configure(args) => configure(&args).await,
        LogCommand::Trim { of, before } => {
            let path = format!("{}/entries?before={before}", log_path(&of));
            let done = format!("removing entries before number {before} from log {}", of.log);
            change(&of.at, Method::DELETE, &path, json!({ "log": of.log, "before": before }), done).await
        }
        LogCommand::Remove(of) => {
            let result = json!({ "log": of.log, "deleted": true });
            change(&of.at, Method::DELETE, &log_path(&of), result, format!("deleted log {}", of.log)).await
        }
        LogCommand::RemoveGroup(args) => {
            let GroupArgs { of, group } = &args;
            let result = json!({ "log": of.log, "group": group, "deleted": true });
            let done = format!("deleted group {group} from log {}", of.log);
            change(&of.at, Method::DELETE, &group_path(&args), result, done).await
        }
        // These three use the former path, because earlier servers do not have `dead-letters`.
        LogCommand::DeadLetters(args) => {
            list(&args.of.at, Access::Change, &format!("{}/aside", group_path(&args)), tables::dead_letters)
                .await
        }
        LogCommand::Retry(args) => settle(&args, Method::POST, "aside/retry", "retried").await,
        LogCommand::Dismiss(args) => settle(&args, Method::DELETE, "aside", "dismissed").await,
        LogCommand::Mailboxes(
            MailboxesArgs { command: None, at }
            | MailboxesArgs { command: Some(MailboxesCommand::List(at)), .. },
        ) => list(&at, Access::Read, &cluster_path(&at, "mailboxes"), tables::mailboxes).await,
        LogCommand::Mailboxes(MailboxesArgs {
            command: Some(MailboxesCommand::Remove { at, member }),
            ..
        }) => {
            let path = cluster_path(&at, &format!("mailboxes/{}", segment(&member)));
            let result = json!({ "member": member, "deleted": true });
            change(&at, Method::DELETE, &path, result, format!("deleted all kept messages for {member}"))
                .await
        }
    }
}

async fn list<T: DeserializeOwned>(
    at: &ClusterArgs,
    access: Access,
    path: &str,
    table: fn(Vec<T>) -> String,
) -> Result<(), Failure> {
    let items = Client::new(&at.server, access)?.list(path, PAGE_SIZE).await?;
    show_answer(&at.server, &items, table)
}

/// Makes a change whose response has no body, and prints `result` or `done`.
async fn change(
    at: &ClusterArgs,
    method: Method,
    path: &str,
    result: Value,
    done: String,
) -> Result<(), Failure> {
    Client::new(&at.server, Access::Change)?.call(method, path, None).await?;
    show(&at.server, &result, || done)
}

/// Retries or dismisses dead letters.
async fn settle(args: &DeadLetterArgs, method: Method, route: &str, done: &str) -> Result<(), Failure> {
    let GroupArgs { of, group } = &args.by;
    let (query, what) = match args.number.filter(|_| !args.all) {
        Some(number) => (format!("?number={number}"), format!("entry {number}")),
        None => (String::new(), "all dead letters".to_owned()),
    };
    let path = format!("{}/{route}{query}", group_path(&args.by));
    let result = json!({ "log": of.log, "group": group, "number": args.number, done: true });
    change(&of.at, method, &path, result, format!("{done} {what}")).await
}

/// The server replaces all settings, so the present ones are read first.
async fn configure(args: &ConfigureArgs) -> Result<(), Failure> {
    let client = Client::new(&args.of.at.server, Access::Change)?;
    let path = log_path(&args.of);
    let RawSettings { mut settings } = match client.find(&path).await? {
        Some(log) => parse(&log)?,
        None => RawSettings::default(),
    };
    let given = [
        ("max_age_ms", args.max_age.map(|age| json!(age.0))),
        ("max_bytes", args.max_bytes.map(|size| json!(size.0))),
        ("refuse_when_full", args.refuse_when_full.map(Value::from)),
        ("until_read", args.until_read.map(Value::from)),
        ("compacted", args.compacted.then_some(Value::Bool(true))),
        ("id_window_ms", args.id_window.map(|window| millis(window).into())),
    ];
    settings.extend(given.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
    let log = client.put(&path, &settings.into()).await?;
    show_answer(&args.of.at.server, &log, tables::log)
}

/// Says on stderr if a log's state comes from a copy that no majority has confirmed.
fn warn_if_old(log: &Log) {
    if let Some(age_ms) = log.age_ms.and_then(|age| i64::try_from(age).ok()) {
        output::warn(format_args!(
            "this data may be stale: this server could not confirm it with a quorum and has not \
             received an update in {}",
            date::span(age_ms / 1000)
        ));
    }
}

fn cluster_path(at: &ClusterArgs, rest: &str) -> String {
    format!("/v1/clusters/{}/{rest}", segment(&at.cluster))
}

fn log_path(of: &OneLogArgs) -> String {
    cluster_path(&of.at, &format!("logs/{}", segment(&of.log)))
}

fn group_path(args: &GroupArgs) -> String {
    format!("{}/groups/{}", log_path(&args.of), segment(&args.group))
}
