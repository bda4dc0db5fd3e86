//! `meetpoint notifications`: what the server has told its operator, and whether the channels work.

use meetpoint_io::http::Method;
use serde_json::Value;

use super::client::{Access, Client};
use super::{show, text};
use crate::args::{NotificationsArgs, NotificationsCommand};
use crate::exit::Failure;
use crate::output::table::Table;

const NO_CHANNEL: &str = "the server has no channel for notifications: `meetpoint serve --help` lists the flags that begin with --notify";

/// `meetpoint notifications`.
pub(crate) async fn notifications(
    NotificationsArgs { server, command }: NotificationsArgs,
) -> Result<(), Failure> {
    let client = Client::new(&server, Access::Change)?;
    let Some(NotificationsCommand::Test) = command else {
        let view = client.get("/v1/notifications").await?;
        return show(&server, &view, || overview(&view));
    };
    let answer = client.call(Method::POST, "/v1/notifications/test", None).await?;
    let tests = list(&answer["items"]);
    if tests.is_empty() {
        return Err(Failure::failed(NO_CHANNEL));
    }
    show(&server, &answer["items"], || test_table(tests))?;
    match tests.iter().filter(|test| !test["error"].is_null()).count() {
        0 => Ok(()),
        failed => Err(Failure::failed(format!("{failed} of {} channels failed", tests.len()))),
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn overview(view: &Value) -> String {
    let mut channels = Table::new(&["CHANNEL", "RECEIVER"]);
    for channel in list(&view["channels"]) {
        channels.row(["channel", "receiver"].map(|field| text(channel, field)));
    }
    let mut deliveries = Table::new(&["TIME", "CHANNEL", "TITLE", "STATE", "ATTEMPTS", "ERROR"]);
    // The newest is last, where a terminal shows it.
    for delivery in list(&view["deliveries"]).iter().rev() {
        let fields = ["created_unix_ms", "channel", "title", "state", "attempts", "error"];
        deliveries.row(fields.map(|field| text(delivery, field)));
    }
    match (list(&view["channels"]), list(&view["deliveries"])) {
        ([], _) => NO_CHANNEL.to_owned(),
        (_, []) => format!("{channels}\nnothing has been sent yet"),
        _ => format!("{channels}\n{deliveries}"),
    }
}

fn test_table(tests: &[Value]) -> String {
    let mut table = Table::new(&["CHANNEL", "RECEIVER", "RESULT"]);
    for test in tests {
        let result = test["error"].as_str().unwrap_or("delivered").to_owned();
        table.row([text(test, "channel"), text(test, "receiver"), result]);
    }
    table.to_string()
}
