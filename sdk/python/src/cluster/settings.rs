//! The settings of a member by their names, which are those of the functions of [`Builder`].

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use meetpoint::sources::{Dns, FixedSeeds, Mdns};
use meetpoint_cluster::{Builder, Cluster, Config};

use crate::futures::Exception;

/// The member with these settings.
pub(super) fn builder(name: String, settings: Vec<(String, String)>) -> Result<Builder, Exception> {
    let secrets = settings.iter().filter(|(name, _)| name == "secret").map(|(_, secret)| secret.clone());
    let builder = Cluster::builder(name).secrets(secrets.collect::<Vec<_>>());
    let builder = match heartbeat(&settings)? {
        Some(config) => builder.config(config),
        None => builder,
    };

    settings.into_iter().try_fold(builder, |builder, (name, value)| with(builder, &name, value))
}

fn heartbeat(settings: &[(String, String)]) -> Result<Option<Config>, Exception> {
    let (mut interval, mut misses) = Config::HEARTBEAT;
    let mut is_set = false;

    for (name, value) in settings {
        match name.as_str() {
            "heartbeat_interval" => {
                let seconds: f64 = parse(name, value)?;
                if !(0.001..=3_600.0).contains(&seconds) {
                    return Err(invalid(name, value, "expected between 0.001 and 3600 seconds"));
                }
                interval = Duration::from_secs_f64(seconds);
            }
            "heartbeat_misses" => misses = parse(name, value)?,
            _ => continue,
        }
        is_set = true;
    }

    Ok(is_set.then(|| Config::heartbeat(interval, misses)))
}

fn parse<T: FromStr<Err: Display>>(name: &str, value: &str) -> Result<T, Exception> {
    value.parse().map_err(|error| invalid(name, value, error))
}

fn invalid(name: &str, value: &str, reason: impl Display) -> Exception {
    Exception::new("StartError", format_args!("invalid {name} {value:?}: {reason}"))
}

fn with(builder: Builder, name: &str, value: String) -> Result<Builder, Exception> {
    Ok(match name {
        "seed" => builder.seed(value),
        // A member that has a source, even an empty one, founds no cluster.
        "server" => builder.source(FixedSeeds::default()).node(|node| node.server(value)),
        "join_token" => builder.join_token(value),
        "host" => builder.host(value),
        "port" => builder.port(parse(name, &value)?),
        "seeds_of" => builder.source(Dns::new(value).map_err(|error| Exception::new("StartError", error))?),
        "mdns" if value == "true" => builder.source(Mdns),
        "data" => builder.data(value),
        "temporary_data" if value == "true" => builder.temporary_data(),
        "key_file" => builder.node(|node| node.key_file(value)),
        // The secrets and the heartbeat are set already. Python's signature allows no other names.
        _ => builder,
    })
}
