//! Arguments for `meetpoint link` and `meetpoint publish`.
//!
//! This module also parses the publishing options for `meetpoint up` and `meetpoint offer`.

use std::fmt;
use std::num::NonZeroU32;
use std::path::{PathBuf, absolute};
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Subcommand};
use meetpoint_ingress::{Address, AddressPattern};

use super::JoinArgs;
use super::operator::ClusterArgs;
use crate::os::config_dir::home;

/// `meetpoint link`.
#[derive(Debug, Args)]
pub(crate) struct LinkArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Offer to create a link for.
    ///
    /// The offer must be published with `--publish-with OFFER=links`.
    #[arg(value_name = "OFFER", required_unless_present = "revoke_all")]
    pub(crate) offer: Option<String>,
    /// How long the link is valid, such as 30m, 12h or 7d.
    #[arg(long = "for", value_name = "TIME", default_value = "24h", value_parser = crate::args::duration::parse)]
    pub(crate) lifetime: Duration,
    /// Revoke all links to this machine's offers and disconnect their visitors.
    #[arg(long, conflicts_with = "offer")]
    pub(crate) revoke_all: bool,
}

/// `meetpoint publish`.
#[derive(Debug, Args)]
// The flags of the server may stand before and after the subcommand.
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct PublishingArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: Option<PublishingCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PublishingCommand {
    /// List the public addresses and who may publish. This is the default.
    List,
    /// Grant a machine permission to publish offers.
    ///
    /// The grant can also apply to all machines that use a particular join token. It replaces any
    /// previous grant for the same machine or token.
    Allow {
        /// Name or ID of a machine that has joined, or `token:ID` for a join token.
        #[arg(value_name = "MACHINE")]
        publisher: String,
        /// Address that the machine may use in addition to OFFER-MACHINE.
        ///
        /// This can be a subdomain of the server's public domain, a full domain name, or a port.
        /// The first label of a name may contain a `*` wildcard. Can be repeated. By default, the
        /// machine may use any available subdomain or public port.
        #[arg(long = "address", value_name = "ADDRESS", value_delimiter = ',')]
        addresses: Vec<AddressPattern>,
        /// Maximum number of addresses per machine.
        ///
        /// Defaults to 10.
        #[arg(long, value_name = "N")]
        max_addresses: Option<NonZeroU32>,
        /// Maximum number of concurrent visitor requests and connections per machine.
        ///
        /// Defaults to 4096.
        #[arg(long, value_name = "N")]
        max_connections: Option<NonZeroU32>,
    },
    /// Revoke permission to publish.
    ///
    /// The addresses published under the grant are removed, and their visitors are disconnected.
    Deny {
        /// Name or ID of a machine, or `token:ID` for a join token.
        #[arg(value_name = "MACHINE")]
        publisher: String,
    },
    /// Release an address held by an offline machine.
    ///
    /// Another machine can then claim the address.
    #[command(alias = "release")]
    Remove {
        /// Full domain name, subdomain or port to release.
        address: Address,
    },
}

/// An offer to publish: `OFFER` or `OFFER=ADDRESS`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Published {
    pub(crate) offer: String,
    pub(crate) address: Option<Address>,
}

impl FromStr for Published {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (offer, address) =
            text.split_once('=').map_or((text, None), |(offer, address)| (offer, Some(address)));
        // Refuse an option in place of the address: read as a host name, it would leave the offer
        // unprotected.
        if let Some(option) = address.filter(|_| text.parse::<PublishedWith>().is_ok()) {
            return Err(format!(
                "{option:?} is an option, not an address; use --publish {offer} --publish-with {text}"
            ));
        }
        let address = address.map(str::parse).transpose().map_err(|error| format!("{error}"))?;
        Ok(Self { offer: super::node::name(offer.trim())?, address })
    }
}

impl fmt::Display for Published {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.offer)?;
        self.address.iter().try_for_each(|address| write!(f, "={address}"))
    }
}

/// An option of a published offer: `OFFER=OPTION`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublishedWith {
    pub(crate) offer: String,
    pub(crate) option: PublishOption,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PublishOption {
    /// The absolute path of the file with the password.
    Password(PathBuf),
    Links,
    Sealed,
    Passthrough,
    Https,
    ProxyProtocol,
    Host(String),
    Limit(NonZeroU32),
}

impl FromStr for PublishedWith {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const EXPECTED: &str = "expected OFFER=OPTION, where OPTION is password-file:FILE, links, sealed, \
                                passthrough, https, proxy-protocol, host:NAME or limit:N";
        let (offer, option) = text.split_once('=').ok_or(EXPECTED)?;
        let (word, value) = option.split_once(':').unwrap_or((option, ""));
        let option = match (word.trim().to_ascii_lowercase().as_str(), value) {
            ("links", "") => PublishOption::Links,
            ("sealed", "") => PublishOption::Sealed,
            ("passthrough", "") => PublishOption::Passthrough,
            ("https", "") => PublishOption::Https,
            ("proxy-protocol", "") => PublishOption::ProxyProtocol,
            (_, "") => return Err(EXPECTED.to_owned()),
            ("password-file", file) => {
                // A shell does not expand `~` in the middle of a word.
                let in_home = file.strip_prefix("~/").and_then(|rest| Some(home()?.join(rest)));
                PublishOption::Password(
                    absolute(in_home.unwrap_or_else(|| file.into())).map_err(|error| error.to_string())?,
                )
            }
            ("host", host) if host.parse::<hyper::http::uri::Authority>().is_ok() => {
                PublishOption::Host(host.to_owned())
            }
            ("limit", count) => {
                PublishOption::Limit(count.parse().map_err(|_| "invalid limit: expected a positive integer")?)
            }
            _ => return Err(EXPECTED.to_owned()),
        };
        Ok(Self { offer: super::node::name(offer.trim())?, option })
    }
}

impl fmt::Display for PublishedWith {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}=", self.offer)?;
        match &self.option {
            PublishOption::Password(file) => write!(f, "password-file:{}", file.display()),
            PublishOption::Links => f.write_str("links"),
            PublishOption::Sealed => f.write_str("sealed"),
            PublishOption::Passthrough => f.write_str("passthrough"),
            PublishOption::Https => f.write_str("https"),
            PublishOption::ProxyProtocol => f.write_str("proxy-protocol"),
            PublishOption::Host(host) => write!(f, "host:{host}"),
            PublishOption::Limit(count) => write!(f, "limit:{count}"),
        }
    }
}
