//! Finds out whether a server would start, without changing anything.
//!
//! This runs the checks of a real start. It also works beside a running server with the same data
//! directory, whose lock and ports will be free once that server is restarted.

use futures_util::future::BoxFuture;

use super::start::{DAMAGE_ADVICE, check_standalone, decide};
use super::{Server, StartError};
use crate::addons;
use crate::config::data_dir::{DataDir, files, is_unfinished};
use crate::config::{ServeConfig, secrets};
use crate::lifecycle::last_start;
use crate::net::addresses::AddressWatch;
use crate::net::identity::Identity;
use crate::net::ports;
use crate::service::api_tokens;
use crate::store;

impl Server {
    /// Checks that a standalone or replicated server would start with this configuration.
    ///
    /// # Errors
    /// Returns the [`StartError`] with which the start would fail.
    pub fn check(config: &ServeConfig) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            let data = DataDir::inspect(&config.data)?;
            check_registry(config, &data).await?;
            check_keys(config, &data)?;
            addons::check(config)?;

            let addresses = AddressWatch::start(config).await?.now();
            let needed = ports::needed(config, &addresses.relay);
            let running = data.is_in_use().then(|| last_start::ports(data.path()));
            // A server of an earlier release has not recorded its ports, so it may have any of them.
            ports::check(&needed, |port| match &running {
                Some(Some(held)) => held.iter().any(|held| held.overlaps(port)),
                Some(None) => true,
                None => false,
            })
            .await?;

            decide(config, config.http, addresses.external).await?;
            Ok(())
        })
    }
}

async fn check_registry(config: &ServeConfig, data: &DataDir) -> Result<(), StartError> {
    if config.raft.is_none() {
        check_standalone(data.path())?;
    }

    // The start would first complete an interrupted restore, which replaces the registry.
    let registry = data.file(files::REGISTRY);
    if registry.exists() && !is_unfinished(data.path()) {
        store::check_at_start(&registry, DAMAGE_ADVICE).await?;
        store::check_not_newer(&registry).await?;
    }
    Ok(())
}

fn check_keys(config: &ServeConfig, data: &DataDir) -> Result<(), StartError> {
    let identity = match &config.tls {
        Some(files) => Some(Identity::load(files)?),
        None if data.file(files::TLS_KEY).exists() => Some(Identity::load_or_make(data)?),
        None => None,
    };

    if let Some(identity) = identity {
        secrets::join_token(config, data, identity.fingerprint())?;
    }
    secrets::seed_key(data)?;
    secrets::credential_secret(data)?;
    Ok(api_tokens::check(config, data)?)
}
