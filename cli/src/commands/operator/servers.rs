//! `meetpoint servers`: manages servers that replicate one registry.

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use meetpoint_proto::url::segment;
use meetpoint_server::{RecoverError, Survivor};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::sleep;

use super::answer::parse;
use super::client::{Access, Client};
use super::show_answer;
use crate::args::{ServerArgs, ServersArgs, ServersCommand};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

/// Time between two checks whether a server is back.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A server that lags by fewer changes counts as caught up.
const MAX_LAG_CHANGES: u64 = 100;

#[derive(Deserialize)]
struct Server {
    name: String,
    role: String,
    raft_addr: String,
    /// The number of changes by which the server lags. `None` if it does not answer.
    behind: Option<u64>,
    started_unix_ms: Option<i64>,
}

/// `meetpoint servers`.
pub(crate) async fn servers(args: ServersArgs) -> Result<(), Failure> {
    match args.command {
        Some(ServersCommand::Remove { name }) => {
            let client = Client::new(&args.server, Access::Change)?;
            client.delete(&format!("/v1/servers/{}", segment(&name))).await?;
            if args.server.json { Ok(()) } else { output::print(format_args!("removed {name}")) }
        }
        Some(ServersCommand::Restart { delay, patience }) => {
            restart(&args.server, delay.unwrap_or_default(), patience).await
        }
        Some(ServersCommand::Recover { data, yes }) => recover(&data, yes).await,
        None => {
            let list = Client::new(&args.server, Access::Read)?.items("/v1/servers").await?;
            show_answer(&args.server, &list, table)
        }
    }
}

/// Restarts the servers in turn, the leader last.
async fn restart(server: &ServerArgs, delay: Duration, patience: Duration) -> Result<(), Failure> {
    let client = Client::new(server, Access::Change)?;
    let mut servers = list(&client).await?;
    if servers.is_empty() {
        return Err(Failure::usage("this server is the only one: restart it by whatever supervises it"));
    }
    servers.sort_by_key(|server| server.role == "leader");
    if let Some(away) = servers.iter().find(|server| server.behind.is_none()) {
        let name = &away.name;
        return Err(Failure::failed(format!("{name} does not answer, so no other server is restarted")));
    }
    for before in servers {
        let name = &before.name;
        let begun = Instant::now();
        match client.post(&format!("/v1/servers/{}/restart", segment(name)), &Value::Null).await {
            // A server that forwarded the request may have exited before it passed the response on.
            Err(error) if !error.is_temporary() => return Err(error),
            _ => {}
        }
        while !is_back(&client, &before).await {
            if begun.elapsed() > patience {
                return Err(Failure::failed(format!(
                    "{name} is not back after {patience:?}, and no other server is restarted: look at its log, and whether its \
                     supervisor starts it again"
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
        if !server.json {
            output::print(format_args!("{name} is back after {:.1} s", begun.elapsed().as_secs_f64()))?;
        }
        sleep(delay).await;
    }
    Ok(())
}

/// Whether the server has restarted and caught up. During an election there is no answer.
async fn is_back(client: &Client, before: &Server) -> bool {
    let Ok(servers) = list(client).await else { return false };
    servers.iter().any(|now| {
        now.name == before.name
            && now.started_unix_ms > before.started_unix_ms
            && now.behind.is_some_and(|behind| behind < MAX_LAG_CHANGES)
    })
}

async fn list(client: &Client) -> Result<Vec<Server>, Failure> {
    parse(&client.items("/v1/servers").await?)
}

async fn recover(data: &Path, yes: bool) -> Result<(), Failure> {
    let refused = |error| match error {
        error @ (RecoverError::Alone(_) | RecoverError::Stranger(_)) => Failure::usage(error),
        error => Failure::failed(error),
    };
    let survivor = Survivor::open(data).await.map_err(refused)?;
    let newest = survivor.newest_ms().map_or_else(|| "at an unknown time".to_owned(), ago);
    let others = survivor.others().join(", ");
    output::warn(format_args!(
        "the newest change that this server has was made {newest}.\n\
         LATER CHANGES ARE LOST, also those that the other servers have: {others}.\n\
         Never start them on their data directories again; they can join with empty ones."
    ));
    if !yes {
        confirm()?;
    }
    let left_out = survivor.go_on_alone().await.map_err(refused)?;
    if !left_out.is_empty() {
        output::warn(format_args!(
            "left out, because it does not fit the rest:\n  {}",
            left_out.join("\n  ")
        ));
    }
    output::print("this server is the only one now: start it with the flags that it had")
}

fn confirm() -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage("nothing was changed; use --yes to go on"));
    }
    output::warn("type `yes` to go on");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(Failure::failed)?;
    if answer.trim() == "yes" { Ok(()) } else { Err(Failure::failed("nothing was changed")) }
}

/// How long ago a time in milliseconds since 1970 was.
fn ago(at_ms: i64) -> String {
    let at = UNIX_EPOCH + Duration::from_millis(at_ms.try_into().unwrap_or(0));
    let minutes = SystemTime::now().duration_since(at).unwrap_or_default().as_secs() / 60;
    match (minutes / (24 * 60), minutes / 60 % 24, minutes % 60) {
        (0, 0, 0) => "less than a minute ago".to_owned(),
        (0, hours, minutes) => format!("{hours} h {minutes} min ago"),
        (days, hours, _) => format!("{days} days {hours} h ago"),
    }
}

fn table(servers: Vec<Server>) -> String {
    if servers.is_empty() {
        return "this server is the only one".to_owned();
    }
    let voters =
        servers.iter().filter(|server| matches!(server.role.as_str(), "leader" | "follower")).count();
    let mut table = Table::new(&["NAME", "ROLE", "BEHIND", "RAFT ADDRESS"]);
    for server in servers {
        let behind = match server.behind {
            Some(changes) => changes.to_string(),
            None => "does not answer".to_owned(),
        };
        table.row([server.name, server.role, behind, server.raft_addr]);
    }
    let warning = match voters {
        2 | 4 => {
            format!("{voters} servers bear the loss of no more than {}: add one", voters - 1 - voters / 2)
        }
        _ => String::new(),
    };
    format!("{table}{warning}")
}
