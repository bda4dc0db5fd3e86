//! Loads the relay keys (secrets and static users) from the registry.

use std::sync::Arc;

use meetpoint_proto::stun::REALM;
use meetpoint_relay::RelayKeys;
use meetpoint_turn::{Secret, Secrets, User, Users};
use sqlx::SqliteConnection;
use tracing::error;

use super::ServiceError;
use crate::store::relay::{self, SecretRow, UserRow};
use crate::store::relay_limits;
use crate::util::random;

/// Keys that accept no credentials, for the time before the registry is read. `announces_hashes` lets clients send a hash instead of a
/// static user's name.
pub(crate) fn closed(announces_hashes: bool) -> Result<RelayKeys, ServiceError> {
    let secrets = Secrets::new(vec![Secret::new(random::text()?.as_bytes())?])?;
    let users = if announces_hashes { Users::default().announcing_hashes() } else { Users::default() };
    Ok(RelayKeys { secrets, users, restrictions: Arc::default() })
}

/// These keys with the secrets and users of a registry. A new registry has none yet.
pub(crate) async fn read(
    keys: &RelayKeys,
    registry: &mut SqliteConnection,
) -> Result<RelayKeys, ServiceError> {
    let (_, secrets) = sound_secrets(relay::secrets(&mut *registry).await?);
    if secrets.is_empty() {
        return Ok(keys.clone());
    }
    let restrictions = if relay_limits::exist(registry).await? {
        Arc::new(relay_limits::restrictions(registry).await?)
    } else {
        Arc::default()
    };
    let users = relay::users(registry).await?;
    let users = keys.users.with(users.iter().filter_map(user).collect())?;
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

pub(super) fn user(row: &UserRow) -> Option<User> {
    let user = User::new(&row.name, REALM, row.keys.clone());
    user.inspect_err(|error| error!(name = row.name, %error, "skipping invalid static relay user")).ok()
}
