//! Implements `meetpoint relay usage`, `quotas` and `revoke`, which report and limit relay traffic
//! per user.

use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use crate::args::{QuotasCommand, ServerArgs};
use crate::commands::operator::client::{Access, Client};
use crate::commands::operator::{PAGE_SIZE, owner_hints, show, show_answer, size};
use crate::exit::Failure;
use crate::output::table::Table;

const QUOTAS: &str = "/v1/relay/quotas";

#[derive(Deserialize)]
struct Usage {
    day: String,
    user: String,
    bytes_to_peer: u64,
    bytes_to_client: u64,
}

#[derive(Deserialize)]
struct Quota {
    user: String,
    bytes_per_day: u64,
}

pub(super) async fn usage(
    server: &ServerArgs,
    period: Option<String>,
    user: Option<String>,
) -> Result<(), Failure> {
    // An empty filter selects everything.
    let period = segment(&period.unwrap_or_default());
    let user = segment(&user.unwrap_or_default());
    let path = format!("/v1/relay/usage?period={period}&user={user}");
    let list = Client::new(server, Access::Read)?.list(&path, PAGE_SIZE).await?;
    show_answer(server, &list, usage_table)
}

pub(super) async fn quotas(command: QuotasCommand) -> Result<(), Failure> {
    match command {
        QuotasCommand::List { server } => {
            let list = Client::new(&server, Access::Read)?.list(QUOTAS, PAGE_SIZE).await?;
            show_answer(&server, &list, quota_table)
        }
        QuotasCommand::Set { server, user, bytes } => {
            let path = format!("{QUOTAS}/{}", segment(&user));
            let client = Client::new(&server, Access::Change)?;
            client.put(&path, &json!({ "bytes_per_day": bytes })).await?;
            owner_hints::check_relay_user(&client, &user).await;
            show(&server, &json!({ "user": user, "bytes_per_day": bytes }), || {
                format!("set the quota for {user} to {} per day", size(bytes))
            })
        }
        QuotasCommand::Remove { server, user } => {
            Client::new(&server, Access::Change)?.delete(&format!("{QUOTAS}/{}", segment(&user))).await?;
            show(&server, &json!({ "user": user, "removed": true }), || {
                format!("removed the quota for {user}")
            })
        }
    }
}

pub(super) async fn revoke(server: &ServerArgs, user: &str) -> Result<(), Failure> {
    let path = format!("/v1/relay/revocations/{}", segment(user));
    let client = Client::new(server, Access::Change)?;
    client.call(Method::PUT, &path, None).await?;
    owner_hints::check_relay_user(&client, user).await;
    show(server, &json!({ "user": user, "revoked": true }), || format!("revoked credentials for {user}"))
}

fn usage_table(days: Vec<Usage>) -> String {
    let mut table = Table::new(&["DAY", "USER", "TO PEERS", "TO CLIENTS"]);
    for usage in days {
        table.row([usage.day, usage.user, size(usage.bytes_to_peer), size(usage.bytes_to_client)]);
    }
    table.to_string()
}

fn quota_table(quotas: Vec<Quota>) -> String {
    let mut table = Table::new(&["USER", "DAILY QUOTA"]);
    for quota in quotas {
        table.row([quota.user, size(quota.bytes_per_day)]);
    }
    table.to_string()
}
