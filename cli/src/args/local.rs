//! Arguments for `meetpoint demo` and `netcheck`.

use clap::Args;

use super::heading;

/// `meetpoint demo`.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Run on the loopback interface, without NATs.
    ///
    /// By default, the demo creates real NATs if it runs on Linux with iproute2, nftables, and either
    /// unprivileged user namespaces or root. Otherwise, it uses a simulated network.
    #[arg(long, env = "MEETPOINT_LOOPBACK")]
    pub(crate) loopback: bool,
    /// Exit when the demo is finished.
    ///
    /// By default, the server and nodes keep running until you press Ctrl-C.
    #[arg(long, env = "MEETPOINT_ONCE")]
    pub(crate) once: bool,
}

/// `meetpoint netcheck`.
#[derive(Debug, Args)]
pub(crate) struct NetcheckArgs {
    /// Rendezvous server to test against (`http://HOST:PORT` or `https://HOST:PORT`).
    ///
    /// Packets are sent only to these servers and to the local router. Can be repeated. Defaults to
    /// the server saved by `meetpoint login`, or to `http://127.0.0.1:8080` if you are not logged
    /// in.
    #[arg(
        long = "server",
        alias = "rendezvous",
        env = "MEETPOINT_RENDEZVOUS",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = super::node::url,
        help_heading = heading::CONNECTION
    )]
    pub(crate) rendezvous: Vec<String>,
    /// Join token from which to read the server's certificate fingerprint.
    ///
    /// The token is not used to join the cluster. Defaults to the token saved by `meetpoint login`.
    #[arg(
        long,
        env = "MEETPOINT_JOIN_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        help_heading = heading::CONNECTION
    )]
    pub(crate) join_token: Option<String>,
    /// Expected fingerprint of the server's certificate.
    ///
    /// Not needed if the join token includes the fingerprint.
    #[arg(
        long,
        env = "MEETPOINT_FINGERPRINT",
        value_name = "FINGERPRINT",
        help_heading = heading::CONNECTION
    )]
    pub(crate) fingerprint: Option<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP connections to remote servers.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP", help_heading = heading::CONNECTION)]
    pub(crate) insecure_http: bool,
    /// Print the report as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}
