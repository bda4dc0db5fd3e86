//! `meetpoint tokens`: the join tokens of a cluster.

use meetpoint_io::http::Method;
use meetpoint_proto::url::segment;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{PAGE_SIZE, api_tokens, show, text};
use crate::args::{ApiRole, ClusterArgs, TokensArgs, TokensCommand};
use crate::exit::Failure;
use crate::output::table::Table;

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
        } => {
            let mut body = json!({
                "label": label.unwrap_or_default(),
                "scope": scope.as_str(),
                "name_pattern": name_pattern.as_ref().map(meetpoint_proto::NamePattern::as_str),
                "expires_in_s": expires_in,
                "max_uses": max_uses,
            });
            // A server of an earlier release refuses the member.
            if approval {
                body["approval"] = true.into();
            }
            let made = Client::new(&server, Access::Change)?.post(&tokens_path(&cluster), &body).await?;
            show(&server, &made, || text(&made, "secret"))?;
        }
        TokensCommand::List { at: ClusterArgs { server, cluster } } => {
            let list = Client::new(&server, Access::Read)?.list(&tokens_path(&cluster), PAGE_SIZE).await?;
            show(&server, &Value::Array(list.clone()), || token_table(&list))?;
        }
        TokensCommand::Revoke { at, with_nodes, id } => revoke(&at, with_nodes, &id).await?,
        TokensCommand::RotateAdmin { server, overlap } => {
            let file = server.admin_token_file.clone();
            api_tokens::rotate(&server, ApiRole::Admin, &overlap, Some(&file)).await?;
        }
        TokensCommand::RotateViewer { server, overlap } => {
            let file = server.viewer_token_file.clone();
            api_tokens::rotate(&server, ApiRole::Viewer, &overlap, file.as_deref()).await?;
        }
        TokensCommand::DropReplaced { server, role } => api_tokens::drop_replaced(&server, role).await?,
    }
    Ok(())
}

/// `meetpoint tokens revoke`.
async fn revoke(at: &ClusterArgs, with_nodes: bool, word: &str) -> Result<(), Failure> {
    let ClusterArgs { server, cluster } = at;
    let (client, tokens) = (Client::new(server, Access::Change)?, tokens_path(cluster));
    let id = token_id(&client.list(&tokens, PAGE_SIZE).await?, word)?;
    let path = format!("{tokens}/{}", segment(&id));
    if !with_nodes {
        client.delete(&path).await?;
        return show(server, &json!({ "id": id, "revoked": true }), || format!("revoked {id}"));
    }
    let removed = client.call(Method::DELETE, &format!("{path}/nodes"), None).await?["removed"].take();
    let answer = json!({ "id": id, "revoked": true, "removed": removed });
    show(server, &answer, || format!("revoked {id}; removed {removed} nodes that had joined with it"))
}

/// The id of the token that a user names by its id or by its label.
fn token_id(tokens: &[Value], word: &str) -> Result<String, Failure> {
    if tokens.iter().any(|token| token["id"] == word) {
        return Ok(word.to_owned());
    }
    let labelled: Vec<String> =
        tokens.iter().filter(|token| token["label"] == word).map(|token| text(token, "id")).collect();
    match &labelled[..] {
        [id] => Ok(id.clone()),
        // The server's error describes the format of an id.
        [] => Ok(word.to_owned()),
        several => Err(Failure::usage(format!(
            "{} tokens have the label {word}: give the id of one: {}",
            several.len(),
            several.join(", ")
        ))),
    }
}

pub(super) fn tokens_path(cluster: &str) -> String {
    format!("/v1/clusters/{}/join-tokens", segment(cluster))
}

fn token_table(list: &[Value]) -> String {
    let mut table = Table::new(&["ID", "LABEL", "SCOPE", "NAMES", "STATE", "USES", "MAX", "KIND"]);
    for token in list {
        let fields = ["id", "label", "scope", "name_pattern", "state", "uses", "max_uses", "kind"];
        table.row(fields.map(|field| text(token, field)));
    }
    table.to_string()
}
