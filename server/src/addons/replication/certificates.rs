//! Automatic certificates on a follower, which responds to the leader's challenges and loads the
//! issued certificates from its copy of the registry.

use std::io;
use std::path::Path;

use futures_util::FutureExt as _;
use meetpoint_acme::{Challenges, stored_certificates};
use meetpoint_io::tasks::Tasks;
use meetpoint_raft::ProcessResponse;
use tracing::warn;

use crate::addons::Sockets;
use crate::config::{ConfigError, ServeConfig};
use crate::net::challenge_listener::ChallengeListener;
use crate::net::identity::Identity;
use crate::run::acme;
use crate::store;

/// Starts the listener for HTTP-01 challenges, which runs regardless of which server leads.
pub(super) fn start(
    config: &ServeConfig,
    addons: &Sockets,
    identity: &Identity,
    tasks: &Tasks,
) -> Result<Challenges, ConfigError> {
    let listener = ChallengeListener::bind(config, addons.public_addrs()[1])?;
    acme::log_mode(config, addons.terminates_tls());
    identity.automatic().set_names(config.acme_names());

    let challenges = identity.automatic().challenges.clone();
    let run = tasks.stop().run_until_cancelled_owned(listener.run(challenges.clone()));
    tasks.spawn_essential("ACME listener", run.map(drop));
    Ok(challenges)
}

/// Accepts a challenge from the leader, in the form `NAME/KEY_AUTHORIZATION`.
pub(super) fn accept_challenge(challenges: &Challenges, text: &str) -> io::Result<ProcessResponse> {
    let (name, key_authorization) = text.split_once('/').ok_or(io::ErrorKind::InvalidData)?;
    challenges.insert(
        meetpoint_acme::HostName::parse_or_ip(name).map_err(io::Error::other)?,
        key_authorization.to_owned(),
    )?;
    Ok(ProcessResponse { status: 200, media_type: String::new(), body: Vec::new() })
}

/// Makes the listeners use the certificates in the registry.
pub(super) async fn load(registry: &Path, identity: &Identity) {
    if let Err(error) = try_load(registry, identity).await {
        warn!(%error, "failed to reload automatic certificates; keeping the previous ones");
    }
}

async fn try_load(registry: &Path, identity: &Identity) -> io::Result<()> {
    let registry = store::peek(registry, "certificates").await.map_err(io::Error::other)?;
    let Some(mut registry) = registry else { return Ok(()) };

    let stored = store::certificates::all(&mut registry).await.map_err(io::Error::other)?;
    let key = identity.private_key_pem().map_err(io::Error::other)?;
    identity.set_issued(stored_certificates(stored, &key));
    Ok(())
}
