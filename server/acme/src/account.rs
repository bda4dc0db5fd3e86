//! Creates the key of an ACME account, and binds it to an external account if the certificate
//! authority requires one (RFC 8555, section 7.3.4).

use std::fmt;

use instant_acme::{Account, ExternalAccountKey, NewAccount};
use rcgen::KeyPair;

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

/// Returns the name under which the account's key is stored. Each binding has its own account.
pub(crate) fn vault_entry(binding: Option<&AccountBinding>) -> String {
    match binding {
        Some(binding) => format!("{VAULT_ENTRY} {}", binding.id),
        None => VAULT_ENTRY.to_owned(),
    }
}

/// Returns a new account key in PEM format.
///
/// With a binding, this also registers the account. The caller must store the key, because some
/// authorities accept a binding only once.
pub(crate) async fn create_key(directory: &str, binding: Option<&AccountBinding>) -> Result<String, Failure> {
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
