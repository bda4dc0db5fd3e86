//! One order of a certificate from an ACME authority (RFC 8555), validated by TLS-ALPN-01 (RFC 8737) or HTTP-01.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeType, Identifier, Key, NewOrder,
    OrderStatus, Problem, RetryPolicy,
};
use meetpoint_io::tls::Validity;
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Serialize};
use tracing::info;

use crate::certificates::ShareChallenge;
use crate::challenges::Challenges;
use crate::client::Client;
use crate::name::HostName;

/// How the authority is asked whether it has validated, and whether it has issued.
const POLLING: RetryPolicy = RetryPolicy::new()
    .initial_delay(Duration::from_millis(200))
    .backoff(1.5)
    .timeout(Duration::from_secs(90));

pub(crate) type Failure = Box<dyn Error + Send + Sync>;

/// The reason why an order has failed.
pub(crate) struct OrderError {
    pub(crate) text: String,
    /// The delay that the authority has asked for.
    pub(crate) retry_after_s: Option<u64>,
}

impl From<String> for OrderError {
    fn from(text: String) -> Self {
        Self { text, retry_after_s: None }
    }
}

/// A certificate from an authority.
#[derive(Serialize, Deserialize)]
pub(crate) struct Issued {
    /// The certificate chain, in PEM.
    pub(crate) chain: String,
    /// The private key, in PEM; `None` if it is kept elsewhere.
    pub(crate) key: Option<String>,
    pub(crate) directory: String,
    pub(crate) not_before_s: u64,
    pub(crate) not_after_s: u64,
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issued").field("not_after_s", &self.not_after_s).finish_non_exhaustive()
    }
}

impl Issued {
    /// Loads the certificate. If it was stored without a key, it must match `fixed_key`.
    pub(crate) fn load(&self, fixed_key: Option<&str>) -> Result<Arc<CertifiedKey>, String> {
        let load = || -> Result<_, Failure> {
            let chain = CertificateDer::pem_slice_iter(self.chain.as_bytes()).collect::<Result<_, _>>()?;
            let key = PrivateKeyDer::from_pem_slice(
                self.key.as_deref().or(fixed_key).unwrap_or_default().as_bytes(),
            )?;
            Ok(CertifiedKey::from_der(chain, key, &default_provider())?)
        };
        load().map(Arc::new).map_err(|error| format!("failed to load the certificate: {error}"))
    }
}

pub(crate) struct Order<'a> {
    pub(crate) directory: &'a str,
    /// The account key, in PEM. The authority finds or creates the account by it.
    pub(crate) account_key: &'a str,
    pub(crate) name: &'a HostName,
    pub(crate) fixed_key: Option<&'a str>,
    pub(crate) by_http: bool,
    pub(crate) challenges: &'a Challenges,
    pub(crate) share: Option<&'a ShareChallenge>,
    /// The certificate that is renewed. Authorities exempt such an order from their limits.
    pub(crate) replaces: Option<CertificateIdentifier<'static>>,
}

impl Order<'_> {
    /// Obtains the certificate.
    pub(crate) async fn place(&self) -> Result<Issued, OrderError> {
        let client = Client::new().await.map_err(|error| error.to_string())?;
        let placed = self.try_place(&client).await;
        placed.map_err(|error| OrderError { text: error.to_string(), retry_after_s: client.retry_after_s() })
    }

    async fn try_place(&self, client: &Client) -> Result<Issued, Failure> {
        let account_key = PrivatePkcs8KeyDer::from_pem_slice(self.account_key.as_bytes())?;
        let account_key = (Key::from_pkcs8_der(account_key.clone_key())?, account_key.into());
        let builder = Account::builder_with_http(Box::new(client.clone()));
        let (account, _) = builder.create_from_key(account_key, self.directory.to_owned()).await?;
        info!(name = %self.name, account = account.id(), "ordering certificate");
        let mut order = self.begin(&account, client).await?;
        self.answer_challenges(&mut order).await?;
        match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => {}
            outcome => return Err(self.why_invalid(&mut order, outcome.err()).await.into()),
        }
        let key = self.fixed_key.map_or_else(KeyPair::generate, KeyPair::from_pem)?;
        order.finalize_csr(parameters(self.name)?.serialize_request(&key)?.der()).await?;
        let chain = order.poll_certificate(&POLLING).await?;
        let validity = Validity::of(&CertificateDer::from_pem_slice(chain.as_bytes())?);
        let Validity { not_before_s, not_after_s } =
            validity.ok_or("the issued certificate has an invalid validity period")?;
        let key = self.fixed_key.is_none().then(|| key.serialize_pem());
        Ok(Issued { chain, key, directory: self.directory.to_owned(), not_before_s, not_after_s })
    }

    async fn begin(
        &self,
        account: &Account,
        client: &Client,
    ) -> Result<instant_acme::Order, instant_acme::Error> {
        let names = [Identifier::Dns(self.name.to_string())];
        if let Some(former) = self.replaces.clone() {
            let order = account.new_order(&NewOrder::new(&names).replaces(former)).await;
            // An authority may not know the field, or count the certificate as replaced by an order that has broken off.
            if order.is_ok() || client.retry_after_s().is_some() {
                return order;
            }
        }
        account.new_order(&NewOrder::new(&names)).await
    }

    async fn answer_challenges(&self, order: &mut instant_acme::Order) -> Result<(), Failure> {
        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            if authorization.status != AuthorizationStatus::Pending {
                continue;
            }
            let kind = if self.by_http { ChallengeType::Http01 } else { ChallengeType::TlsAlpn01 };
            let missing = format!(
                "the certificate authority offered no challenge type that works on port {}",
                self.port()
            );
            let mut challenge = authorization.challenge(kind).ok_or(missing)?;

            let key_authorization = challenge.key_authorization().as_str().to_owned();
            self.challenges.insert(self.name.clone(), key_authorization.clone())?;
            if let Some(share) = self.share {
                share(self.name, &key_authorization).await;
            }

            match challenge.set_ready().await {
                // A quick authority reports a failed validation already in this response.
                Err(instant_acme::Error::Api(problem)) => return Err(self.explain(&problem).into()),
                outcome => outcome?,
            }
        }
        Ok(())
    }

    /// The authority's reason, which it gives with the challenge and not with the order.
    async fn why_invalid(
        &self,
        order: &mut instant_acme::Order,
        error: Option<instant_acme::Error>,
    ) -> String {
        let mut problem = None;
        if let Some(Ok(mut authorization)) = order.authorizations().next().await
            && let Ok(state) = authorization.refresh().await
        {
            problem = state.challenges.iter().find_map(|challenge| challenge.error.clone());
        }
        match (problem, error) {
            (Some(problem), _) | (None, Some(instant_acme::Error::Api(problem))) => self.explain(&problem),
            (None, Some(error)) => format!("the certificate authority did not finish validation: {error}"),
            (None, None) => "the certificate authority rejected the order without giving a reason".to_owned(),
        }
    }

    /// Cause and remedy for an error type of RFC 8555, section 6.7.
    fn explain(&self, problem: &Problem) -> String {
        let name = self.name;
        let cause = match problem.r#type.as_deref().and_then(|kind| kind.rsplit(':').next()) {
            Some("caa") => format!(
                "a CAA record for {name} does not allow this certificate authority or account; update \
                 the record"
            ),
            Some("dns") => {
                format!("the certificate authority failed to resolve {name}; check its DNS records")
            }
            Some("connection" | "tls" | "unauthorized" | "incorrectResponse") => format!(
                "the certificate authority could not reach this server at {name} on port {}; check \
                 your DNS records and firewall",
                self.port()
            ),
            _ => format!("the certificate authority refused to validate {name}"),
        };
        format!("{cause} ({})", problem.detail.as_deref().unwrap_or("no reason given"))
    }

    fn port(&self) -> u16 {
        if self.by_http { 80 } else { 443 }
    }
}

pub(crate) fn parameters(name: &HostName) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new([name.to_string()])?;
    parameters.distinguished_name = DistinguishedName::new();
    Ok(parameters)
}
