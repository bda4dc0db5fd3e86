//! Flags of `meetpoint up`, `offer` and the commands that reach other machines, and those by which temporary nodes join.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use meetpoint_ingress::AcmeDirectory;
use meetpoint_proto::name::{NodeName, is_same_name};
use serde::{Deserialize, Serialize};

use super::typed_invitation::TypedInvitation;
use super::{Published, PublishedWith};
use crate::os::config_dir::home;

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

/// A service that a machine offers under a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Offer {
    pub(crate) name: String,
    pub(crate) address: Address,
}

/// The address at which this machine reaches an offered service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    /// A TCP port, as HOST:PORT.
    Tcp(String),
    /// A UDP port, as HOST:PORT.
    Udp(String),
    Unix(PathBuf),
    /// Any host of a network, which the user of the offer names.
    Network(Network),
}

/// A network that a machine offers as an exit. The offer has the network's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Network {
    Internet,
    /// The machine's private networks, for nodes that may use its internet too.
    Lan,
}

impl Network {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Internet => "internet",
            Self::Lan => "lan",
        }
    }
}

impl FromStr for Offer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_meant = |network: &Network| is_same_name(network.name(), text.trim());
        if let Some(network) = [Network::Internet, Network::Lan].into_iter().find(is_meant) {
            return Ok(Self { name: network.name().to_owned(), address: Address::Network(network) });
        }
        let (name, address) = text
            .split_once('=')
            .ok_or("expected NAME=ADDRESS, for example ssh=22, or `internet` or `lan`")?;
        let name = super::node::name(name.trim()).map_err(|error| format!("NAME: {error}"))?;
        let address = address.trim();
        let found = match address.split_once(':') {
            Some(("unix", _)) if cfg!(windows) => {
                return Err("ADDRESS: Windows can offer ports only, and no socket files".to_owned());
            }
            Some(("unix", path)) => whole_path(path).map(Address::Unix),
            Some(("udp", address)) => host_and_port(address).map(Address::Udp),
            _ => host_and_port(address).map(Address::Tcp),
        };
        let unknown = || format!("ADDRESS: {address:?} is no port, HOST:PORT, udp:PORT or unix:PATH");
        Ok(Self { name, address: found.ok_or_else(unknown)? })
    }
}

/// Parses HOST:PORT, or a port of this machine. A URL copied from a browser is accepted too: `http://localhost:8080/`.
fn host_and_port(text: &str) -> Option<String> {
    let page = ["http://", "https://"].into_iter().find_map(|scheme| text.strip_prefix(scheme));
    let text = page.map_or(text, |page| page.strip_suffix('/').unwrap_or(page));
    let (host, port) = text.rsplit_once(':').unwrap_or(("localhost", text));
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    let is_host = !host.is_empty() && host.chars().all(|c| c.is_alphanumeric() || "-._:[]%".contains(c));
    (is_port && is_host).then(|| format!("{host}:{port}"))
}

/// Makes a path absolute, because a service has another working directory. Expands `~`, which the shell leaves unchanged here.
fn whole_path(path: &str) -> Option<PathBuf> {
    match path.strip_prefix("~/") {
        Some(path) => Some(home()?.join(path)),
        None => std::path::absolute(path).ok(),
    }
}

impl fmt::Display for Offer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.address {
            Address::Tcp(address) => write!(f, "{}={address}", self.name),
            Address::Udp(address) => write!(f, "{}=udp:{address}", self.name),
            Address::Unix(path) => write!(f, "{}=unix:{}", self.name, path.display()),
            Address::Network(network) => f.write_str(network.name()),
        }
    }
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
    fn offers_are_ports_addresses_or_sockets() {
        let tcp = |address: &str| Some(Address::Tcp(address.to_owned()));
        for (text, address) in [
            ("ssh=22", tcp("localhost:22")),
            ("web = nas.local:8080", tcp("nas.local:8080")),
            ("web=[::1]:8080", tcp("[::1]:8080")),
            ("web=http://localhost:8080/", tcp("localhost:8080")),
            ("web=*:8080", None),
            ("web=http://localhost/a:80", None),
            ("db=unix:/run/db.sock", Some(Address::Unix("/run/db.sock".into()))),
            ("dns=udp:53", Some(Address::Udp("localhost:53".to_owned()))),
            ("dns=udp:[::1]:53", Some(Address::Udp("[::1]:53".to_owned()))),
            ("dns=udp:", None),
            (" Internet", Some(Address::Network(Network::Internet))),
            ("lan", Some(Address::Network(Network::Lan))),
            ("internet=3128", tcp("localhost:3128")),
            ("ssh", None),
            ("ssh=", None),
            ("ssh=0", None),
            ("ssh=70000", None),
            ("ssh=host", None),
            ("=22", None),
            ("db=unix:", None),
        ] {
            assert_eq!(text.parse::<Offer>().ok().map(|offer| offer.address), address, "{text}");
        }
    }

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
