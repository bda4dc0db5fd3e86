//! `meetpoint relay`: static users, credential secrets and allocations.

use meetpoint_proto::url::segment;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{PAGE_SIZE, show, text};
use crate::args::{RelayArgs, RelayCommand, SecretsCommand, SessionsCommand, UsersCommand};
use crate::exit::Failure;
use crate::input::secret_file;
use crate::output::table::Table;

const USERS: &str = "/v1/relay/users";
const SECRETS: &str = "/v1/relay/secrets";
const SESSIONS: &str = "/v1/relay/sessions";

/// `meetpoint relay`.
pub(crate) async fn relay(args: RelayArgs) -> Result<(), Failure> {
    match args.command {
        RelayCommand::Users(command) => users(command).await,
        RelayCommand::Secrets(command) => secrets(command).await,
        RelayCommand::Sessions { server, command } => {
            sessions(command.unwrap_or(SessionsCommand::List { server })).await
        }
        RelayCommand::Kill { server, id } => sessions(SessionsCommand::End { server, id }).await,
    }
}

async fn users(command: UsersCommand) -> Result<(), Failure> {
    match command {
        UsersCommand::List { server } => {
            let list = Client::new(&server, Access::Read)?.list(USERS, PAGE_SIZE).await?;
            show(&server, &Value::Array(list.clone()), || user_table(&list))?;
        }
        UsersCommand::Set { server, password_file, name } => {
            let password = secret_file::read_given("--password-file", password_file.as_deref())?;
            let path = format!("{USERS}/{}", segment(&name));
            let body = json!({ "password": password });
            let set = Client::new(&server, Access::Change)?.put(&path, &body).await?;
            show(&server, &set, || match set["password"].as_str() {
                Some(made) => made.to_owned(),
                None => format!("set the password of {name}"),
            })?;
        }
        UsersCommand::Remove { server, name } => {
            Client::new(&server, Access::Change)?.delete(&format!("{USERS}/{}", segment(&name))).await?;
            show(&server, &json!({ "name": name, "removed": true }), || format!("removed {name}"))?;
        }
    }
    Ok(())
}

async fn secrets(command: SecretsCommand) -> Result<(), Failure> {
    match command {
        SecretsCommand::List { server } => {
            let list = Client::new(&server, Access::Read)?.get(SECRETS).await?;
            let list = list["items"].clone();
            show(&server, &list, || secret_table(&list))?;
        }
        SecretsCommand::Add { server, secret_file, overlap } => {
            let secret = secret_file::read_given("--secret-file", secret_file.as_deref())?;
            let body = json!({ "secret": secret, "overlap_s": overlap });
            let added = Client::new(&server, Access::Change)?.post(SECRETS, &body).await?;
            show(&server, &added, || text(&added, "value"))?;
        }
        SecretsCommand::Drop { server, id } => {
            Client::new(&server, Access::Change)?.delete(&format!("{SECRETS}/{}", segment(&id))).await?;
            show(&server, &json!({ "id": id, "dropped": true }), || format!("dropped {id}"))?;
        }
    }
    Ok(())
}

async fn sessions(command: SessionsCommand) -> Result<(), Failure> {
    match command {
        SessionsCommand::List { server } => {
            let list = Client::new(&server, Access::Read)?.list(SESSIONS, PAGE_SIZE).await?;
            show(&server, &Value::Array(list.clone()), || session_table(&list))?;
        }
        SessionsCommand::End { server, id } => {
            Client::new(&server, Access::Change)?.delete(&format!("{SESSIONS}/{}", segment(&id))).await?;
            show(&server, &json!({ "id": id, "ended": true }), || format!("ended {id}"))?;
        }
    }
    Ok(())
}

fn user_table(list: &[Value]) -> String {
    let mut table = Table::new(&["NAME", "CREATED", "CHANGED"]);
    for user in list {
        table.row(["name", "created_unix_ms", "changed_unix_ms"].map(|field| text(user, field)));
    }
    table.to_string()
}

fn secret_table(list: &Value) -> String {
    let mut table = Table::new(&["ID", "STATE", "CREATED", "ACCEPTED UNTIL"]);
    for secret in list.as_array().into_iter().flatten() {
        let fields = ["id", "state", "created_unix_ms", "accepted_until_unix_ms"];
        table.row(fields.map(|field| text(secret, field)));
    }
    table.to_string()
}

fn session_table(list: &[Value]) -> String {
    let mut table =
        Table::new(&["ID", "USER", "CLIENT", "RELAYED", "LEFT_S", "BYTES_TO_PEER", "BYTES_TO_CLIENT"]);
    for session in list {
        let relayed = session["relayed"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let relayed = relayed.collect::<Vec<_>>().join(",");
        let [id, user, client, left] =
            ["id", "user", "client", "lifetime_left_s"].map(|field| text(session, field));
        let [out, back] = ["to_peer", "to_client"].map(|way| text(&session[way], "bytes"));
        table.row([id, user, client, relayed, left, out, back]);
    }
    table.to_string()
}
