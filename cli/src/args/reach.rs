//! Arguments for `meetpoint up`, `offer`, and the commands that connect to other machines.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use meetpoint_ingress::AcmeDirectory;
use meetpoint_proto::name::NodeName;
use serde::{Deserialize, Serialize};

use super::{JoinArgs, Offer, PassSourceArgs, Published, PublishedWith, heading};

/// Flags with which commands such as `pipe` and `forward` join.
#[derive(Debug, Args)]
pub(crate) struct TemporaryNodeArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    #[command(flatten)]
    pub(crate) pass: PassSourceArgs,
    /// Node name to join as.
    ///
    /// Use this to access offers that are restricted to specific nodes. If `meetpoint up` is
    /// running on this machine, its name is used by default. Otherwise, a new name is generated
    /// each time.
    #[arg(
        long = "as",
        value_name = "NAME",
        value_parser = super::node::name,
        help_heading = heading::JOIN
    )]
    pub(crate) name: Option<String>,
    /// File containing the private key to join with.
    ///
    /// The node ID is derived from this key. If the file does not exist, it is created with mode
    /// 0600. Only one command can use a key at a time. If `meetpoint up` is running on this
    /// machine, its key is used by default. Otherwise, a new key is generated each time.
    #[arg(long, value_name = "FILE", help_heading = heading::JOIN)]
    pub(crate) key: Option<PathBuf>,
}

/// `meetpoint up`.
#[derive(Debug, Clone, Args)]
pub(crate) struct UpArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    #[command(flatten)]
    pub(crate) pass: PassSourceArgs,
    /// Name of this machine, which must be unique in the cluster.
    ///
    /// Defaults to the name saved by `meetpoint login`, or to the hostname.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = super::node::name)]
    pub(crate) name: Option<String>,
    /// File containing this node's private key.
    ///
    /// The node ID is derived from this key. If the file does not exist, it is created with mode
    /// 0600. Defaults to `NAME.key` in the directory where `meetpoint login` saves its settings.
    #[arg(long, env = "MEETPOINT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Service to offer to other nodes, such as `ssh=22`.
    ///
    /// ADDRESS is a local TCP port, `HOST:PORT`, `unix:PATH` or `udp:PORT`. Use `--offer internet`
    /// to let other nodes use this machine's internet connection, and add `--offer lan` to also
    /// give them access to its private networks. Can be repeated.
    #[arg(long = "offer", env = "MEETPOINT_OFFERS", value_name = "NAME=ADDRESS", value_delimiter = ',')]
    pub(crate) offers: Vec<Offer>,
    /// Tag for this machine, which other machines can match with --allow.
    ///
    /// Can be repeated.
    #[arg(long = "tag", env = "MEETPOINT_CAPABILITIES", value_name = "TAG", value_delimiter = ',', value_parser = super::node::name)]
    pub(crate) tags: Vec<String>,
    /// Allow only the given nodes to use an offer.
    ///
    /// NODE is a node name, a node ID, or `tag:TAG` for all nodes with that tag. Can be repeated.
    /// An offer without --allow is available to every node in the cluster.
    #[arg(long = "allow", env = "MEETPOINT_ALLOW", value_name = "OFFER=NODE", value_delimiter = ',')]
    pub(crate) allowed: Vec<Allowed>,
    /// Make an offer publicly accessible through the server.
    ///
    /// The server's operator must allow this. By default, the offer is served over HTTPS at
    /// `OFFER-MACHINE.DOMAIN`. To use a different address, set ADDRESS to a subdomain of the
    /// server's domain, a full domain name, or a TCP port on the server. Can be repeated.
    #[arg(
        long = "publish",
        env = "MEETPOINT_PUBLISH",
        value_name = "OFFER[=ADDRESS]",
        value_delimiter = ','
    )]
    pub(crate) published: Vec<Published>,
    /// Set an option on a published offer.
    ///
    /// `password-file:FILE` requires visitors to enter the password stored in FILE. `links` allows
    /// visitors who have a link created by `meetpoint link`.
    ///
    /// `sealed` terminates TLS on this machine instead of on the server. `passthrough` leaves TLS
    /// termination to the service itself.
    ///
    /// `https` connects to the service using HTTPS. `host:NAME` sets the Host header sent to the
    /// service. `proxy-protocol` sends each visitor's address to the service using the PROXY
    /// protocol.
    ///
    /// `limit:N` limits concurrent requests and connections to N (2048 by default).
    ///
    /// Can be repeated.
    #[arg(
        long = "publish-with",
        env = "MEETPOINT_PUBLISH_WITH",
        value_name = "OFFER=OPTION",
        value_delimiter = ','
    )]
    pub(crate) published_with: Vec<PublishedWith>,
    /// ACME directory URL for obtaining the certificates of `sealed` offers.
    ///
    /// Defaults to Let's Encrypt. By using a certificate authority, you accept its terms of
    /// service.
    #[arg(long, env = "MEETPOINT_ACME_DIRECTORY", value_name = "URL")]
    pub(crate) acme_directory: Option<AcmeDirectory>,
    /// Directory in which to save files sent by other nodes.
    ///
    /// Without this option, incoming files are rejected. When running in a terminal, Meetpoint
    /// prompts you before accepting files from nodes that are not listed in --accept-from.
    #[arg(long, env = "MEETPOINT_INBOX", value_name = "DIR")]
    pub(crate) inbox: Option<PathBuf>,
    /// Accept files from this node without prompting.
    ///
    /// NODE is a node name, a node ID or `tag:TAG`. Can be repeated.
    #[arg(
        long = "accept-from",
        id = "accepted",
        env = "MEETPOINT_ACCEPT_FROM",
        value_name = "NODE",
        value_delimiter = ',',
        value_parser = named,
        requires = "inbox"
    )]
    pub(crate) accepted: Vec<String>,
    /// Allow incoming files to overwrite existing files in the inbox.
    ///
    /// By default, a file is rejected if one with the same name already exists.
    #[arg(long, env = "MEETPOINT_FORCE", requires = "inbox")]
    pub(crate) force: bool,
    /// Disable port mapping (PCP, NAT-PMP and UPnP).
    ///
    /// More connections may have to use the relay as a result.
    #[arg(long, env = "MEETPOINT_NO_PORT_MAPPING", help_heading = heading::NETWORK)]
    pub(crate) no_port_mapping: bool,
    /// Connect only via the relay, over TCP.
    ///
    /// This hides the node's IP address from its peers.
    #[arg(long, env = "MEETPOINT_RELAY_ONLY", help_heading = heading::NETWORK)]
    pub(crate) relay_only: bool,
    /// UDP port to listen on.
    ///
    /// Set this if you need a fixed port for a firewall rule or port forwarding. Defaults to any
    /// free port.
    #[arg(long, env = "MEETPOINT_NODE_PORT", help_heading = heading::NETWORK)]
    pub(crate) port: Option<u16>,
    /// Maximum amount of received data to hold for services that are not reading it, in MiB.
    ///
    /// Defaults to 1024, of which one peer can use 768. If this is set, one peer can use up to a
    /// quarter of it. Lower this on a machine with little memory.
    #[arg(
        long,
        env = "MEETPOINT_RECEIVE_BUDGET",
        value_name = "MIB",
        value_parser = clap::value_parser!(u32).range(4..),
        help_heading = heading::NETWORK
    )]
    pub(crate) receive_budget: Option<u32>,
    /// Maximum number of peers that can be connected at the same time.
    ///
    /// Defaults to 16,384.
    #[arg(
        long,
        env = "MEETPOINT_MAX_PEERS",
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = heading::NETWORK
    )]
    pub(crate) max_peers: Option<u32>,
    /// Keep retrying instead of exiting if the cluster rejects this machine.
    ///
    /// The first retry happens after one minute, and the interval then increases up to one hour.
    /// The service created by --install uses this option.
    #[arg(long, env = "MEETPOINT_KEEP_TRYING")]
    pub(crate) keep_trying: bool,
    /// Install this command as a service that restarts after a reboot.
    ///
    /// Supports systemd, OpenRC, launchd and Windows services. Installs a system service when run
    /// as root, and a user service otherwise. OpenRC and Windows require administrator privileges.
    #[arg(long)]
    pub(crate) install: bool,
    /// Stop and remove the service created by --install.
    ///
    /// The saved login and the machine's key are kept.
    #[arg(long, conflicts_with = "install")]
    pub(crate) uninstall: bool,
}

impl UpArgs {
    /// The machine's name. `meetpoint up` fills it in first if no flag gives it.
    pub(crate) fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }
}

/// `meetpoint pipe`.
#[derive(Debug, Args)]
pub(crate) struct PipeArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Node and offer to connect to, such as `home:ssh`.
    #[arg(value_name = "NODE:OFFER")]
    pub(crate) target: Target,
}

/// `meetpoint forward`.
#[derive(Debug, Args)]
pub(crate) struct ForwardArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Offer to connect to, followed by the local address to listen on.
    ///
    /// LISTEN is a local port or IP:PORT. Prefix it with `udp:` to forward UDP. You can specify
    /// multiple pairs.
    #[arg(value_names = ["NODE:OFFER", "LISTEN"], num_args = 2.., required = true)]
    pub(crate) routes: Vec<String>,
}

/// `meetpoint proxy`.
#[derive(Debug, Args)]
pub(crate) struct ProxyArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Address to listen on.
    #[arg(long, env = "MEETPOINT_PROXY_LISTEN", value_name = "IP:PORT", default_value = "127.0.0.1:1080")]
    pub(crate) listen: SocketAddr,
    /// Name or ID of the machine to route internet traffic through.
    ///
    /// Connections to hosts outside the cluster go through this machine, which must be running
    /// `meetpoint up --offer internet`.
    #[arg(long, env = "MEETPOINT_PROXY_VIA", value_name = "NODE", value_parser = super::node::name)]
    pub(crate) via: Option<String>,
}

/// `meetpoint send`.
#[derive(Debug, Args)]
pub(crate) struct SendFilesArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Files and directories to send.
    #[arg(value_name = "PATH", required = true, num_args = 1..)]
    pub(crate) paths: Vec<PathBuf>,
    /// Name or ID of the receiving node.
    #[arg(value_name = "NODE", required = true, value_parser = recipient)]
    pub(crate) node: String,
}

/// Parses a node's name, also in the style of `scp`: `home:`.
fn recipient(text: &str) -> Result<String, String> {
    match text.split_once(':') {
        Some((node, "")) => Ok(node.to_owned()),
        Some((node, _)) => Err(format!(
            "destination paths are not supported (files are always saved to the recipient's \
             inbox); use {node:?} instead"
        )),
        None => Ok(text.to_owned()),
    }
}

/// `meetpoint offer`.
#[derive(Debug, Args)]
pub(crate) struct OfferArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Offer to add, in the same format as for `meetpoint up --offer`.
    ///
    /// An existing offer with the same name is replaced.
    #[arg(value_name = "NAME=ADDRESS", required_unless_present_any = ["remove", "published", "published_with", "unpublish"])]
    pub(crate) offers: Vec<Offer>,
    /// Allow only the given nodes to use an offer.
    ///
    /// Works like `meetpoint up --allow`. Can be repeated.
    #[arg(long = "allow", value_name = "OFFER=NODE")]
    pub(crate) allowed: Vec<Allowed>,
    /// Remove an offer.
    ///
    /// Existing connections to it stay open. Can be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) remove: Vec<String>,
    /// Make an offer publicly accessible through the server.
    ///
    /// Works like `meetpoint up --publish`, and replaces the offer's current public addresses. Can
    /// be repeated.
    #[arg(long = "publish", value_name = "OFFER[=ADDRESS]")]
    pub(crate) published: Vec<Published>,
    /// Set an option on a published offer.
    ///
    /// Works like `meetpoint up --publish-with`. The offer's other options are left unchanged. Can
    /// be repeated.
    #[arg(long = "publish-with", value_name = "OFFER=OPTION")]
    pub(crate) published_with: Vec<PublishedWith>,
    /// Stop publishing an offer.
    ///
    /// Removes the offer's public addresses and options, and disconnects its visitors. Can be
    /// repeated.
    #[arg(long, value_name = "OFFER")]
    pub(crate) unpublish: Vec<String>,
}

/// `meetpoint ssh-config`.
#[derive(Debug, Args)]
pub(crate) struct SshConfigArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Machines to add entries for.
    ///
    /// Defaults to all online machines that offer `ssh`.
    #[arg(value_name = "NODE")]
    pub(crate) nodes: Vec<String>,
    /// Remove entries instead of adding them.
    ///
    /// If no machines are specified, all entries added by this command are removed.
    #[arg(long)]
    pub(crate) remove: bool,
    /// OpenSSH configuration file to update.
    ///
    /// Defaults to `~/.ssh/config`.
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}

/// `meetpoint offers`.
#[derive(Debug, Args)]
pub(crate) struct OffersArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Name or ID of the machine to list offers for.
    ///
    /// Defaults to all online machines.
    #[arg(value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

/// A rule that allows a node to use an offer.
#[derive(Debug, Clone)]
pub(crate) struct Allowed {
    pub(crate) offer: String,
    pub(crate) node: String,
}

/// The prefix that distinguishes a tag from a node's name.
pub(crate) const TAG: &str = "tag:";

/// A name, an id or a tag.
fn named(text: &str) -> Result<String, String> {
    super::node::name(text.strip_prefix(TAG).unwrap_or(text)).map(|_| text.to_owned())
}

impl fmt::Display for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.offer, self.node)
    }
}

impl FromStr for Allowed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (offer, node) = text.split_once('=').ok_or("expected OFFER=NODE, for example ssh=laptop")?;
        let node = named(node.trim()).map_err(|error| format!("invalid node: {error}"))?;
        Ok(Self { offer: offer.trim().to_owned(), node })
    }
}

/// An offer of another node, as its users name it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) node: String,
    pub(crate) offer: String,
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text
            .rsplit_once(':')
            .filter(|(node, offer)| node.parse::<NodeName>().is_ok() && !offer.is_empty());
        let (node, offer) = parts
            .ok_or_else(|| format!("invalid target {text:?}: expected NODE:OFFER, for example home:ssh"))?;
        Ok(Self { node: node.to_owned(), offer: offer.to_owned() })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.node, self.offer)
    }
}

/// An offer, and the local address that is forwarded to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) target: Target,
    pub(crate) listen: SocketAddr,
    /// Whether the user has named no IP address, so that the port is also opened at `::1`.
    pub(crate) is_localhost: bool,
    pub(crate) is_udp: bool,
}

impl ForwardArgs {
    /// The routes, which are pairs of words.
    pub(crate) fn routes(&self) -> Result<Vec<Route>, String> {
        let route = |pair: &[String]| {
            let [target, listen] = pair else {
                return Err(format!(
                    "missing listen address after {:?}; add a port or IP:PORT, for example 127.0.0.1:9000",
                    pair.join(" ")
                ));
            };
            let (listen, is_udp) =
                listen.strip_prefix("udp:").map_or((&**listen, false), |addr| (addr, true));
            let port = listen.strip_prefix("localhost:").unwrap_or(listen).parse::<u16>().ok();
            let addr =
                port.map_or_else(|| listen.parse(), |port| Ok(SocketAddr::from(([127, 0, 0, 1], port))));
            let listen = addr.map_err(|_| {
                format!("invalid listen address {listen:?} for {target}: expected a port or IP:PORT")
            })?;
            Ok(Route { target: target.parse()?, listen, is_localhost: port.is_some(), is_udp })
        };
        self.routes.chunks(2).map(route).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipients_may_be_written_as_for_scp() {
        for (text, node) in [("home", Some("home")), ("home:", Some("home")), ("home:/tmp", None)] {
            assert_eq!(recipient(text).ok().as_deref(), node, "{text}");
        }
    }

    #[test]
    fn routes_are_pairs() {
        let routes = |words: &[&str]| {
            let command = <ForwardArgs as Args>::augment_args(clap::Command::new("forward"));
            let matches = command.try_get_matches_from([&["forward"], words].concat()).expect("words");
            <ForwardArgs as clap::FromArgMatches>::from_arg_matches(&matches).expect("words").routes()
        };
        let route = |node: &str, offer: &str, listen: &str| Route {
            target: Target { node: node.to_owned(), offer: offer.to_owned() },
            listen: listen.parse().expect("an address"),
            is_localhost: listen.starts_with("127."),
            is_udp: offer == "dns",
        };
        let four = [
            "home:web",
            "9000",
            "home:ssh",
            "0.0.0.0:2222",
            "home:dns",
            "udp:localhost:53",
            "home:dns",
            "udp:[::1]:53",
        ];
        let web = [route("home", "web", "127.0.0.1:9000"), route("home", "ssh", "0.0.0.0:2222")];
        let dns = [route("home", "dns", "127.0.0.1:53"), route("home", "dns", "[::1]:53")];
        assert_eq!(routes(&four), Ok([web, dns].concat()));
        for bad in [&["home:web", "9000", "home:ssh"][..], &["home", "9000"], &["home:web", "there"]] {
            assert!(routes(bad).is_err(), "{bad:?}");
        }
    }
}
