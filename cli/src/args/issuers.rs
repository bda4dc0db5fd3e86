//! Arguments for `meetpoint issuers`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use serde::Serialize;

use super::operator::ClusterArgs;

/// `meetpoint issuers`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct IssuersArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: IssuersCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum IssuersCommand {
    /// Add an issuer of passes (JWTs).
    ///
    /// The server accepts passes signed by this issuer, which is typically your application's
    /// backend or login provider. An existing issuer with the same name is replaced, but keeps
    /// its owner prefix, room syntax and `--*-claim` settings unless you specify them.
    Add(Box<AddIssuerArgs>),
    /// List the issuers.
    List,
    /// Remove an issuer.
    ///
    /// Nodes that joined with a pass from this issuer are disconnected.
    Remove {
        /// Name of the issuer.
        name: String,
    },
}

/// `meetpoint issuers add`. The serialized fields form the body of the request.
#[derive(Debug, Args, Serialize)]
#[command(group(ArgGroup::new("keys").required(true)))]
pub(crate) struct AddIssuerArgs {
    /// Name of the issuer.
    #[serde(skip)]
    pub(crate) name: String,
    /// File containing the issuer's public keys.
    ///
    /// The file can contain PEM keys, a certificate, a JWK or a JWK Set. Ed25519, P-256, P-384 and
    /// RSA keys are supported.
    #[arg(long, value_name = "FILE", group = "keys")]
    #[serde(skip)]
    pub(crate) key: Option<PathBuf>,
    /// URL from which the server fetches the issuer's JWK Set.
    ///
    /// If the first request fails, the issuer is added with a warning, and the server keeps trying.
    #[arg(long, value_name = "URL", group = "keys")]
    jwks_url: Option<String>,
    /// Issuer URL of an OIDC provider.
    ///
    /// The server reads the discovery document and keys. If that fails, nothing is saved.
    #[arg(long = "oidc", value_name = "URL", group = "keys")]
    oidc_url: Option<String>,
    /// Expected `iss` claim.
    ///
    /// Defaults to the value that `--oidc` discovers, or else to the name of the issuer.
    #[arg(long, value_name = "ISS")]
    issuer: Option<String>,
    /// Expected `aud` claim.
    ///
    /// Defaults to `meetpoint:CLUSTER`. For ID tokens, use your application's client ID.
    #[arg(long, value_name = "AUD")]
    audience: Option<String>,
    /// Claim that must contain the node's ID.
    ///
    /// Defaults to `node`. Use `nonce` to accept ID tokens.
    #[arg(long, value_name = "CLAIM")]
    node_claim: Option<String>,
    /// Claim that identifies the user.
    ///
    /// Defaults to `sub`. Choose a claim that users cannot change.
    #[arg(long, value_name = "CLAIM")]
    owner_claim: Option<String>,
    /// Claim that lists the node's tags.
    ///
    /// Defaults to `tags`. Use dots for a nested claim, as in `realm_access.roles`, or `-` for
    /// none.
    #[arg(long, value_name = "CLAIM")]
    tags_claim: Option<String>,
    /// Claim that lists the rooms that the node may enter.
    ///
    /// Defaults to `rooms`. Use `-` for none.
    #[arg(long, value_name = "CLAIM")]
    rooms_claim: Option<String>,
    /// Whether the rooms claim contains plain names or patterns.
    ///
    /// In a pattern, a trailing `*` is a wildcard. Defaults to `auto`, which means `plain` with
    /// `--oidc` or `--node-claim nonce`, and `patterns` otherwise.
    #[arg(long, value_name = "SYNTAX", value_parser = ["auto", "plain", "patterns"])]
    room_syntax: Option<String>,
    /// Claim that contains the node's unique name.
    ///
    /// Defaults to `name`, or to none with `--oidc` or `--node-claim nonce`. Use `-` for none.
    #[arg(long, value_name = "CLAIM")]
    name_claim: Option<String>,
    /// Text to prepend to each owner, such as `google:`.
    ///
    /// Without a prefix, users of different issuers who have the same ID are the same owner. Use
    /// `-` to remove the prefix of an existing issuer.
    #[arg(long, value_name = "PREFIX")]
    owner_prefix: Option<String>,
}
