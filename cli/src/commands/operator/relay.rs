//! Implements `meetpoint relay`, which manages the relay's static users, credential secrets and
//! allocations.

use std::collections::BTreeSet;

use meetpoint_io::date;
use meetpoint_proto::url::segment;
use meetpoint_server::Setting;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{Access, Client, items_of};
use super::{PAGE_SIZE, new_secret, or_dash, show, show_answer};
use crate::args::{RelayArgs, RelayCommand, SecretsCommand, SessionsCommand, UsersCommand};
use crate::exit::Failure;
use crate::input::secret_file;
use crate::output::table::Table;
use crate::output::{plural, warn};

mod diagnostics;
mod limits;

const USERS: &str = "/v1/relay/users";
const SECRETS: &str = "/v1/relay/secrets";
const SESSIONS: &str = "/v1/relay/sessions";

#[derive(Deserialize)]
struct User {
    name: String,
    created_unix_ms: i64,
    changed_unix_ms: i64,
}

#[derive(Deserialize)]
struct ChangedUser {
    /// The password, if the server has generated it.
    password: Option<String>,
}

#[derive(Deserialize)]
struct Secret {
    id: String,
    state: String,
    created_unix_ms: i64,
    accepted_until_unix_ms: Option<i64>,
}

#[derive(Deserialize)]
struct CreatedSecret {
    value: String,
}

/// A TURN allocation.
#[derive(Deserialize)]
struct Session {
    id: String,
    /// A server of an earlier release names none.
    relay: Option<String>,
    user: String,
    /// The name under which a node appears in usage and quotas.
    account: Option<String>,
    client: String,
    transport: String,
    relayed: Vec<String>,
    lifetime_left_s: u64,
    to_peer: Traffic,
    to_client: Traffic,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct MissingRelay {
    relay: String,
    reason: String,
}

#[derive(Deserialize)]
struct Traffic {
    bytes: u64,
}

/// `meetpoint relay`.
pub(crate) async fn relay(args: RelayArgs, settings: &[Setting]) -> Result<(), Failure> {
    match args.command {
        RelayCommand::Users(command) => users(command).await,
        RelayCommand::Secrets(command) => secrets(command, settings).await,
        RelayCommand::Sessions { server, command } => {
            sessions(command.unwrap_or(SessionsCommand::List { server })).await
        }
        RelayCommand::Urls { server } => diagnostics::urls(&server).await,
        RelayCommand::Refusals { server } => diagnostics::refusals(&server).await,
        RelayCommand::Usage { server, period, user } => limits::usage(&server, period, user).await,
        RelayCommand::Quotas(command) => limits::quotas(command).await,
        RelayCommand::Revoke { server, user } => limits::revoke(&server, &user).await,
        RelayCommand::Kill { server, id } => sessions(SessionsCommand::Remove { server, id }).await,
    }
}

async fn users(command: UsersCommand) -> Result<(), Failure> {
    match command {
        UsersCommand::List { server } => {
            let list = Client::new(&server, Access::Read)?.list(USERS, PAGE_SIZE).await?;
            show_answer(&server, &list, user_table)?;
        }
        UsersCommand::Set { server, password_file, name } => {
            let password = secret_file::read_given("--password-file", password_file.as_deref())?;
            let path = format!("{USERS}/{}", segment(&name));
            let body = json!({ "password": password });
            let set = Client::new(&server, Access::Change)?.put(&path, &body).await?;
            show_answer(&server, &set, |user: ChangedUser| {
                user.password.unwrap_or_else(|| format!("set the password for user {name}"))
            })?;
        }
        UsersCommand::Remove { server, name } => {
            Client::new(&server, Access::Change)?.delete(&format!("{USERS}/{}", segment(&name))).await?;
            show(&server, &json!({ "name": name, "removed": true }), || format!("removed user {name}"))?;
        }
    }
    Ok(())
}

async fn secrets(command: SecretsCommand, settings: &[Setting]) -> Result<(), Failure> {
    match command {
        SecretsCommand::List { server } => {
            let list = Client::new(&server, Access::Read)?.get(SECRETS).await?;
            let configured = list["configured"].as_u64();
            show_answer(&server, &items_of(&list)?, |secrets| secret_table(secrets, configured))?;
        }
        SecretsCommand::Add { server, secret_file, overlap } => {
            let client = Client::new(&server, Access::Change)?;
            let body = json!({ "overlap_s": overlap });
            let added = new_secret::add(&client, SECRETS, body, secret_file.as_deref(), settings).await?;
            show_answer(&server, &added, |added: CreatedSecret| added.value)?;
        }
        SecretsCommand::Remove { server, id } => {
            Client::new(&server, Access::Change)?.delete(&format!("{SECRETS}/{}", segment(&id))).await?;
            show(&server, &json!({ "id": id, "dropped": true }), || format!("removed secret {id}"))?;
        }
    }
    Ok(())
}

async fn sessions(command: SessionsCommand) -> Result<(), Failure> {
    match command {
        SessionsCommand::List { server } => {
            let mut missing = BTreeSet::new();
            let note = |page: &Value| {
                missing.extend(Vec::<MissingRelay>::deserialize(&page["missing"]).unwrap_or_default());
            };
            let list = Client::new(&server, Access::Read)?.list_pages(SESSIONS, PAGE_SIZE, note).await?;
            warn_about_missing("allocations", missing);
            show_answer(&server, &list, session_table)?;
        }
        SessionsCommand::Remove { server, id } => {
            Client::new(&server, Access::Change)?.delete(&format!("{SESSIONS}/{}", segment(&id))).await?;
            show(&server, &json!({ "id": id, "ended": true }), || format!("closed allocation {id}"))?;
        }
    }
    Ok(())
}

fn warn_about_missing(list: &str, missing: BTreeSet<MissingRelay>) {
    for MissingRelay { relay, reason } in missing {
        let reason = if reason == "silent" { "not responding" } else { reason.as_str() };
        warn(format!("cannot list {list} on relay {relay} because the relay is {reason}"));
    }
}

fn user_table(users: Vec<User>) -> String {
    let mut table = Table::new(&["NAME", "CREATED", "UPDATED"]);
    for user in users {
        table.row([user.name, date::utc(user.created_unix_ms), date::utc(user.changed_unix_ms)]);
    }
    table.to_string()
}

fn secret_table(secrets: Vec<Secret>, configured: Option<u64>) -> String {
    let mut table = Table::new(&["ID", "STATE", "CREATED", "VALID UNTIL"]);
    for secret in secrets {
        let until = or_dash(secret.accepted_until_unix_ms.map(date::utc));
        table.row([secret.id, secret.state, date::utc(secret.created_unix_ms), until]);
    }

    let Some(count) = configured else { return table.to_string() };
    let others = plural(count, "secret", "secrets");
    format!("{table}\nThe relay also accepts {others} from --relay-secret or --relay-secret-file.")
}

fn session_table(sessions: Vec<Session>) -> String {
    let mut table = Table::new(&[
        "ID",
        "USER",
        "CLIENT",
        "RELAYED",
        "TTL (S)",
        "BYTES TO PEER",
        "BYTES TO CLIENT",
        "RELAY",
        "TRANSPORT",
    ]);
    for session in sessions {
        table.row([
            session.id,
            session.account.unwrap_or(session.user),
            session.client,
            session.relayed.join(","),
            session.lifetime_left_s.to_string(),
            session.to_peer.bytes.to_string(),
            session.to_client.bytes.to_string(),
            or_dash(session.relay),
            session.transport,
        ]);
    }
    table.to_string()
}
