//! Implements `meetpoint events`, which prints the server's event stream.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use meetpoint::ServerStream;
use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::Value;

use super::client::{Access, Client};
use crate::args::EventsArgs;
use crate::exit::Failure;
use crate::input::delimited::Records;
use crate::os::signals::Stop;
use crate::output;

mod sentence;

use sentence::Names;

const LAST_EVENT_ID: &str = "Last-Event-ID";
/// Timeout for the head of the response.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Time without a message after which the connection counts as lost. The server pings every 15 s.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(45);
/// Time without an event after which all stored events have arrived: the server sends them at once.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(1);
/// The first and the longest delay between two attempts to reconnect.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(15));
/// Stored events with which `--follow` begins on a terminal, so that its reader sees at once that it works.
const TERMINAL_BACKLOG_EVENTS: usize = 10;
/// Longest accepted event. The server's have some hundred bytes.
const MAX_EVENT_BYTES: usize = 1 << 20;

/// An event of the server (`asyncapi.yaml`).
#[derive(Deserialize)]
pub(super) struct Event {
    id: Option<String>,
    #[serde(rename = "type")]
    kind: String,
    cluster: Option<String>,
    timestamp: Option<i64>,
    /// The fields that depend on `kind`.
    data: Value,
    /// The whole event as the server has sent it.
    #[serde(skip)]
    pub(super) json: Value,
}

impl Event {
    fn from_json(json: Value) -> serde_json::Result<Self> {
        Self::deserialize(&json).map(|event| Self { json, ..event })
    }

    fn is_ping(&self) -> bool {
        self.kind == "system:ping"
    }
}

/// `meetpoint events`.
pub(crate) async fn events(args: EventsArgs) -> Result<(), Failure> {
    let mut stop = Stop::new()?;
    let client = Client::new(&args.server, Access::Read)?;
    let watch = async { if args.follow { follow(&args, &client).await } else { past(&args, &client).await } };
    tokio::select! {
        outcome = watch => outcome,
        _ = stop.wait() => Ok(()),
    }
}

/// Prints the stored events that match the flags.
async fn past(args: &EventsArgs, client: &Client) -> Result<(), Failure> {
    let events = read_stored(open(&query(args), client, Some("0")).await?).await?;
    let mut names = Names::default();
    for event in &events {
        print_event(args.server.json, client, &mut names, event).await?;
    }
    Ok(())
}

/// All events that the server has stored.
pub(super) async fn stored(client: &Client) -> Result<Vec<Event>, Failure> {
    read_stored(open("", client, Some("0")).await?).await
}

async fn read_stored(mut stream: Stream) -> Result<Vec<Event>, Failure> {
    let mut events = Vec::new();
    while let Ok(event) = tokio::time::timeout(BACKLOG_TIMEOUT, stream.next()).await {
        let event = event.map_err(Failure::failed)?;
        if !event.is_ping() {
            events.push(event);
        }
    }
    Ok(events)
}

/// Prints new events without end. Fails if the first connection fails; reconnects after later failures.
async fn follow(args: &EventsArgs, client: &Client) -> Result<(), Failure> {
    let mut last_id = args.after.clone();
    let mut names = Names::default();
    let query = query(args);
    let mut stream = match &last_id {
        // A program that acts on each event it reads must not act on old ones.
        None if io::stdout().is_terminal() => {
            match open(&format!("last={TERMINAL_BACKLOG_EVENTS}&{query}"), client, None).await {
                // An older server does not know `last`.
                Err(failure) if !failure.is_temporary() => open(&query, client, None).await?,
                opened => opened?,
            }
        }
        last_id => open(&query, client, last_id.as_deref()).await?,
    };
    loop {
        let broken = loop {
            let event = match tokio::time::timeout(SILENCE_TIMEOUT, stream.next()).await {
                Ok(Ok(event)) => event,
                Ok(Err(error)) => break error,
                Err(_) => break format!("no data received for {SILENCE_TIMEOUT:?}"),
            };
            if let Some(id) = &event.id {
                last_id = Some(id.clone());
            }
            if !event.is_ping() {
                print_event(args.server.json, client, &mut names, &event).await?;
            }
        };
        output::warn(format_args!("connection lost ({broken}); reconnecting"));
        stream = reconnect(&query, client, last_id.as_deref()).await?;
    }
}

/// Reconnects after the last event, as soon as the server answers again. Fails if the server refuses, for example
/// because the token was replaced.
async fn reconnect(query: &str, client: &Client, last_id: Option<&str>) -> Result<Stream, Failure> {
    let (mut delay, longest) = RETRY_DELAYS;
    loop {
        tokio::time::sleep(delay).await;
        match open(query, client, last_id).await {
            Err(failure) if failure.is_temporary() => delay = (delay * 2).min(longest),
            outcome => return outcome,
        }
    }
}

fn query(args: &EventsArgs) -> String {
    let mut query = Vec::new();
    if !args.types.is_empty() {
        query.push(format!("types={}", segment(&args.types.join(","))));
    }
    if let Some(cluster) = &args.cluster {
        query.push(format!("cluster={}", segment(cluster)));
    }
    query.join("&")
}

async fn open(query: &str, client: &Client, last_id: Option<&str>) -> Result<Stream, Failure> {
    let path = format!("/v1/events?{query}");
    let mut headers = vec![("Accept", "text/event-stream")];
    headers.extend(last_id.map(|last_id| (LAST_EVENT_ID, last_id)));
    let answer = client.open(Method::GET, &path, &headers, HEAD_TIMEOUT).await?;
    Ok(Stream(Records::new(answer, b"\n\n", MAX_EVENT_BYTES)))
}

/// An event stream (WHATWG HTML, section 9.2). The server sends one line of data per event.
struct Stream(Records<ServerStream>);

impl Stream {
    /// Waits for the next event, and skips comments. Cancel safe: no event is lost if the future is dropped.
    async fn next(&mut self) -> Result<Event, String> {
        loop {
            let event = self.0.next().await?.ok_or("the server closed the event stream")?;
            let event = String::from_utf8_lossy(&event);
            if let Some(data) = event.lines().find_map(|line| line.strip_prefix("data: ")) {
                return serde_json::from_str(data)
                    .and_then(Event::from_json)
                    .map_err(|error| format!("malformed event: {error}"));
            }
        }
    }
}

async fn print_event(
    as_json: bool,
    client: &Client,
    names: &mut Names,
    event: &Event,
) -> Result<(), Failure> {
    if as_json {
        return output::print(&event.json);
    }
    names.learn(client, event).await;
    output::print(sentence::line(event, names))
}
