//! `meetpoint notifications`: lists the notifications to the operator, and tests their channels.

use meetpoint_io::date;
use meetpoint_io::http::Method;
use serde::Deserialize;

use crate::args::{NotificationsArgs, NotificationsCommand};
use crate::commands::operator::answer::parse;
use crate::commands::operator::client::{Access, Client, items_of};
use crate::commands::operator::{or_dash, show, show_answer};
use crate::exit::Failure;
use crate::output::table::Table;

const NO_CHANNEL: &str = "no notification channels are configured on the server; see the --notify flags \
                          in `meetpoint serve --help`";

#[derive(Deserialize)]
struct Overview {
    channels: Vec<Channel>,
    deliveries: Vec<Delivery>,
}

#[derive(Deserialize)]
struct Channel {
    channel: String,
    receiver: String,
}

#[derive(Deserialize)]
struct Delivery {
    created_unix_ms: i64,
    channel: String,
    title: String,
    state: String,
    attempts: u32,
    error: Option<String>,
}

#[derive(Deserialize)]
struct ChannelTest {
    channel: String,
    receiver: String,
    error: Option<String>,
}

/// `meetpoint notifications`.
pub(crate) async fn notifications(
    NotificationsArgs { server, command }: NotificationsArgs,
) -> Result<(), Failure> {
    let client = Client::new(&server, Access::Change)?;
    let Some(NotificationsCommand::Test) = command else {
        let view = client.get("/v1/notifications").await?;
        return show_answer(&server, &view, overview);
    };
    let answer = client.call(Method::POST, "/v1/notifications/test", None).await?;
    let items = items_of(&answer)?;
    let tests: Vec<ChannelTest> = parse(&items)?;
    if tests.is_empty() {
        return Err(Failure::failed(NO_CHANNEL));
    }
    show(&server, &items, || test_table(&tests))?;
    match tests.iter().filter(|test| test.error.is_some()).count() {
        0 => Ok(()),
        failed => Err(Failure::failed(format!("{failed} of {} channels failed", tests.len()))),
    }
}

fn overview(view: Overview) -> String {
    if view.channels.is_empty() {
        return NO_CHANNEL.to_owned();
    }
    let mut channels = Table::new(&["CHANNEL", "RECEIVER"]);
    for Channel { channel, receiver } in view.channels {
        channels.row([channel, receiver]);
    }
    if view.deliveries.is_empty() {
        return format!("{channels}\nno notifications have been sent yet");
    }
    let mut deliveries = Table::new(&["TIME", "CHANNEL", "TITLE", "STATE", "ATTEMPTS", "ERROR"]);
    // The newest is last, where a terminal shows it.
    for delivery in view.deliveries.into_iter().rev() {
        deliveries.row([
            date::utc(delivery.created_unix_ms),
            delivery.channel,
            delivery.title,
            delivery.state,
            delivery.attempts.to_string(),
            or_dash(delivery.error),
        ]);
    }
    format!("{channels}\n{deliveries}")
}

fn test_table(tests: &[ChannelTest]) -> String {
    let mut table = Table::new(&["CHANNEL", "RECEIVER", "RESULT"]);
    for test in tests {
        let result = test.error.as_deref().unwrap_or("delivered").to_owned();
        table.row([test.channel.clone(), test.receiver.clone(), result]);
    }
    table.to_string()
}
