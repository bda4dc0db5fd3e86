//! One order of a certificate from an ACME authority (RFC 8555), validated by TLS-ALPN-01 (RFC 8737) or HTTP-01.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use instant_acme::{
    Account, AuthorizationStatus, ChallengeType, Identifier, Key, NewOrder, OrderStatus, RetryPolicy,
};
use meetpoint_io::tls::Validity;
use rcgen::{CertificateParams, CustomExtension, DistinguishedName, KeyPair};
use rustls::crypto::ring::{default_provider, sign};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Serialize};
use tracing::info;

use super::client::Client;
use crate::address::HostName;

/// How the authority is asked whether it has validated, and whether it has issued.
const POLLING: RetryPolicy = RetryPolicy::new()
    .initial_delay(Duration::from_millis(200))
    .backoff(1.5)
    .timeout(Duration::from_secs(90));

type Failure = Box<dyn Error + Send + Sync>;

/// A certificate from an authority.
#[derive(Serialize, Deserialize)]
pub(super) struct Issued {
    /// In PEM.
    pub(super) chain: String,
    /// In PEM; `None` for a key that is kept elsewhere.
    pub(super) key: Option<String>,
    pub(super) directory: String,
    pub(super) not_before_s: u64,
    pub(super) not_after_s: u64,
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issued").field("not_after_s", &self.not_after_s).finish_non_exhaustive()
    }
}

impl Issued {
    /// The certificate for TLS. It fails if the certificate is not for `fixed_key`.
    pub(super) fn load(&self, fixed_key: Option<&str>) -> Result<Arc<CertifiedKey>, String> {
        let load = || -> Result<_, Failure> {
            let chain = CertificateDer::pem_slice_iter(self.chain.as_bytes()).collect::<Result<_, _>>()?;
            let key = PrivateKeyDer::from_pem_slice(
                fixed_key.or(self.key.as_deref()).unwrap_or_default().as_bytes(),
            )?;
            Ok(CertifiedKey::from_der(chain, key, &default_provider())?)
        };
        load().map(Arc::new).map_err(|error| format!("the certificate can't be used: {error}"))
    }
}

/// The door's answer to an authority's validation.
pub(super) enum Challenge {
    Tls(Arc<CertifiedKey>),
    Http { token: String, answer: String },
}

pub(super) struct Order<'a> {
    pub(super) directory: &'a str,
    /// In PEM. The authority finds the account by it, or makes one.
    pub(super) account_key: &'a str,
    pub(super) name: &'a HostName,
    pub(super) fixed_key: Option<&'a str>,
    pub(super) by_http: bool,
}

impl Order<'_> {
    /// Gets the certificate. `present` makes the door answer the validation.
    pub(super) async fn place(&self, present: impl Fn(Challenge)) -> Result<Issued, String> {
        self.try_place(present).await.map_err(|error| error.to_string())
    }

    async fn try_place(&self, present: impl Fn(Challenge)) -> Result<Issued, Failure> {
        let account_key = PrivatePkcs8KeyDer::from_pem_slice(self.account_key.as_bytes())?;
        let account_key = (Key::from_pkcs8_der(account_key.clone_key())?, account_key.into());
        let builder = Account::builder_with_http(Box::new(Client::new().await?));
        let (account, _) = builder.create_from_key(account_key, self.directory.to_owned()).await?;
        info!(name = %self.name, account = account.id(), "ordering a certificate");
        let mut order = account.new_order(&NewOrder::new(&[Identifier::Dns(self.name.to_string())])).await?;
        self.answer_challenges(&mut order, present).await?;
        match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => {}
            outcome => return Err(self.why_invalid(&mut order, outcome.err()).await.into()),
        }
        let key = self.fixed_key.map_or_else(KeyPair::generate, KeyPair::from_pem)?;
        order.finalize_csr(self.parameters()?.serialize_request(&key)?.der()).await?;
        let chain = order.poll_certificate(&POLLING).await?;
        let validity = Validity::of(&CertificateDer::from_pem_slice(chain.as_bytes())?);
        let Validity { not_before_s, not_after_s } =
            validity.ok_or("the authority's certificate is never valid")?;
        let key = self.fixed_key.is_none().then(|| key.serialize_pem());
        Ok(Issued { chain, key, directory: self.directory.to_owned(), not_before_s, not_after_s })
    }

    async fn answer_challenges(
        &self,
        order: &mut instant_acme::Order,
        present: impl Fn(Challenge),
    ) -> Result<(), Failure> {
        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            if authorization.status != AuthorizationStatus::Pending {
                continue;
            }
            let kind = if self.by_http { ChallengeType::Http01 } else { ChallengeType::TlsAlpn01 };
            let missing = format!("the authority does not validate at port {}", self.port());
            let mut challenge = authorization.challenge(kind).ok_or(missing)?;
            let answer = challenge.key_authorization();
            present(match self.by_http {
                true => {
                    Challenge::Http { token: challenge.token.clone(), answer: answer.as_str().to_owned() }
                }
                false => Challenge::Tls(self.challenge_certificate(answer.digest().as_ref())?),
            });
            challenge.set_ready().await?;
        }
        Ok(())
    }

    /// The authority's reason, which it gives with the challenge and not with the order.
    async fn why_invalid(
        &self,
        order: &mut instant_acme::Order,
        error: Option<instant_acme::Error>,
    ) -> String {
        let mut detail = None;
        if let Some(Ok(mut authorization)) = order.authorizations().next().await
            && let Ok(state) = authorization.refresh().await
        {
            detail = state.challenges.iter().find_map(|challenge| challenge.error.as_ref()?.detail.clone());
        }
        let detail =
            detail.or(error.map(|error| error.to_string())).unwrap_or_else(|| "no reason given".to_owned());
        format!(
            "the authority has not found this server at {}, port {}; check DNS and firewall ({detail})",
            self.name,
            self.port()
        )
    }

    fn port(&self) -> u16 {
        if self.by_http { 80 } else { 443 }
    }

    fn parameters(&self) -> Result<CertificateParams, rcgen::Error> {
        let mut parameters = CertificateParams::new([self.name.to_string()])?;
        parameters.distinguished_name = DistinguishedName::new();
        Ok(parameters)
    }

    fn challenge_certificate(&self, digest: &[u8]) -> Result<Arc<CertifiedKey>, Failure> {
        let (key, mut parameters) = (KeyPair::generate()?, self.parameters()?);
        parameters.custom_extensions = vec![CustomExtension::new_acme_identifier(digest)];
        let signer = sign::any_ecdsa_type(&PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
        // `CertifiedKey::from_der` would refuse the critical extension.
        Ok(Arc::new(CertifiedKey::new(vec![parameters.self_signed(&key)?.into()], signer)))
    }
}
