//! Implements `meetpoint tokens`, which manages a cluster's join tokens.

use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::json;

use super::answer::parse;
use super::client::{Access, Client};
use super::node::RemovedNodes;
use super::{PAGE_SIZE, api_tokens, or_dash, show, show_answer};
use crate::args::{ApiRole, ClusterArgs, TokensArgs, TokensCommand};
use crate::commands::local_server::data_file;
use crate::exit::Failure;
use crate::output::plural;
use crate::output::table::Table;

/// A join token, without its secret.
#[derive(Deserialize)]
pub(super) struct Token {
    pub(super) id: String,
    pub(super) label: String,
    scope: String,
    name_pattern: Option<String>,
    pub(super) state: String,
    uses: i64,
    max_uses: Option<i64>,
    /// Earlier releases omit it.
    kind: Option<String>,
    /// Whether the token belongs to one machine. Earlier releases omit it.
    #[serde(default)]
    pub(super) machine: bool,
}

#[derive(Deserialize)]
pub(super) struct CreatedToken {
    pub(super) token: Token,
    pub(super) secret: String,
}

/// `meetpoint tokens`.
pub(crate) async fn tokens(args: TokensArgs) -> Result<(), Failure> {
    match args.command {
        TokensCommand::Create {
            at: ClusterArgs { server, cluster },
            label,
            scope,
            name_pattern,
            expires_in,
            max_uses,
            approval,
            attributes,
        } => {
            let mut body = json!({
                "label": label.unwrap_or_default(),
                "scope": scope.as_str(),
                "name_pattern": name_pattern.as_ref().map(meetpoint_proto::NamePattern::as_str),
                "expires_in_s": expires_in,
                "max_uses": max_uses,
            });
            // Send the field only if it is set, because older servers refuse it.
            if approval {
                body["approval"] = true.into();
            }
            let body = attributes.add_to(body);
            let made = Client::new(&server, Access::Change)?.post(&tokens_path(&cluster), &body).await?;
            show_answer(&server, &made, |made: CreatedToken| made.secret)?;
        }
        TokensCommand::List { at: ClusterArgs { server, cluster } } => {
            let list = Client::new(&server, Access::Read)?.list(&tokens_path(&cluster), PAGE_SIZE).await?;
            show_answer(&server, &list, token_table)?;
        }
        TokensCommand::Revoke { at, with_nodes, id } => revoke(&at, with_nodes, &id).await?,
        TokensCommand::RotateAdmin { server, overlap } => {
            let file = data_file(&server.admin_token_file);
            api_tokens::rotate(&server, ApiRole::Admin, &overlap, Some(&file)).await?;
        }
        TokensCommand::RotateViewer { server, overlap } => {
            let file = server.viewer_token_file.clone();
            api_tokens::rotate(&server, ApiRole::Viewer, &overlap, file.as_deref()).await?;
        }
        TokensCommand::RevokeReplaced { server, role } => api_tokens::drop_replaced(&server, role).await?,
    }
    Ok(())
}

/// `meetpoint tokens revoke`.
async fn revoke(at: &ClusterArgs, with_nodes: bool, word: &str) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = at;
    let client = Client::new(server, Access::Change)?;
    let tokens = tokens_path(cluster);
    let list: Vec<Token> = parse(&client.list(&tokens, PAGE_SIZE).await?)?;
    let id = token_id(&list, word)?;
    let path = format!("{tokens}/{}", segment(&id));
    if !with_nodes {
        client.delete(&path).await?;
        return show(server, &json!({ "id": id, "revoked": true }), || format!("revoked token {id}"));
    }
    let RemovedNodes { removed } =
        parse(&client.call(Method::DELETE, &format!("{path}/nodes"), None).await?)?;
    let answer = json!({ "id": id, "revoked": true, "removed": removed });
    show(server, &answer, || {
        format!("revoked token {id} and removed {} that joined with it", plural(removed, "node", "nodes"))
    })
}

/// The id of the token that a user names by its id or by its label.
fn token_id(tokens: &[Token], word: &str) -> Result<String, Failure> {
    if tokens.iter().any(|token| token.id == word) {
        return Ok(word.to_owned());
    }
    let labelled: Vec<String> =
        tokens.iter().filter(|token| token.label == word).map(|token| token.id.clone()).collect();
    match &labelled[..] {
        [id] => Ok(id.clone()),
        // The server's error describes the format of an id.
        [] => Ok(word.to_owned()),
        several => Err(Failure::usage(format!(
            "{} tokens have the label {word}; specify one of these IDs: {}",
            several.len(),
            several.join(", ")
        ))),
    }
}

pub(super) fn tokens_path(cluster: &str) -> String {
    format!("/v1/clusters/{}/join-tokens", segment(cluster))
}

fn token_table(tokens: Vec<Token>) -> String {
    let mut table =
        Table::new(&["ID", "LABEL", "SCOPE", "NAME PATTERN", "STATE", "USES", "MAX USES", "KIND"]);
    for token in tokens {
        table.row([
            token.id,
            token.label,
            token.scope,
            or_dash(token.name_pattern),
            token.state,
            token.uses.to_string(),
            or_dash(token.max_uses),
            or_dash(token.kind),
        ]);
    }
    table.to_string()
}
