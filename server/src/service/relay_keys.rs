//! Loads the relay keys (secrets and static users) from the registry.

use std::sync::Arc;

use meetpoint_proto::stun::REALM;
use meetpoint_relay::RelayKeys;
use meetpoint_turn::{Secret, Secrets, User, Users};
use sqlx::SqliteConnection;
use tracing::{error, info};

use super::ServiceError;
use crate::config::ServeConfig;
use crate::store::relay::{self, SecretRow, UserRow};
use crate::store::relay_limits::{self, RestrictionUpdate};
use crate::util::random;

/// An empty list of static users with the configured realm and username anonymity.
pub(crate) fn no_users(config: &ServeConfig) -> Users {
    let users = Users::default().in_realm(&config.relay_auth.realm);
    let announces_hashes = config.relay.as_ref().is_some_and(|relay| relay.username_anonymity);
    if announces_hashes { users.announcing_hashes() } else { users }
}

/// Reminds the operator that a stored password only works in the realm in which it was set. The
/// registry does not record that realm.
pub(super) fn log_realm(users: &Users) {
    if users.realm() != REALM && !users.as_slice().is_empty() {
        info!(
            realm = users.realm(),
            "if you added static relay users before setting this --relay-realm, set their passwords \
             again with `meetpoint relay users set`"
        );
    }
}

/// Keys that accept no credentials, for the time before the registry is read. `users` comes from
/// [`no_users`].
pub(crate) fn closed(users: Users) -> Result<RelayKeys, ServiceError> {
    let secrets = Secrets::new(vec![Secret::new(random::text()?.as_bytes())?])?;
    Ok(RelayKeys { secrets, users, restrictions: Arc::default() })
}

/// These keys with the secrets and users of a registry. A new registry has none yet.
///
/// If `changed_users` is given, the restrictions of all other users are taken from `keys`.
pub(crate) async fn read(
    keys: &RelayKeys,
    registry: &mut SqliteConnection,
    changed_users: Option<&[String]>,
) -> Result<RelayKeys, ServiceError> {
    let mut restrictions = Arc::clone(&keys.restrictions);
    if !relay_limits::exist(registry).await? {
        restrictions = Arc::default();
    } else if let Some(users) = changed_users {
        RestrictionUpdate::read(registry, users).await?.apply(Arc::make_mut(&mut restrictions));
    } else {
        restrictions = Arc::new(relay_limits::restrictions(registry).await?);
    }

    let (_, secrets) = sound_secrets(relay::secrets(&mut *registry).await?);
    if secrets.is_empty() {
        return Ok(RelayKeys { restrictions, ..keys.clone() });
    }

    let users = relay::users(registry).await?;
    let users = keys.users.with(users.iter().filter_map(|row| user(row, keys.users.realm())).collect())?;
    Ok(RelayKeys { secrets: Secrets::new(secrets)?, users, restrictions })
}

/// The valid secrets among the rows. Damaged ones are logged and skipped.
pub(super) fn sound_secrets(rows: Vec<SecretRow>) -> (Vec<SecretRow>, Vec<Secret>) {
    let sound = rows.into_iter().filter_map(|row| match Secret::new(row.secret.as_bytes()) {
        Ok(secret) => Some((row, secret)),
        Err(error) => {
            error!(%error, "registry is corrupt; skipping relay_secrets row with id = {}", row.id);
            None
        }
    });
    sound.unzip()
}

pub(super) fn user(row: &UserRow, realm: &str) -> Option<User> {
    let user = User::new(&row.name, realm, row.keys.clone());
    user.inspect_err(|error| error!(name = row.name, %error, "skipping invalid static relay user")).ok()
}
