//! Implements `meetpoint issuers`, which manages trusted JWT issuers.
//!
//! An issuer is an application backend or a login provider that signs passes, the JWTs that nodes
//! present to join a cluster.

use std::path::Path;

use meetpoint_io::text_file::read_text;
use meetpoint_proto::shown::{printable, secret_file};
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{answer, cluster_path, show, show_answer};
use crate::args::{AddIssuerArgs, IssuersArgs, IssuersCommand, ServerArgs};
use crate::exit::Failure;
use crate::output;
use crate::output::table::Table;

#[derive(Deserialize)]
pub(super) struct IssuerView {
    name: String,
    issuer: String,
    audience: String,
    keys: Vec<Key>,
    jwks_url: Option<String>,
    jwks_error: Option<String>,
    node_claim: Option<String>,
    owner_claim: Option<String>,
    tags_claim: Option<String>,
    rooms_claim: Option<String>,
    room_syntax: Option<String>,
    name_claim: Option<String>,
    owner_prefix: Option<String>,
    #[serde(default)]
    warnings: Vec<String>,
}

impl IssuerView {
    /// Lists the claims that are used instead of the default ones.
    fn custom_claims(&self) -> Option<String> {
        let claims = [
            ("node", "node", &self.node_claim),
            ("owner", "sub", &self.owner_claim),
            ("tags", "tags", &self.tags_claim),
            ("rooms", "rooms", &self.rooms_claim),
            ("room-syntax", "auto", &self.room_syntax),
            ("name", "name", &self.name_claim),
        ];
        let custom = claims.into_iter().filter_map(|(property, default, claim)| {
            let claim = claim.as_deref().filter(|claim| *claim != default)?;
            Some(format!("{property}={}", if claim.is_empty() { "-" } else { claim }))
        });
        custom.reduce(|all, next| format!("{all},{next}"))
    }
}

#[derive(Deserialize)]
struct Key {
    kid: Option<String>,
    algorithm: String,
}

/// `meetpoint issuers`.
pub(crate) async fn run(args: IssuersArgs) -> Result<(), Failure> {
    let server = &args.at.server;
    let path = cluster_path(&args.at, "issuers");
    match args.command {
        IssuersCommand::Add(issuer) => add(server, &path, &issuer).await,
        IssuersCommand::List => {
            let list = Client::new(server, Access::Read)?.items(&path).await?;
            show_answer(server, &list, table)
        }
        IssuersCommand::Remove { name } => {
            Client::new(server, Access::Change)?.delete(&format!("{path}/{}", segment(&name))).await?;
            show(server, &json!({ "name": name, "removed": true }), || format!("removed issuer {name}"))
        }
    }
}

async fn add(server: &ServerArgs, path: &str, args: &AddIssuerArgs) -> Result<(), Failure> {
    let mut body = json!(args);
    // Older servers reject fields that they do not know, even if they are null.
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }

    // The API disables a setting with an empty string, but an empty option counts as omitted.
    for field in ["tags_claim", "rooms_claim", "name_claim", "owner_prefix"] {
        if body[field] == "-" {
            body[field] = json!("");
        }
    }

    if let Some(file) = &args.key {
        let (field, keys) =
            read_keys(file).map_err(|why| Failure::usage(format!("--key {}: {why}", secret_file(file))))?;
        body[field] = keys;
    }

    let client = Client::new(server, Access::Change)?;
    let known: Vec<Value> = answer::parse(&client.items(path).await?)?;
    let previous = known.iter().find(|issuer| issuer["name"] == args.name);
    let kept = previous.map(|previous| keep_settings(previous, &mut body)).unwrap_or_default();

    let path = format!("{path}/{}", segment(&args.name));
    let response = client.put(&path, &body).await?;
    let added: IssuerView = answer::parse(&response)?;
    show(server, &response, || {
        let verb = if previous.is_some() { "updated" } else { "added" };
        let kept = if kept.is_empty() { String::new() } else { format!("\nkept {}", kept.join(" ")) };
        format!(
            "{verb} issuer {}; its passes (JWTs) must have the claims iss={:?} and aud={:?}{kept}",
            args.name, added.issuer, added.audience
        )
    })?;

    let effect = if added.keys.is_empty() {
        "its passes cannot be accepted yet"
    } else {
        "the previous keys remain in use"
    };
    let fetch_warning =
        added.jwks_error.map(|error| format!("failed to fetch the issuer's keys, so {effect}: {error}"));
    let renames_owners = previous.is_some_and(|previous| {
        ["owner_prefix", "owner_claim"].into_iter().any(|field| previous[field] != response[field])
    });
    let owner_warning = renames_owners.then(|| {
        "the owner prefix or owner claim has changed; update any rules, lockouts and relay quotas that \
         refer to this issuer's users"
            .to_owned()
    });
    for warning in fetch_warning.into_iter().chain(owner_warning).chain(added.warnings) {
        output::warn(format_args!("warning: {}", printable(&warning)));
    }
    Ok(())
}

/// Copies the custom claims and owner prefix that `body` omits, and returns them as options.
fn keep_settings(previous: &Value, body: &mut Value) -> Vec<String> {
    let is_oidc = previous["oidc_url"].is_string() || previous["node_claim"] == "nonce";
    let defaults = [
        ("owner_prefix", ""),
        ("node_claim", "node"),
        ("owner_claim", "sub"),
        ("tags_claim", "tags"),
        ("rooms_claim", "rooms"),
        ("room_syntax", "auto"),
        ("name_claim", if is_oidc { "" } else { "name" }),
    ];

    let mut kept = Vec::new();
    for (field, default) in defaults {
        if let Some(value) = previous[field].as_str()
            && value != default
            && body.get(field).is_none()
        {
            body[field] = json!(value);
            let value = if value.is_empty() { "-" } else { value };
            kept.push(format!("--{} {}", field.replace('_', "-"), printable(value)));
        }
    }
    kept
}

/// The request's field for a file's keys, and its value. A private key must not leave this machine.
fn read_keys(file: &Path) -> Result<(&'static str, Value), String> {
    let text = read_text(file).map_err(|error| error.to_string())?;
    let set = text.trim_start().starts_with('{').then(|| serde_json::from_str::<Value>(&text));
    let set = set.transpose().map_err(|error| error.to_string())?;
    if text.contains("PRIVATE KEY") || set.as_ref().is_some_and(has_private_part) {
        return Err("the file contains a private key; provide only the public key, which you can extract \
            with `openssl pkey -pubout`"
            .to_owned());
    }
    Ok(set.map_or_else(|| ("public_key", json!(text)), |set| ("jwks", set)))
}

/// Looks for the member `d`, which is the private part of a JWK (RFC 7518, section 6).
fn has_private_part(value: &Value) -> bool {
    match value {
        Value::Object(members) => !value["d"].is_null() || members.values().any(has_private_part),
        Value::Array(items) => items.iter().any(has_private_part),
        _ => false,
    }
}

pub(super) fn table(issuers: Vec<IssuerView>) -> String {
    let mut table = Table::new(&["NAME", "ISSUER", "AUDIENCE", "KEYS"]);
    for view in &issuers {
        let keys: Vec<&str> = view.keys.iter().map(|key| key.algorithm.as_str()).collect();
        table.row([view.name.clone(), view.issuer.clone(), view.audience.clone(), keys.join(",")]);
    }

    let prefix = |view: &IssuerView| view.owner_prefix.clone().filter(|prefix| !prefix.is_empty());
    let kids = |view: &IssuerView| {
        view.keys.iter().filter_map(|key| key.kid.clone()).reduce(|all, next| format!("{all},{next}"))
    };
    table.optional_column("JWKS", issuers.iter().map(|view| view.jwks_url.clone()));
    table.optional_column("PREFIX", issuers.iter().map(prefix));
    table.optional_column("CLAIMS", issuers.iter().map(IssuerView::custom_claims));
    table.optional_column("KID", issuers.iter().map(kids));
    table.optional_column("ERROR", issuers.into_iter().map(|view| view.jwks_error));
    table.to_string()
}
