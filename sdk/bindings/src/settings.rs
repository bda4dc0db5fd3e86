//! Configures a node from name-value pairs.
//!
//! Each setting is named after the corresponding [`Builder`] method.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use meetpoint::{Builder, NodeKey};

use crate::failure::{Failure, Kind};

/// Longest time that a setting can have: a year.
const MAX_SECONDS: f64 = 365.0 * 24.0 * 3600.0;

/// A node's settings from pairs of a name and a value. Those that [`Builder`] takes several times may be repeated here too. Times
/// are seconds, as in `2.5`; `metadata` is `KEY=VALUE`; `insecure_http` is `true` or `false`.
///
/// # Errors
/// [`Kind::Argument`] names the setting that does not exist, [`Kind::Start`] one that can't be read. [`Builder::start`] checks the others.
pub fn builder<'a>(settings: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Builder, Failure> {
    let mut builder = Builder::default();
    let mut needs_name = true;

    for (name, value) in settings {
        // With a credential, peers find the node by its name, so the program must choose one.
        needs_name &= match name {
            "name" => value.is_empty(),
            "join_token" | "cluster_secret" | "membership" => false,
            _ => true,
        };
        builder = with(builder, name, value)?;
    }

    if needs_name {
        let random = NodeKey::ephemeral().map_err(|error| wrong("name", error))?.id().to_string();
        builder = builder.name(format!("node-{random:.12}"));
    }
    Ok(builder)
}

/// A new secret key, as the setting `key` takes it.
///
/// # Errors
/// [`Kind::Start`] if the system gives no randomness.
pub fn new_key() -> Result<String, Failure> {
    NodeKey::ephemeral().map(|key| key.to_pem()).map_err(|error| wrong("key", error))
}

/// Returns the `linger` setting, which the bindings also apply to their own write queues.
pub(crate) fn linger(settings: &[(&str, &str)]) -> Result<Option<Duration>, Failure> {
    let setting = settings.iter().rfind(|(name, _)| *name == "linger");
    setting.map(|(name, value)| seconds(name, value)).transpose()
}

fn with(builder: Builder, name: &str, value: &str) -> Result<Builder, Failure> {
    Ok(match name {
        "server" => builder.server(value),
        "seed" => builder.seed(value),
        "cluster" => builder.cluster(value),
        "name" => builder.name(value),
        "join_token" => builder.join_token(value),
        "cluster_secret" => builder.cluster_secret(value),
        "membership" => builder.membership(value),
        "fingerprint" => builder.fingerprint(read(name, value)?),
        "root_certificates" => builder.root_certificates(value),
        "trust_issuer" => builder.trust_issuer(value),
        "trust_peer" => {
            let (peer, id) = value.split_once('=').ok_or_else(|| wrong(name, "expected NAME=ID"))?;
            builder.trust_peer(peer, read(name, id)?)
        }
        "post_quantum" => builder.post_quantum(read(name, value)?),
        "capability" => builder.capability(value),
        "datacenter" => builder.datacenter(value),
        "rack" => builder.rack(value),
        "metadata" => {
            let (key, value) = value.split_once('=').ok_or_else(|| wrong(name, "expected KEY=VALUE"))?;
            builder.metadata(key, value)
        }
        "key" => builder.key(NodeKey::from_pem(value).map_err(|error| wrong(name, error))?),
        "key_file" => builder.key_file(value),
        "node_addr" => builder.node_addr(read(name, value)?),
        "udp_addr" => builder.udp_addr(read(name, value)?),
        "network_type" => builder.network_type(read(name, value)?),
        "expect_network" => builder.expect_network(read(name, value)?),
        "insecure_http" => builder.insecure_http(read(name, value)?),
        "start_timeout" => builder.start_timeout(seconds(name, value)?),
        "give_up_after" => builder.give_up_after(seconds(name, value)?),
        "proxy" => builder.proxy(value),
        "port_mapping" => builder.port_mapping(read(name, value)?),
        "relay_only" => builder.relay_only(read(name, value)?),
        "dormant" => builder.dormant(read(name, value)?),
        "path_loss_timeout" => builder.path_loss_timeout(seconds(name, value)?),
        "linger" => builder.linger(seconds(name, value)?),
        "receive_budget" => builder.receive_budget(read(name, value)?),
        "receive_budget_per_peer" => builder.receive_budget_per_peer(read(name, value)?),
        "datagram_max_age" => builder.datagram_max_age(seconds(name, value)?),
        "detours" => builder.detours(seconds(name, value)?),
        "listen" => builder.listen(value),
        "protocol" => builder.protocol(value),
        "max_peers" => builder.max_peers(read(name, value)?),
        "max_streams" => builder.max_streams(read(name, value)?),
        "queue_connections" => builder.queue_connections(read(name, value)?),
        _ => return Err(Failure::new(Kind::Argument, format_args!("unknown setting {name:?}"))),
    })
}

fn wrong(name: &str, reason: impl Display) -> Failure {
    Failure::new(Kind::Start, format_args!("{name}: {reason}"))
}

fn read<T: FromStr<Err: Display>>(name: &str, value: &str) -> Result<T, Failure> {
    value.trim().parse().map_err(|error| wrong(name, error))
}

fn seconds(name: &str, value: &str) -> Result<Duration, Failure> {
    let seconds: f64 = read(name, value)?;
    if !(0.0..=MAX_SECONDS).contains(&seconds) {
        return Err(wrong(name, "expected a duration in seconds, between 0 and one year"));
    }
    Ok(Duration::from_secs_f64(seconds))
}
