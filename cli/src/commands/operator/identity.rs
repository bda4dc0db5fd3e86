//! Implements `meetpoint secrets` and `meetpoint revocations`, which manage cluster secrets and
//! node revocations.

use meetpoint_io::date;
use meetpoint_proto::NodeId;
use meetpoint_proto::url::segment;
use meetpoint_server::Setting;
use serde::Deserialize;
use serde_json::{Value, json};

use super::answer::parse;
use super::client::{Access, Client};
use super::node::{Node, is_id_or_name, named};
use super::tokens::Token;
use super::{PAGE_SIZE, new_secret, show, show_answer};
use crate::args::{
    ClusterArgs, ClusterSecretsArgs, ClusterSecretsCommand, RevocationsArgs, RevocationsCommand, ServerArgs,
};
use crate::exit::Failure;
use crate::output::table::Table;

#[derive(Deserialize)]
struct Secret {
    id: String,
    created_unix_ms: i64,
}

#[derive(Deserialize)]
struct CreatedSecret {
    secret: Secret,
    /// The secret itself, if the server has generated it.
    value: Option<String>,
}

#[derive(Deserialize)]
struct Revocation {
    id: String,
    name: String,
    revoked_unix_ms: i64,
}

/// `meetpoint secrets`.
pub(crate) async fn secrets(args: ClusterSecretsArgs, settings: &[Setting]) -> Result<(), Failure> {
    match args.command {
        ClusterSecretsCommand::Create { at: ClusterArgs { server, cluster }, secret_file } => {
            let client = Client::new(&server, Access::Change)?;
            let path = path(&cluster, "secrets");
            let added = new_secret::add(&client, &path, json!({}), secret_file.as_deref(), settings).await?;
            show_answer(&server, &added, |added: CreatedSecret| {
                added.value.unwrap_or_else(|| format!("added secret {}", added.secret.id))
            })?;
        }
        ClusterSecretsCommand::List { at: ClusterArgs { server, cluster } } => {
            let list = Client::new(&server, Access::Read)?.items(&path(&cluster, "secrets")).await?;
            show_answer(&server, &list, secret_table)?;
        }
        ClusterSecretsCommand::Remove { at: ClusterArgs { server, cluster }, id } => {
            let path = format!("{}/{}", path(&cluster, "secrets"), segment(&id));
            Client::new(&server, Access::Change)?.delete(&path).await?;
            show(&server, &json!({ "id": id, "removed": true }), || format!("removed secret {id}"))?;
        }
    }
    Ok(())
}

/// `meetpoint revocations`.
pub(crate) async fn revocations(args: RevocationsArgs) -> Result<(), Failure> {
    match args.command {
        RevocationsCommand::List { at: ClusterArgs { server, cluster } } => {
            let list =
                Client::new(&server, Access::Read)?.list(&path(&cluster, "revocations"), PAGE_SIZE).await?;
            show_answer(&server, &list, revocation_table)?;
        }
        RevocationsCommand::Add { at: ClusterArgs { server, cluster }, id } => {
            if id.parse::<NodeId>().is_ok() {
                let path = format!("{}/{}", path(&cluster, "nodes"), segment(&id));
                Client::new(&server, Access::Change)?.delete(&path).await?;
                return show(&server, &json!({ "id": id, "removed": true }), || format!("removed node {id}"));
            }
            let locked = LockOut::new(&server, &cluster).await?.run(&id).await?;
            show(&server, &locked.json(&id), || locked.text(&id))?;
        }
        RevocationsCommand::Remove { at: ClusterArgs { server, cluster }, id } => {
            let client = Client::new(&server, Access::Change)?;
            let list: Vec<Revocation> =
                parse(&client.list(&path(&cluster, "revocations"), PAGE_SIZE).await?)?;
            let entry = list.iter().find(|entry| is_id_or_name(&id, &entry.id, &entry.name));
            // The server's error explains a malformed id.
            let found = entry.map_or(&id, |entry| &entry.id);
            client.delete(&format!("{}/{}", path(&cluster, "revocations"), segment(found))).await?;
            show(&server, &json!({ "id": found, "lifted": true }), || format!("{id} can join again"))?;
        }
    }
    Ok(())
}

/// Locks a machine out: its node, its tokens, and all other keys that came by a token of its own. Of a token that others share, only the
/// temporary nodes of commands are removed too.
struct LockOut {
    client: Client,
    cluster: String,
    nodes: Vec<Node>,
    tokens: Vec<Token>,
}

/// The nodes and tokens that were locked out, and the machines that were not.
#[derive(Default)]
struct LockedOut {
    /// Ids of the nodes.
    nodes: Vec<String>,
    /// Ids of the tokens.
    tokens: Vec<String>,
    /// Names of the machine's further lasting keys.
    aliases: Vec<String>,
    /// Names of other machines that joined with the same tokens. They remain members.
    others: Vec<String>,
}

impl LockOut {
    async fn new(server: &ServerArgs, cluster: &str) -> Result<Self, Failure> {
        let client = Client::new(server, Access::Change)?;
        let nodes = parse(&client.list(&path(cluster, "nodes"), PAGE_SIZE).await?)?;
        let tokens = parse(&client.list(&path(cluster, "join-tokens"), PAGE_SIZE).await?)?;
        Ok(Self { client, cluster: cluster.to_owned(), nodes, tokens })
    }

    async fn run(&self, word: &str) -> Result<LockedOut, Failure> {
        let node = named(&self.nodes, word).ok();
        let came_by = node.and_then(|node| node.join_token.as_ref());
        // An invited machine's token has the machine's name.
        let is_its = |token: &&Token| {
            (token.state != "revoked" || token.machine)
                && (Some(&token.id) == came_by || token.label.eq_ignore_ascii_case(word))
        };
        let mut locked = LockedOut::default();
        let mut own = Vec::new();
        // The tokens are revoked first, so that no node joins with them meanwhile.
        for token in self.tokens.iter().filter(is_its) {
            let id = token.id.clone();
            if token.machine {
                // The server also finds the keys that have joined since the list was read.
                self.client
                    .delete(&format!("{}/{}/nodes", path(&self.cluster, "join-tokens"), segment(&id)))
                    .await?;
                own.push(id.clone());
            } else {
                self.delete("join-tokens", &id).await?;
            }
            locked.tokens.push(id);
        }
        let joined_with =
            |node: &Node, ids: &[String]| node.join_token.as_ref().is_some_and(|id| ids.contains(id));
        let is_own = |node: &Node| joined_with(node, &own);
        let by_tokens = self.nodes.iter().filter(|other| joined_with(other, &locked.tokens));
        let (further, others): (Vec<&Node>, Vec<&Node>) = by_tokens
            .filter(|other| node.is_none_or(|node| node.id != other.id))
            .partition(|other| is_own(other) || other.ephemeral);
        locked.aliases = further.iter().filter(|key| !key.ephemeral).map(|key| key.name.clone()).collect();
        locked.others = others.into_iter().map(|other| other.name.clone()).collect();
        if locked.tokens.is_empty() {
            // No token has this name, so it is an error unless a node has it.
            named(&self.nodes, word)?;
        }
        for node in node.into_iter().chain(further) {
            let id = node.id.clone();
            if !is_own(node) {
                self.delete("nodes", &id).await?;
            }
            locked.nodes.push(id);
        }
        Ok(locked)
    }

    async fn delete(&self, what: &str, id: &str) -> Result<(), Failure> {
        self.client.delete(&format!("{}/{}", path(&self.cluster, what), segment(id))).await
    }
}

impl LockedOut {
    fn json(&self, word: &str) -> Value {
        let id = self.nodes.first().map_or(word, String::as_str);
        json!({ "id": id, "removed": true, "nodes": self.nodes, "tokens": self.tokens, "others": self.others })
    }

    fn text(&self, word: &str) -> String {
        let tokens = if self.tokens.is_empty() {
            "; no join token was revoked because this node has no valid join token in the cluster".to_owned()
        } else {
            let noun = if self.tokens.len() == 1 { "token" } else { "tokens" };
            format!(" and revoked its join {noun} {}", self.tokens.join(", "))
        };
        let others = if self.others.is_empty() {
            String::new()
        } else {
            format!(
                "\nThese nodes used the same token: {}\n\
                 They are still in the cluster, but you should give them new tokens with \
                 `meetpoint invite`.",
                self.others.join(", ")
            )
        };
        let aliases = if self.aliases.is_empty() {
            String::new()
        } else {
            format!("\nAlso locked out the node's other keys: {}", self.aliases.join(", "))
        };
        format!("locked out {word}{tokens}{aliases}{others}")
    }
}

fn path(cluster: &str, what: &str) -> String {
    format!("/v1/clusters/{}/{what}", segment(cluster))
}

fn secret_table(secrets: Vec<Secret>) -> String {
    let mut table = Table::new(&["ID", "CREATED"]);
    for secret in secrets {
        table.row([secret.id, date::utc(secret.created_unix_ms)]);
    }
    table.to_string()
}

fn revocation_table(revocations: Vec<Revocation>) -> String {
    let mut table = Table::new(&["NAME", "REVOKED"]);
    for revocation in revocations {
        table.row([revocation.name, date::utc(revocation.revoked_unix_ms)]);
    }
    table.to_string()
}
