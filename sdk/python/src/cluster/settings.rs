//! The settings of a member by their names, which are those of the functions of [`Builder`].

use meetpoint::sources::FixedSeeds;
use meetpoint_cluster::{Builder, Cluster};

use crate::futures::Exception;

/// The member with these settings.
pub(super) fn builder(name: String, settings: Vec<(String, String)>) -> Result<Builder, Exception> {
    let secrets = settings.iter().filter(|(name, _)| name == "secret").map(|(_, secret)| secret.clone());
    let builder = Cluster::builder(name).secrets(secrets.collect::<Vec<_>>());
    settings.into_iter().try_fold(builder, |builder, (name, value)| with(builder, &name, value))
}

fn with(builder: Builder, name: &str, value: String) -> Result<Builder, Exception> {
    Ok(match name {
        "seed" => builder.seed(value),
        // A member that has a source, even an empty one, founds no cluster.
        "server" => builder.source(FixedSeeds::default()).node(|node| node.server(value)),
        "join_token" => builder.join_token(value),
        "host" => builder.host(value),
        "port" => {
            let port = value.parse();
            builder.port(port.map_err(|error| {
                Exception::new("StartError", format_args!("invalid port {value:?}: {error}"))
            })?)
        }
        "data" => builder.data(value),
        "temporary_data" if value == "true" => builder.temporary_data(),
        "key_file" => builder.node(|node| node.key_file(value)),
        // The secrets are set already. Python's signature allows no other names.
        _ => builder,
    })
}
