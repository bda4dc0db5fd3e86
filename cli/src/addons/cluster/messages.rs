//! The subcommands of `meetpoint cluster` for messages, topics and shared state, for shells and scripts.

use std::pin::pin;

use data_encoding::BASE64;
use meetpoint_cluster::MAX_PAYLOAD_LEN;
use meetpoint_io::http::{Bytes, Method};
use meetpoint_proto::url::segment;
use serde_json::Value;

use super::socket::{Lines, Socket};
use crate::args::{
    BroadcastArgs, KeepArgs, ListenArgs, MemberPriority, MessageArgs, PublishArgs, RequestArgs, SendArgs,
    StateArgs, StateCommand, SubscribeArgs,
};
use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::output;
use crate::output::table::Table;

/// `meetpoint cluster send`.
pub(super) async fn send(SendArgs { to, message, keep }: SendArgs) -> Result<(), Failure> {
    let route = if keep.keep.is_some() { "/keep" } else { "/send" };
    let path = format!("{route}?to={}&{}{}", segment(&to), query(&message), keep_query(&keep));
    Socket::new(&message.member)?.call(Method::POST, &path, payload(&message.payload)?).await.map(drop)
}

/// `meetpoint cluster broadcast`.
pub(super) async fn broadcast(BroadcastArgs { message, keep, json }: BroadcastArgs) -> Result<(), Failure> {
    let path = format!("/broadcast?{}{}", query(&message), keep_query(&keep));
    let outcome = Socket::new(&message.member)?.json(Method::POST, &path, payload(&message.payload)?).await?;
    let list = |field: &str| outcome[field].as_array().into_iter().flatten();
    let printed = match json {
        true => output::print(&outcome),
        false => list("reached").filter_map(Value::as_str).try_for_each(output::print),
    };
    for failed in list("failed") {
        let [member, error] = ["member", "error"].map(|field| failed[field].as_str().unwrap_or_default());
        output::warn(format_args!("{member}: {error}"));
    }
    match (list("failed").count(), list("reached").count()) {
        (0, _) => printed,
        (failed, reached) => Err(Failure::failed(format!(
            "message delivered to only {reached} of {} members",
            reached + failed
        ))),
    }
}

/// `meetpoint cluster request`.
pub(super) async fn request(RequestArgs { to, message, within }: RequestArgs) -> Result<(), Failure> {
    let path = format!("/request?to={}&{}&within_ms={}", segment(&to), query(&message), within.as_millis());
    let answer = Socket::new(&message.member)?.call(Method::POST, &path, payload(&message.payload)?).await?;
    output::print_payload(&answer)
}

fn query(message: &MessageArgs) -> String {
    let priority = match message.priority {
        MemberPriority::Low => "low",
        MemberPriority::Normal => "normal",
        MemberPriority::High => "high",
        MemberPriority::Critical => "critical",
    };
    format!("name={}&priority={priority}", segment(&message.name))
}

fn keep_query(KeepArgs { keep, id }: &KeepArgs) -> String {
    let keep = keep.map(|keep| format!("&keep_ms={}", keep.as_millis()));
    keep.into_iter().chain(id.as_ref().map(|id| format!("&id={}", segment(id)))).collect()
}

/// `meetpoint cluster publish`.
pub(super) async fn publish(args: PublishArgs) -> Result<(), Failure> {
    let payload = payload(&args.payload)?;
    let path = format!("/publish?topic={}", segment(&args.topic));
    Socket::new(&args.member)?.call(Method::POST, &path, payload).await.map(drop)
}

/// `meetpoint cluster subscribe`.
pub(super) async fn subscribe(args: SubscribeArgs) -> Result<(), Failure> {
    let path = format!("/subscribe?topic={}&last={}", segment(&args.topic), args.last);
    listen(&args.listen, &path, async |_, message| print_message(&args.listen, &message)).await
}

/// Handles incoming messages one after the other, until the member ends, the command is stopped, or `--count` is reached. After a signal
/// the current message is still handled, unless a second signal arrives.
pub(super) async fn listen(
    args: &ListenArgs,
    path: &str,
    mut handle: impl AsyncFnMut(&Socket, Value) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let socket = Socket::new(&args.at.member)?;
    let mut lines: Lines = socket.lines(path).await?;
    // Messages from now on are not lost.
    output::warn("listening; press Ctrl-C to stop");
    for _ in 0..args.count.unwrap_or(u64::MAX) {
        let message = tokio::select! {
            message = lines.next() => message.ok_or_else(|| Failure::no_server("the member has stopped"))?,
            _ = stop.wait() => return Ok(()),
        };
        if let Some(missed) = message["missed"].as_u64().filter(|_| !args.at.json) {
            output::warn(format_args!("this subscriber is falling behind (messages missed: {missed})"));
        }
        let mut handled = pin!(handle(&socket, message));
        tokio::select! {
            handled = &mut handled => handled?,
            _ = stop.wait() => return tokio::select! {
                handled = handled => handled,
                _ = stop.wait() => Ok(()),
            },
        }
    }
    Ok(())
}

pub(super) fn print_message(args: &ListenArgs, message: &Value) -> Result<(), Failure> {
    if args.at.json { output::print(message) } else { output::print_payload(&payload_of(message)) }
}

/// The payload of a message.
pub(super) fn payload_of(message: &Value) -> Vec<u8> {
    match (message["payload"].as_str(), message["payload_base64"].as_str()) {
        (Some(text), _) => text.as_bytes().to_vec(),
        (None, Some(text)) => BASE64.decode(text.as_bytes()).unwrap_or_default(),
        (None, None) => Vec::new(),
    }
}

/// `meetpoint cluster state`.
pub(super) async fn state(args: StateArgs) -> Result<(), Failure> {
    let value = |key: &str| format!("/state/value?key={}", segment(key));
    match args.command {
        StateCommand::List(at) => {
            let state = Socket::new(&at.member)?.get("/state").await?;
            if at.json { output::print(state) } else { output::print(state_table(&state).trim_end()) }
        }
        StateCommand::Get { key, member } => {
            output::print_payload(&Socket::new(&member)?.call(Method::GET, &value(&key), "").await?)
        }
        StateCommand::Set { key, value: text, member } => {
            let payload = payload(&text)?;
            Socket::new(&member)?.call(Method::PUT, &value(&key), payload).await.map(drop)
        }
        StateCommand::Remove { key, member } => {
            Socket::new(&member)?.call(Method::DELETE, &value(&key), "").await.map(drop)
        }
        StateCommand::Watch(args) => {
            let print_message = async |_: &Socket, change: Value| {
                if args.at.json { output::print(change) } else { output::print(state_text(&change)) }
            };
            listen(&args, "/state/changes", print_message).await
        }
    }
}

fn state_table(state: &Value) -> String {
    let mut table = Table::new(&["KEY", "VALUE"]);
    for entry in state.as_array().into_iter().flatten() {
        let key = entry["key"].as_str().unwrap_or_default().to_owned();
        table.row([key, String::from_utf8_lossy(&payload_of(entry)).into_owned()]);
    }
    table.to_string()
}

fn state_text(change: &Value) -> String {
    let key = change["key"].as_str().unwrap_or_default();
    let is_there = change["payload"].is_string() || change["payload_base64"].is_string();
    let text = if is_there {
        format!("{key} = {}", String::from_utf8_lossy(&payload_of(change)))
    } else {
        format!("{key} was deleted")
    };
    text.chars().map(|c| if c.is_control() { '\u{FFFD}' } else { c }).collect()
}

fn payload(argument: &str) -> Result<Bytes, Failure> {
    crate::input::payload::read(argument, MAX_PAYLOAD_LEN)
}
