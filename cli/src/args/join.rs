//! Options for joining a cluster, plus the arguments for `meetpoint login`.

use std::path::PathBuf;

use clap::Args;

use super::heading;
use super::typed_invitation::TypedInvitation;

/// The server that a command joins at, with the credentials.
#[derive(Debug, Clone, Args)]
pub(crate) struct JoinArgs {
    /// URL of the rendezvous server (`http://HOST:PORT` or `https://HOST:PORT`).
    ///
    /// Can be repeated. Defaults to the server saved by `meetpoint login`, or to
    /// `http://127.0.0.1:8080` if you are not logged in.
    #[arg(
        long = "server",
        alias = "rendezvous",
        env = "MEETPOINT_RENDEZVOUS",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = super::node::url,
        help_heading = heading::JOIN
    )]
    pub(crate) rendezvous: Vec<String>,
    #[command(flatten)]
    pub(crate) right: CredentialArgs,
}

/// The cluster to join, and the credentials for it.
#[derive(Debug, Clone, Args)]
pub(crate) struct CredentialArgs {
    /// Join token for the cluster.
    ///
    /// Defaults to the token saved by `meetpoint login`, or to the contents of --join-token-file if
    /// that file exists.
    #[arg(
        long,
        env = "MEETPOINT_JOIN_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        help_heading = heading::JOIN
    )]
    pub(crate) join_token: Option<String>,
    /// File containing the join token.
    #[arg(
        long,
        env = "MEETPOINT_JOIN_TOKEN_FILE",
        value_name = "FILE",
        default_value = "./meetpoint-data/join-token",
        help_heading = heading::JOIN
    )]
    pub(crate) join_token_file: PathBuf,
    /// Expected fingerprint of the server's certificate.
    ///
    /// Not needed if the join token includes the fingerprint.
    #[arg(
        long = "fingerprint",
        env = "MEETPOINT_FINGERPRINT",
        value_name = "FINGERPRINT",
        value_delimiter = ',',
        help_heading = heading::JOIN
    )]
    pub(crate) fingerprints: Vec<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP connections to remote servers.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP", help_heading = heading::JOIN)]
    pub(crate) insecure_http: bool,
    /// Cluster to join.
    ///
    /// Defaults to the cluster saved by `meetpoint login`, or to `default` if you are not logged
    /// in.
    #[arg(
        long,
        env = "MEETPOINT_CLUSTER",
        value_parser = super::node::name,
        help_heading = heading::JOIN
    )]
    pub(crate) cluster: Option<String>,
}

/// `meetpoint login`.
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    #[command(flatten)]
    pub(crate) right: CredentialArgs,
    /// URL of the rendezvous server (`http://HOST:PORT` or `https://HOST:PORT`).
    #[arg(value_name = "URL", value_parser = typed_url)]
    pub(crate) server: String,
    /// Invitation from `meetpoint invite`, used instead of a join token.
    #[arg(value_name = "INVITATION")]
    pub(crate) invitation: Option<TypedInvitation>,
    /// Alternative to the INVITATION argument.
    #[arg(
        long = "invitation",
        id = "flag",
        hide_env_values = true,
        value_name = "INVITATION",
        conflicts_with = "invitation"
    )]
    pub(crate) flag: Option<TypedInvitation>,
    /// Name of this machine, used by `up` and `send`.
    ///
    /// Defaults to the hostname.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = super::node::name)]
    pub(crate) name: Option<String>,
}

/// Parses the URL of a server. The scheme is optional: HOST:PORT.
fn typed_url(text: &str) -> Result<String, String> {
    let text = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    super::node::url(&text)
}
