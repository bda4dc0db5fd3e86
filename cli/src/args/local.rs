//! Flags of `meetpoint demo` and `netcheck`.

use clap::Args;

/// `meetpoint demo`.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Run on loopback without NATs, even if this user can create network namespaces.
    #[arg(long, env = "MEETPOINT_LOOPBACK")]
    pub(crate) loopback: bool,
    /// Exit after the demonstration. Without it, server and nodes keep running until Ctrl-C.
    #[arg(long, env = "MEETPOINT_ONCE")]
    pub(crate) once: bool,
}

/// `meetpoint netcheck`.
#[derive(Debug, Args)]
pub(crate) struct NetcheckArgs {
    /// Rendezvous server to test with: http://HOST:PORT or https://HOST:PORT. May be repeated. Packets go only to
    /// these servers and to the local router. Default: that of `meetpoint login`, or else http://127.0.0.1:8080.
    #[arg(
        long,
        env = "MEETPOINT_RENDEZVOUS",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = super::node::url
    )]
    pub(crate) rendezvous: Vec<String>,
    /// Join token of the server. Only the fingerprint of the server's certificate in it is used; no cluster is
    /// joined. Default: that of `meetpoint login`.
    #[arg(long, env = "MEETPOINT_JOIN_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub(crate) join_token: Option<String>,
    /// Fingerprint of the server's certificate, if no join token contains it.
    #[arg(long, env = "MEETPOINT_FINGERPRINT", value_name = "FINGERPRINT")]
    pub(crate) fingerprint: Option<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP to servers on other machines.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP")]
    pub(crate) insecure_http: bool,
    /// Print the findings as JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
}
