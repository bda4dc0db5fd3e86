//! The subcommands of `meetpoint cluster` that inspect and manage members: `members`, `status`, `watch`, `check`, `explain`, `restart`,
//! `remove` and `leave`.

use std::time::Duration;

use meetpoint_io::http::Method;
use serde_json::{Value, json};

use super::socket::Socket;
use crate::args::{AtMemberArgs, RestartArgs, SocketArgs};
use crate::exit::Failure;
use crate::os::signals::Stop;
use crate::output;
use crate::output::table::Table;

/// `meetpoint cluster members`.
pub(super) async fn members(at: &AtMemberArgs) -> Result<(), Failure> {
    show(at, &Socket::new(&at.member)?.get("/members").await?, member_table)
}

/// `meetpoint cluster status`.
pub(super) async fn status(at: &AtMemberArgs) -> Result<(), Failure> {
    let status = Socket::new(&at.member)?.get("/status").await?;
    show(at, &status, status_text)?;
    let is_healthy = status["healthy"] == true;
    is_healthy
        .then_some(())
        .ok_or_else(|| Failure::failed("this member is unhealthy and should not receive requests"))
}

/// `meetpoint cluster watch`.
pub(super) async fn watch(at: &AtMemberArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let socket = Socket::new(&at.member)?;
    tokio::select! {
        outcome = follow(&socket, at.json) => outcome.map(drop),
        _ = stop.wait() => Ok(()),
    }
}

/// `meetpoint cluster check`.
pub(super) async fn check(at: &AtMemberArgs) -> Result<(), Failure> {
    let problems = Socket::new(&at.member)?.get("/check").await?;
    let found = problems.as_array().map_or(0, Vec::len);
    show(at, &problems, |problems| {
        let lines: Vec<String> = problems.as_array().into_iter().flatten().map(text).collect();
        if lines.is_empty() { "no problems found".to_owned() } else { lines.join("\n") }
    })?;
    if found == 0 { Ok(()) } else { Err(Failure::failed("")) }
}

/// `meetpoint cluster explain`.
pub(super) async fn explain(name: &str, member: &SocketArgs) -> Result<(), Failure> {
    let answer = Socket::new(member)?.call(Method::POST, "/explain", name.to_owned()).await?;
    output::print(String::from_utf8_lossy(&answer))
}

/// `meetpoint cluster restart`.
pub(super) async fn restart(args: &RestartArgs) -> Result<(), Failure> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let wanted = json!({
        "max_unavailable": args.max_unavailable,
        "delay_ms": args.delay.map_or(0, millis),
        "patience_ms": millis(args.timeout),
        "only": args.only,
    });
    let mut steps = Socket::new(&args.at.member)?.post_lines("/restart", &wanted).await?;
    while let Some(step) = steps.next().await {
        if let Some(error) = step["error"].as_str() {
            return Err(Failure::failed(error));
        }
        show(&args.at, &step, |step| {
            let member = text(&step["member"]);
            match step["step"].as_str().unwrap_or_default() {
                "asked" => format!("restarting {member}"),
                "back" => {
                    format!(
                        "{member} is back up after {:.1} s",
                        step["after_ms"].as_f64().unwrap_or(0.0) / 1e3
                    )
                }
                _ => "finally, restarting this member".to_owned(),
            }
        })?;
    }
    Ok(())
}

/// `meetpoint cluster remove`.
pub(super) async fn remove(name: &str, member: &SocketArgs) -> Result<(), Failure> {
    Socket::new(member)?.call(Method::POST, "/remove", name.to_owned()).await?;
    output::print(format_args!("{name} left the cluster"))
}

/// `meetpoint cluster leave`.
pub(super) async fn leave(at: &AtMemberArgs) -> Result<(), Failure> {
    let socket = Socket::new(&at.member)?;
    // The member's process may exit before it answers the request to leave.
    socket.get("/status").await?;
    let _ = socket.call(Method::POST, "/leave", "").await;
    show(at, &json!({ "state": "left" }), |_| "the member left the cluster".to_owned())
}

/// Prints the members and then all events, until the member ends. Returns the last event.
async fn follow(socket: &Socket, as_json: bool) -> Result<Value, Failure> {
    let (mut events, mut last) = (socket.lines("/watch").await?, Value::Null);
    while let Some(event) = events.next().await {
        if as_json {
            output::print(&event)?;
        } else {
            output::print(event_text(&event).trim_end())?;
        }
        last = event;
    }
    Ok(last)
}

/// [`follow`] for the member of this process. Fails if the cluster rejects the member.
pub(super) async fn follow_own(socket: &Socket, as_json: bool) -> Result<(), Failure> {
    let last = follow(socket, as_json).await?;
    match last["event"].as_str().unwrap_or_default() {
        "rejected" | "name_taken" | "founded_anew" => Err(Failure::rejected(event_text(&last))),
        "task_failed" => Err(Failure::failed(event_text(&last))),
        _ => Ok(()),
    }
}

pub(super) fn show(
    at: &AtMemberArgs,
    value: &Value,
    text: impl FnOnce(&Value) -> String,
) -> Result<(), Failure> {
    if at.json { output::print(value) } else { output::print(text(value).trim_end()) }
}

pub(super) fn text(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn member_table(members: &Value) -> String {
    let mut table = Table::new(&["NAME", "STATE", "FOR", "ADDRESS", "DATACENTER", "RACK", "TASKS", "UPTIME"]);
    for member in members.as_array().into_iter().flatten() {
        let [name, state, address, datacenter, rack, processes] =
            ["name", "state", "address", "datacenter", "rack", "processes"].map(|field| text(&member[field]));
        let [since, uptime] = ["in_state_s", "uptime_s"].map(|field| seconds(&member[field]));
        table.row([name, state, since, address, datacenter, rack, processes, uptime]);
    }
    table.to_string()
}

/// A number of seconds in its two largest units.
fn seconds(value: &Value) -> String {
    let seconds = value.as_u64().unwrap_or_default();
    match (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60) {
        (0, 0, 0, s) => format!("{s}s"),
        (0, 0, m, s) => format!("{m}m {s}s"),
        (0, h, m, _) => format!("{h}h {m}m"),
        (d, h, _, _) => format!("{d}d {h}h"),
    }
}

fn status_text(status: &Value) -> String {
    let fields = ["state", "healthy", "quorum", "rule", "alive", "suspect", "dead", "parted"];
    fields.map(|field| format!("{field:<8} {}", text(&status[field]))).join("\n")
}

fn event_text(event: &Value) -> String {
    let name = text(&event["member"]["name"]);
    match event["event"].as_str().unwrap_or_default() {
        "members" => member_table(&event["members"]),
        "up" if event["returned"] == true => format!("{name} is back up"),
        "up" => format!("{name} is up"),
        "suspected" => format!("{name} is not responding"),
        "trusted" => format!("{name} is responding again"),
        "down" => format!("{name} is down: {}", text(&event["reason"])),
        "updated" => format!("{name} updated its metadata"),
        "partition" => {
            format!(
                "network partition detected (members on this side: {}, on the other side: {})",
                event["here"], event["there"]
            )
        }
        "healed" => "network partition healed".to_owned(),
        "quorum" if event["quorum"] == true => "this side of the cluster has quorum".to_owned(),
        "quorum" => "this side of the cluster does not have quorum".to_owned(),
        "quorum_rule" => match event["previous"].as_str() {
            Some(previous) => {
                format!("the quorum rule is changing from `{previous}` to `{}`", text(&event["rule"]))
            }
            None => format!("the quorum rule is `{}`", text(&event["rule"])),
        },
        "recovered" => format!(
            "failover from {name} completed after {} ms (sessions moved to this member: {})",
            event["recovered_after_ms"], event["sessions"]
        ),
        "hotspot" => format!(
            "hot key {} in service {}: {} calls per second, now spread over {} members",
            text(&event["key"]),
            text(&event["service"]),
            event["calls_per_second"],
            event["members"]
        ),
        "expired" => format!(
            "queued {} messages for {} expired before they could be delivered (count: {})",
            event["name"],
            text(&event["to"]),
            event["count"]
        ),
        "founded_anew" => "the founder lost its data directory and created a new cluster".to_owned(),
        "rejected" => format!("rejected: {} ({})", text(&event["code"]), text(&event["hint"])),
        "name_taken" => format!("this name is already in use by member {}", text(&event["by"])),
        "task_failed" => {
            format!("the member stopped because task {} {}", event["task"], text(&event["reason"]))
        }
        "missed" => format!("missed events: {}", event["count"]),
        _ => event.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{member_table, seconds};

    #[test]
    fn member_table_shows_known_fields() {
        let members =
            json!([{ "name": "a", "state": "alive", "in_state_s": 61, "uptime_s": 90_000, "rack": "b7" }]);
        let table = member_table(&members);
        assert!(
            table
                .lines()
                .nth(1)
                .is_some_and(|line| line == "a     alive  1m 1s  -        -           b7    -      1d 1h"),
            "{table}"
        );
        assert_eq!([3, 3_700].map(|s| seconds(&json!(s))), ["3s", "1h 1m"]);
    }
}
