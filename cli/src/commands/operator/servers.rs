//! Implements `meetpoint servers`, which manages a group of replicated servers.

use std::time::{Duration, Instant};

use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::sleep;

use super::answer::parse;
use super::client::{Access, Client};
use super::show_answer;
use super::status::Warning;
use crate::args::{ServerArgs, ServersArgs, ServersCommand};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

#[cfg(feature = "replication")]
mod recover;

/// Time between two checks whether a server is back.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// With a leader that does not report `caught_up`, a server that lags by fewer changes counts as such.
const MAX_LAG_CHANGES: u64 = 100;

#[derive(Deserialize)]
struct Server {
    name: String,
    role: String,
    raft_addr: String,
    /// The number of changes by which the server lags. `None` if it does not answer.
    behind: Option<u64>,
    /// `None` if the leader runs an earlier release.
    caught_up: Option<bool>,
    started_unix_ms: Option<i64>,
    #[serde(default)]
    warnings: Vec<Warning>,
}

impl Server {
    fn is_caught_up(&self) -> bool {
        self.caught_up.unwrap_or_else(|| self.behind.is_some_and(|behind| behind < MAX_LAG_CHANGES))
    }
}

/// `meetpoint servers`.
pub(crate) async fn servers(args: ServersArgs) -> Result<(), Failure> {
    match args.command {
        Some(ServersCommand::Remove { name }) => {
            let client = Client::new(&args.server, Access::Change)?;
            client.delete(&format!("/v1/servers/{}", segment(&name))).await?;
            if args.server.json { Ok(()) } else { output::print(format_args!("removed server {name}")) }
        }
        Some(ServersCommand::Restart { delay, timeout }) => {
            restart(&args.server, delay.unwrap_or_default(), timeout).await
        }
        #[cfg(feature = "replication")]
        Some(ServersCommand::Recover { data, yes }) => recover::run(&data, yes).await,
        #[cfg(not(feature = "replication"))]
        Some(ServersCommand::Recover { .. }) => Err(Failure::missing_feature("replication")),
        Some(ServersCommand::List) | None => {
            let list = Client::new(&args.server, Access::Read)?.items("/v1/servers").await?;
            show_answer(&args.server, &list, table)
        }
    }
}

/// Restarts the servers in turn, the leader last.
async fn restart(server: &ServerArgs, delay: Duration, timeout: Duration) -> Result<(), Failure> {
    let client = Client::new(server, Access::Change)?;
    let mut servers = list(&client).await?;
    if servers.is_empty() {
        return Err(Failure::usage(
            "a rolling restart requires replicated servers; restart this standalone server using \
             its service manager",
        ));
    }
    servers.sort_by_key(|server| server.role == "leader");
    if let Some(away) = servers.iter().find(|server| server.behind.is_none()) {
        let name = &away.name;
        return Err(Failure::failed(format!(
            "cannot start a rolling restart: server {name} is not responding"
        )));
    }
    for before in servers {
        let name = &before.name;
        wait_for_others(&client, name, timeout).await?;

        let begun = Instant::now();
        match client.post(&format!("/v1/servers/{}/restart", segment(name)), &Value::Null).await {
            // A server that forwarded the request may have exited before it passed the response on.
            Err(error) if !error.is_temporary() => return Err(error),
            _ => {}
        }
        while !is_back(&client, &before).await {
            if begun.elapsed() > timeout {
                return Err(Failure::failed(format!(
                    "rolling restart aborted: server {name} did not come back within {timeout:?}; \
                     check its log and make sure its service manager is configured to restart it"
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
        if !server.json {
            output::print(format_args!("restarted {name} in {:.1} s", begun.elapsed().as_secs_f64()))?;
        }
        sleep(delay).await;
    }
    Ok(())
}

/// Waits until all voting servers except `next` have caught up, so that they can do without it.
async fn wait_for_others(client: &Client, next: &str, timeout: Duration) -> Result<(), Failure> {
    let is_needed = |server: &Server| server.name != next && server.role != "edge";
    let begun = Instant::now();
    loop {
        let obstacle = match list(client).await {
            Ok(servers) => match servers.iter().find(|server| is_needed(server) && !server.is_caught_up()) {
                Some(server) => format!("server {} has not caught up", server.name),
                None => return Ok(()),
            },
            Err(failure) => failure.message().to_owned(),
        };
        if begun.elapsed() > timeout {
            return Err(Failure::failed(format!(
                "timed out after {timeout:?} waiting to restart {next}: {obstacle}"
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Whether the server has restarted and caught up. During an election there is no answer.
async fn is_back(client: &Client, before: &Server) -> bool {
    let Ok(servers) = list(client).await else { return false };
    servers.iter().any(|now| {
        now.name == before.name && now.started_unix_ms > before.started_unix_ms && now.is_caught_up()
    })
}

async fn list(client: &Client) -> Result<Vec<Server>, Failure> {
    parse(&client.items("/v1/servers").await?)
}

fn table(servers: Vec<Server>) -> String {
    if servers.is_empty() {
        return "this is a standalone server (no replication)".to_owned();
    }
    let voters =
        servers.iter().filter(|server| matches!(server.role.as_str(), "leader" | "follower")).count();
    let mut table = Table::new(&["NAME", "ROLE", "BEHIND", "RAFT ADDRESS"]);
    let mut warnings = Vec::new();
    for server in servers {
        warnings.extend(server.warnings.iter().map(|warning| format!("warning: {}", warning.message)));
        let behind = match server.behind {
            Some(changes) => changes.to_string(),
            None => "not responding".to_owned(),
        };
        table.row([server.name, server.role, behind, server.raft_addr]);
    }
    match voters {
        2 => warnings.push(
            "warning: with 2 servers, writes fail if either one is down; add a third server".to_owned(),
        ),
        4 => warnings.push(
            "warning: 4 servers are no more fault-tolerant than 3 (both tolerate one failure); add \
             a fifth server"
                .to_owned(),
        ),
        _ => {}
    }
    format!("{table}{}", warnings.join("\n"))
}
