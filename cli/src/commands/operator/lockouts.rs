//! Implements `meetpoint users`, which creates, lifts and lists user lockouts.

use meetpoint_io::date;
use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use super::client::{Access, Client};
use super::{PAGE_SIZE, cluster_path, owner_hints, show, show_answer};
use crate::args::{LockoutsArgs, LockoutsCommand};
use crate::exit::Failure;
use crate::output::table::Table;

#[derive(Deserialize)]
struct Lockout {
    owner: String,
    since_unix_ms: i64,
}

/// `meetpoint users`.
pub(crate) async fn run(args: LockoutsArgs) -> Result<(), Failure> {
    let server = &args.at.server;
    let path = cluster_path(&args.at, "lockouts");
    match args.command {
        LockoutsCommand::Lock { user } => {
            let path = format!("{path}/{}", segment(&user));
            let client = Client::new(server, Access::Change)?;
            // This comes first, because the lockout can remove the owner's nodes.
            owner_hints::check_owner(&client, args.at.cluster.as_str(), &user).await;
            client.call(Method::PUT, &path, None).await?;
            show(server, &json!({ "owner": user, "locked": true }), || format!("locked out user {user}"))
        }
        LockoutsCommand::Unlock { user } => {
            Client::new(server, Access::Change)?.delete(&format!("{path}/{}", segment(&user))).await?;
            show(server, &json!({ "owner": user, "locked": false }), || format!("unlocked user {user}"))
        }
        LockoutsCommand::List => {
            let list = Client::new(server, Access::Read)?.list(&path, PAGE_SIZE).await?;
            show_answer(server, &list, table)
        }
    }
}

fn table(lockouts: Vec<Lockout>) -> String {
    let mut table = Table::new(&["USER", "LOCKED OUT SINCE"]);
    for lockout in lockouts {
        table.row([lockout.owner, date::utc(lockout.since_unix_ms)]);
    }
    table.to_string()
}
