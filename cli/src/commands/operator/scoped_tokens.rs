//! Implements `meetpoint api-tokens`, which manages scoped API tokens.

use meetpoint_io::date;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use super::client::{Access, Client};
use super::{or_dash, show, show_answer};
use crate::args::{ScopedTokensArgs, ScopedTokensCommand};
use crate::exit::Failure;
use crate::output::table::Table;

const TOKENS: &str = "/v1/scoped-tokens";

#[derive(Deserialize)]
struct Token {
    name: String,
    scopes: Vec<String>,
    cluster: Option<String>,
    expires_unix_ms: Option<i64>,
    last_used_unix_ms: Option<i64>,
}

#[derive(Deserialize)]
struct CreatedToken {
    value: String,
}

/// `meetpoint api-tokens`.
pub(crate) async fn run(args: ScopedTokensArgs) -> Result<(), Failure> {
    let server = &args.server;
    match args.command {
        ScopedTokensCommand::Create { name, scopes, cluster, expires_in } => {
            let seconds = expires_in.map(|lifetime| lifetime.as_secs().max(1));
            let body = json!({ "name": name, "scopes": scopes, "cluster": cluster, "expires_in_s": seconds });
            let made = Client::new(server, Access::Change)?.post(TOKENS, &body).await?;
            show_answer(server, &made, |made: CreatedToken| made.value)
        }
        ScopedTokensCommand::List => {
            let list = Client::new(server, Access::Read)?.items(TOKENS).await?;
            show_answer(server, &list, table)
        }
        ScopedTokensCommand::Revoke { name } => {
            Client::new(server, Access::Change)?.delete(&format!("{TOKENS}/{}", segment(&name))).await?;
            show(server, &json!({ "name": name, "revoked": true }), || format!("revoked API token {name}"))
        }
    }
}

fn table(tokens: Vec<Token>) -> String {
    let mut table = Table::new(&["NAME", "SCOPES", "CLUSTER", "EXPIRES", "LAST USED"]);
    for token in tokens {
        table.row([
            token.name,
            token.scopes.join(","),
            token.cluster.unwrap_or_else(|| "*".to_owned()),
            or_dash(token.expires_unix_ms.map(date::utc)),
            or_dash(token.last_used_unix_ms.map(date::utc)),
        ]);
    }
    table.to_string()
}
