//! Implements `meetpoint issuers`, which manages trusted JWT issuers.
//!
//! An issuer is an application backend that signs passes, the JWTs that nodes present to join a
//! cluster.

use std::path::Path;

use meetpoint_io::text_file::read_text;
use meetpoint_proto::shown::secret_file;
use meetpoint_proto::url::segment;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{Access, Client};
use super::{cluster_path, show, show_answer};
use crate::args::{IssuersArgs, IssuersCommand};
use crate::exit::Failure;
use crate::output::table::Table;

#[derive(Deserialize)]
struct IssuerView {
    name: String,
    issuer: String,
    audience: String,
    keys: Vec<Key>,
    jwks_url: Option<String>,
    jwks_error: Option<String>,
}

#[derive(Deserialize)]
struct Key {
    algorithm: String,
}

/// `meetpoint issuers`.
pub(crate) async fn run(args: IssuersArgs) -> Result<(), Failure> {
    let server = &args.at.server;
    let path = cluster_path(&args.at, "issuers");
    match args.command {
        IssuersCommand::Add { name, key, jwks_url, issuer, audience } => {
            let mut body = json!({ "issuer": issuer, "audience": audience, "jwks_url": jwks_url });
            if let Some(file) = key {
                let (field, keys) = read_keys(&file)
                    .map_err(|why| Failure::usage(format!("--key {}: {why}", secret_file(&file))))?;
                body[field] = keys;
            }
            let path = format!("{path}/{}", segment(&name));
            let added = Client::new(server, Access::Change)?.put(&path, &body).await?;
            show_answer(server, &added, |added: IssuerView| {
                format!(
                    "added issuer {name}; its passes (JWTs) must have the claims iss={:?} and aud={:?}",
                    added.issuer, added.audience
                )
            })
        }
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

/// The request's field for a file's keys, and its value. A private key must not leave this machine.
fn read_keys(file: &Path) -> Result<(&'static str, Value), String> {
    let text = read_text(file).map_err(|error| error.to_string())?;
    let set = text.trim_start().starts_with('{').then(|| serde_json::from_str::<Value>(&text));
    let set = set.transpose().map_err(|error| error.to_string())?;
    // The member `d` is the private part of a JWK (RFC 7518, section 6).
    if text.contains("PRIVATE KEY") || set.as_ref().is_some_and(|set| set.to_string().contains(r#""d":"#)) {
        return Err("the file contains a private key; provide only the public key, which you can extract \
            with `openssl pkey -pubout`"
            .to_owned());
    }
    Ok(set.map_or_else(|| ("public_key", json!(text)), |set| ("jwks", set)))
}

fn table(issuers: Vec<IssuerView>) -> String {
    let mut table = Table::new(&["NAME", "ISSUER", "AUDIENCE", "KEYS"]);
    for view in &issuers {
        let keys: Vec<&str> = view.keys.iter().map(|key| key.algorithm.as_str()).collect();
        table.row([view.name.clone(), view.issuer.clone(), view.audience.clone(), keys.join(",")]);
    }
    table.optional_column("JWKS", issuers.iter().map(|view| view.jwks_url.clone()));
    table.optional_column("ERROR", issuers.into_iter().map(|view| view.jwks_error));
    table.to_string()
}
