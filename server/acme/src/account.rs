//! Creates and stores the key of an ACME account, and binds it to an external account if the
//! certificate authority requires one (RFC 8555, section 7.3.4).

use std::fmt;

use instant_acme::{Account, ExternalAccountKey, NewAccount};
use rcgen::KeyPair;
use tokio::sync::OnceCell;

use crate::certificates::Vault;
use crate::client::Client;
use crate::order::Failure;

/// The name of the account's key in the vault. It cannot be a host name, because it has a space.
const VAULT_ENTRY: &str = "account key";

/// The credentials that a certificate authority has issued for external account binding.
#[derive(Clone)]
pub struct AccountBinding {
    /// The key identifier.
    pub id: String,
    /// The decoded HMAC key.
    pub key: Vec<u8>,
}

impl fmt::Debug for AccountBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccountBinding").field("id", &self.id).finish_non_exhaustive()
    }
}

/// The key of the ACME account, in PEM format.
pub(crate) struct AccountKey {
    binding: Option<AccountBinding>,
    key: OnceCell<String>,
    /// Initialized when the vault contains the key.
    stored: OnceCell<()>,
}

impl AccountKey {
    /// Uses the key among the vault's `entries`, if there is a valid one.
    pub(crate) fn new(binding: Option<AccountBinding>, entries: &[(String, String)]) -> Self {
        let entry = vault_entry(binding.as_ref());
        let key = entries.iter().find(|(name, key)| *name == entry && KeyPair::from_pem(key).is_ok());

        Self {
            binding,
            key: OnceCell::new_with(key.map(|(_, key)| key.clone())),
            stored: OnceCell::new_with(key.is_some().then_some(())),
        }
    }

    /// Returns the key, after creating and storing it if necessary.
    ///
    /// If storing fails, the next call retries with the same key, because some authorities accept a
    /// binding only once.
    pub(crate) async fn get(&self, directory: &str, vault: &dyn Vault) -> Result<&str, String> {
        let binding = self.binding.as_ref();
        let key = self.key.get_or_try_init(|| create_key(directory, binding)).await;
        let key = key.map_err(|error| error.to_string())?;

        let entry = vault_entry(binding);
        let stored = self.stored.get_or_try_init(|| vault.save(&entry, Some(key.clone()))).await;
        stored.map_err(|error| format!("failed to store the ACME account key: {error}"))?;

        Ok(key)
    }
}

/// Returns the name under which the account's key is stored. Each binding has its own account.
fn vault_entry(binding: Option<&AccountBinding>) -> String {
    match binding {
        Some(binding) => format!("{VAULT_ENTRY} {}", binding.id),
        None => VAULT_ENTRY.to_owned(),
    }
}

/// Returns a new account key in PEM format. With a binding, this also registers the account.
async fn create_key(directory: &str, binding: Option<&AccountBinding>) -> Result<String, Failure> {
    let Some(binding) = binding else {
        return Ok(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_pem());
    };

    let request = NewAccount { contact: &[], terms_of_service_agreed: true, only_return_existing: false };
    let external = ExternalAccountKey::new(binding.id.clone(), &binding.key);
    let builder = Account::builder_with_http(Box::new(Client::new().await?));
    let created = builder.create(&request, directory.to_owned(), Some(&external)).await;
    let (_, credentials) = created.map_err(|error| {
        format!(
            "failed to register an ACME account: {error}; check --acme-directory, --acme-eab-id and \
             --acme-eab-key-file"
        )
    })?;

    Ok(KeyPair::try_from(credentials.private_key())?.serialize_pem())
}

#[cfg(test)]
mod tests {
    use std::io;

    use futures_util::future::BoxFuture;
    use parking_lot::Mutex;

    use super::*;

    /// Records every attempt to save a key, and fails the first one.
    #[derive(Default)]
    struct BrieflyFull(Mutex<Vec<String>>);

    impl Vault for BrieflyFull {
        fn save<'a>(&'a self, _: &'a str, text: Option<String>) -> BoxFuture<'a, io::Result<()>> {
            let mut attempts = self.0.lock();
            attempts.extend(text);

            let result = if attempts.len() == 1 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) };
            Box::pin(std::future::ready(result))
        }
    }

    #[tokio::test]
    async fn a_key_that_could_not_be_stored_is_not_replaced() {
        let vault = BrieflyFull::default();
        let account = AccountKey::new(None, &[]);

        assert!(account.get("", &vault).await.unwrap_err().contains("failed to store"));
        let key = account.get("", &vault).await.unwrap();
        assert_eq!(account.get("", &vault).await.unwrap(), key);

        assert_eq!(*vault.0.lock(), [key, key]);
    }
}
