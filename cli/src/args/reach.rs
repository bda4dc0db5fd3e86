//! Flags of `meetpoint up`, `offer` and the commands that reach other machines.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use meetpoint_ingress::AcmeDirectory;
use meetpoint_proto::name::NodeName;
use serde::{Deserialize, Serialize};

use super::{JoinArgs, Offer, Published, PublishedWith};

/// Flags with which commands such as `pipe` and `forward` join.
#[derive(Debug, Args)]
pub(crate) struct TemporaryNodeArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Name to join under, for offers that are restricted to certain nodes. Default: that of `meetpoint up`, if it runs on this machine, or
    /// else a new one each time.
    #[arg(long = "as", value_name = "NAME", value_parser = super::node::name)]
    pub(crate) name: Option<String>,
    /// File with the private key to join with, from which the id follows. Created with mode 0600 if it does not exist. One command at a
    /// time can use it. Default: that of `meetpoint up`, if it runs on this machine, or else a new one each time.
    #[arg(long, value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
}

/// `meetpoint up`.
#[derive(Debug, Clone, Args)]
pub(crate) struct UpArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Name of this machine, unique in the cluster. Default: that of `meetpoint login`, or else its host name.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = super::node::name)]
    pub(crate) name: Option<String>,
    /// File with this node's private key, from which its id follows. Created with mode 0600 if it does not exist. Default: NAME.key in the
    /// folder in which `meetpoint login` stores its settings.
    #[arg(long, env = "MEETPOINT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Service to offer to other nodes under a name: a TCP port of this machine, HOST:PORT, unix:PATH, or udp:PORT. The word
    /// `internet` alone lets them use this machine's internet connection, and `lan` adds its private networks. May be repeated.
    #[arg(long = "offer", env = "MEETPOINT_OFFERS", value_name = "NAME=ADDRESS", value_delimiter = ',')]
    pub(crate) offers: Vec<Offer>,
    /// Tag of this machine, for --allow on other machines. May be repeated.
    #[arg(long = "tag", env = "MEETPOINT_CAPABILITIES", value_name = "TAG", value_delimiter = ',', value_parser = super::node::name)]
    pub(crate) tags: Vec<String>,
    /// Node that may use an offer, by its name or id, or tag:TAG for all that have the tag. May be repeated. An offer without --allow is
    /// open to all nodes of the cluster.
    #[arg(long = "allow", env = "MEETPOINT_ALLOW", value_name = "OFFER=NODE", value_delimiter = ',')]
    pub(crate) allowed: Vec<Allowed>,
    /// Offer that anybody may reach through the server, if its operator allows it: by HTTPS at OFFER-NAME.DOMAIN, or with =ADDRESS at that
    /// label below the server's domain, that full name, or that TCP port of the server. May be repeated.
    #[arg(
        long = "publish",
        env = "MEETPOINT_PUBLISH",
        value_name = "OFFER[=ADDRESS]",
        value_delimiter = ','
    )]
    pub(crate) published: Vec<Published>,
    /// Option of a published offer. `password-file:FILE` asks visitors for the password in that file, and `links` admits them by `meetpoint
    /// link`. `sealed` ends TLS on this machine, `passthrough` at the service. `https`: the service speaks HTTPS. `host:NAME` is the Host
    /// that it gets. `proxy-protocol` tells it each visitor's address. `limit:N` allows N requests and connections at a time, instead of
    /// 2048. May be repeated.
    #[arg(
        long = "publish-with",
        env = "MEETPOINT_PUBLISH_WITH",
        value_name = "OFFER=OPTION",
        value_delimiter = ','
    )]
    pub(crate) published_with: Vec<PublishedWith>,
    /// ACME directory of the authority that issues the certificates of sealed offers. Using it accepts its terms of service. Default: that
    /// of Let's Encrypt.
    #[arg(long, env = "MEETPOINT_ACME_DIRECTORY", value_name = "URL")]
    pub(crate) acme_directory: Option<AcmeDirectory>,
    /// Folder for files that other nodes send. Without it, files are refused. In a terminal, you are asked about files from nodes that
    /// --accept-from does not name.
    #[arg(long, env = "MEETPOINT_INBOX", value_name = "DIR")]
    pub(crate) inbox: Option<PathBuf>,
    /// Node whose files are accepted, by its name or id, or tag:TAG. May be repeated.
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
    /// Let received files replace files of the same name in the inbox. Without this flag they are refused.
    #[arg(long, env = "MEETPOINT_FORCE", requires = "inbox")]
    pub(crate) force: bool,
    /// Never ask the router to open a port (PCP, NAT-PMP, UPnP). More connections may then need the relay.
    #[arg(long, env = "MEETPOINT_NO_PORT_MAPPING")]
    pub(crate) no_port_mapping: bool,
    /// Use only the relay, over TCP, so that peers do not learn this node's address.
    #[arg(long, env = "MEETPOINT_RELAY_ONLY")]
    pub(crate) relay_only: bool,
    /// UDP port of this node, for a firewall rule or a forwarded port. Default: any free one.
    #[arg(long, env = "MEETPOINT_NODE_PORT")]
    pub(crate) port: Option<u16>,
    /// If the cluster refuses this machine, retry instead of exiting: after a minute, then at growing intervals of up to an hour. The
    /// service of --install uses this flag.
    #[arg(long, env = "MEETPOINT_KEEP_TRYING")]
    pub(crate) keep_trying: bool,
    /// Run this command as a service from now on, also after a reboot: with systemd, OpenRC, launchd or Windows. Root gets a service of the
    /// system, other users one of their own; OpenRC and Windows need an administrator.
    #[arg(long)]
    pub(crate) install: bool,
    /// Stop and remove the service of --install. The login and the machine's key stay.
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
    /// The offer of a node.
    #[arg(value_name = "NODE:OFFER")]
    pub(crate) target: Target,
}

/// `meetpoint forward`.
#[derive(Debug, Args)]
pub(crate) struct ForwardArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// The offer of a node, and the local address for it: a port of this machine, or IP:PORT; with udp: before it for a UDP port. May be
    /// repeated.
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
    /// Machine through which all other hosts are reached, by its name or id. It has to run `meetpoint up --offer internet`.
    #[arg(long, env = "MEETPOINT_PROXY_VIA", value_name = "NODE", value_parser = super::node::name)]
    pub(crate) via: Option<String>,
}

/// `meetpoint send`.
#[derive(Debug, Args)]
pub(crate) struct SendFilesArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Files and folders.
    #[arg(value_name = "PATH", required = true, num_args = 1..)]
    pub(crate) paths: Vec<PathBuf>,
    /// Receiving node: its name or its id.
    #[arg(value_name = "NODE", required = true, value_parser = recipient)]
    pub(crate) node: String,
}

/// Parses a node's name, also in the style of `scp`: `home:`.
fn recipient(text: &str) -> Result<String, String> {
    match text.split_once(':') {
        Some((node, "")) => Ok(node.to_owned()),
        Some((node, _)) => {
            Err(format!("the files go to the inbox of {node}: leave out what is behind the name"))
        }
        None => Ok(text.to_owned()),
    }
}

/// `meetpoint offer`.
#[derive(Debug, Args)]
pub(crate) struct OfferArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Offer to add, as for `meetpoint up --offer`. It replaces an offer of the same name.
    #[arg(value_name = "NAME=ADDRESS", required_unless_present_any = ["remove", "published", "published_with", "unpublish"])]
    pub(crate) offers: Vec<Offer>,
    /// Node that may use an offer, as for `meetpoint up --allow`. May be repeated.
    #[arg(long = "allow", value_name = "OFFER=NODE")]
    pub(crate) allowed: Vec<Allowed>,
    /// Offer to withdraw. Open connections to it continue. May be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) remove: Vec<String>,
    /// Offer to publish, as for `meetpoint up --publish`. It replaces the offer's former addresses. May be repeated.
    #[arg(long = "publish", value_name = "OFFER[=ADDRESS]")]
    pub(crate) published: Vec<Published>,
    /// Option of a published offer, as for `meetpoint up --publish-with`. Its other options stay. May be repeated.
    #[arg(long = "publish-with", value_name = "OFFER=OPTION")]
    pub(crate) published_with: Vec<PublishedWith>,
    /// Offer whose public addresses and options are withdrawn. Its visitors are cut off. May be repeated.
    #[arg(long, value_name = "OFFER")]
    pub(crate) unpublish: Vec<String>,
}

/// `meetpoint ssh-config`.
#[derive(Debug, Args)]
pub(crate) struct SshConfigArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Machines to write entries for. Default: all that are present and offer `ssh`.
    #[arg(value_name = "NODE")]
    pub(crate) nodes: Vec<String>,
    /// Remove the entries of these machines, or all that this command has written.
    #[arg(long)]
    pub(crate) remove: bool,
    /// Configuration file of OpenSSH. Default: ~/.ssh/config.
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}

/// `meetpoint offers`.
#[derive(Debug, Args)]
pub(crate) struct OffersArgs {
    #[command(flatten)]
    pub(crate) temporary: TemporaryNodeArgs,
    /// Machine whose offers are listed: its name or its id. Default: all that are present.
    #[arg(value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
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
        let node = named(node.trim()).map_err(|error| format!("NODE: {error}"))?;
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
        let (node, offer) =
            parts.ok_or_else(|| format!("{text:?}: expected NODE:OFFER, for example home:ssh"))?;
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
                    "{}: say also where to listen, for example 127.0.0.1:9000",
                    pair.join(" ")
                ));
            };
            let (listen, is_udp) =
                listen.strip_prefix("udp:").map_or((&**listen, false), |addr| (addr, true));
            let port = listen.strip_prefix("localhost:").unwrap_or(listen).parse::<u16>().ok();
            let addr =
                port.map_or_else(|| listen.parse(), |port| Ok(SocketAddr::from(([127, 0, 0, 1], port))));
            let listen =
                addr.map_err(|_| format!("{target}: {listen:?} is no port or IP:PORT to listen at"))?;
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
