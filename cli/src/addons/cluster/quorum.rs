//! `meetpoint cluster quorum`: shows and changes the rule by which one side of a partition may go on.

use meetpoint_cluster::Quorum;
use meetpoint_io::http::Method;
use serde_json::Value;

use super::members::{show, text};
use super::socket::Socket;
use crate::args::{QuorumArgs, QuorumCommand};
use crate::exit::Failure;

pub(super) async fn run(QuorumArgs { command, at }: QuorumArgs) -> Result<(), Failure> {
    let rule = match command {
        None | Some(QuorumCommand::Show) => None,
        Some(QuorumCommand::Set { rule }) => Some(rule.join(" ").parse::<Quorum>().map_err(Failure::usage)?),
    };
    let socket = Socket::new(&at.member)?;
    let status = match rule {
        Some(rule) => socket.json(Method::PUT, "/quorum", rule.to_string()).await?,
        None => socket.get("/quorum").await?,
    };
    show(&at, &status, status_text)
}

fn status_text(status: &Value) -> String {
    let names =
        |field: &str| status[field].as_array().into_iter().flatten().map(text).collect::<Vec<_>>().join(", ");
    let is_agreed = status["agreed"] == true;
    let source = if is_agreed { "cluster-wide" } else { "local to this member; no cluster-wide rule is set" };
    let mut lines = vec![
        format!("rule      {} ({source})", text(&status["rule"])),
        format!("quorum    {}", status["quorum"]),
    ];
    if let Some(previous) = status["previous"].as_str() {
        lines.push(format!("previous  {previous} (still enforced until all members confirm the change)"));
        lines.push(format!("pending   {} (not yet confirmed)", names("waiting_for")));
    }
    if !names("outdated").is_empty() {
        lines.push(format!(
            "outdated  {} (running an older build; still using a locally configured quorum rule)",
            names("outdated")
        ));
    }
    if status["allows_two_sides"] == true {
        lines.push("warning   both sides of a partition can satisfy this rule".to_owned());
    }
    lines.join("\n")
}
