//! The flags with which commands join a cluster, and those of `meetpoint login`.

use std::path::PathBuf;

use clap::Args;

use super::typed_invitation::TypedInvitation;

/// The server that a command joins at, with the credentials.
#[derive(Debug, Clone, Args)]
pub(crate) struct JoinArgs {
    /// Rendezvous server of the cluster: http://HOST:PORT or https://HOST:PORT. May be repeated. Default: that of
    /// `meetpoint login`, or else http://127.0.0.1:8080.
    #[arg(
        long,
        env = "MEETPOINT_RENDEZVOUS",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = super::node::url
    )]
    pub(crate) rendezvous: Vec<String>,
    #[command(flatten)]
    pub(crate) right: CredentialArgs,
}

/// The cluster to join, and the credentials for it.
#[derive(Debug, Clone, Args)]
pub(crate) struct CredentialArgs {
    /// Join token of the cluster. Default: that of `meetpoint login`, or the one in --join-token-file, if that file
    /// exists.
    #[arg(long, env = "MEETPOINT_JOIN_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub(crate) join_token: Option<String>,
    /// File that holds the join token.
    #[arg(
        long,
        env = "MEETPOINT_JOIN_TOKEN_FILE",
        value_name = "FILE",
        default_value = "./meetpoint-data/join-token"
    )]
    pub(crate) join_token_file: PathBuf,
    /// Fingerprint of a server's certificate, if no join token contains it.
    #[arg(
        long = "fingerprint",
        env = "MEETPOINT_FINGERPRINT",
        value_name = "FINGERPRINT",
        value_delimiter = ','
    )]
    pub(crate) fingerprints: Vec<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP to servers on other machines.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP")]
    pub(crate) insecure_http: bool,
    /// Cluster to join. Default: that of `meetpoint login`, or else `default`.
    #[arg(long, env = "MEETPOINT_CLUSTER", value_parser = super::node::name)]
    pub(crate) cluster: Option<String>,
}

/// `meetpoint login`.
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    #[command(flatten)]
    pub(crate) right: CredentialArgs,
    /// Rendezvous server of the cluster: http://HOST:PORT or https://HOST:PORT.
    #[arg(value_name = "URL", value_parser = typed_url)]
    pub(crate) server: String,
    /// The invitation that `meetpoint invite` has printed, instead of a join token.
    #[arg(value_name = "INVITATION")]
    pub(crate) invitation: Option<TypedInvitation>,
    /// The invitation, given as a flag.
    #[arg(
        long = "invitation",
        id = "flag",
        hide_env_values = true,
        value_name = "INVITATION",
        conflicts_with = "invitation"
    )]
    pub(crate) flag: Option<TypedInvitation>,
    /// Name of this machine, for `up` and `send`. Default: its host name.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = super::node::name)]
    pub(crate) name: Option<String>,
}

/// Parses the URL of a server. The scheme is optional: HOST:PORT.
fn typed_url(text: &str) -> Result<String, String> {
    let text = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    super::node::url(&text)
}
