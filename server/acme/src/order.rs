//! One order of a certificate from an ACME authority (RFC 8555), validated by TLS-ALPN-01 (RFC 8737) or HTTP-01.
//!
//! An order outlives the attempt that placed it. If a request fails or the authority is slow, the
//! next attempt resumes the order, because authorities limit the number of issued certificates.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType, Identifier, Key,
    NewOrder, OrderStatus, Problem, RetryPolicy,
};
use meetpoint_io::tls::Validity;
use meetpoint_io::tls::crypto_provider;
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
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

/// The profile that Let's Encrypt requires for IP addresses.
const SHORT_LIVED_PROFILE: &str = "shortlived";

pub(crate) type Failure = Box<dyn Error + Send + Sync>;

/// The reason why an order has failed.
pub(crate) struct OrderError {
    pub(crate) text: String,
    /// The delay that the authority has asked for.
    pub(crate) retry_after_s: Option<u64>,
    pub(crate) kind: OrderErrorKind,
}

/// What a failure means for the next attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OrderErrorKind {
    /// The order may still succeed, so it must be resumed.
    Interrupted,
    /// The validation did not reach this server, so another port may work.
    Unreachable,
    /// The order has failed for another reason.
    Rejected,
}

/// A failure after which the order cannot be resumed.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct Rejection {
    text: String,
    kind: OrderErrorKind,
}

impl Rejection {
    fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), kind: OrderErrorKind::Rejected }
    }
}

/// An order whose certificate has not been downloaded yet.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PendingOrder {
    url: String,
    /// The certificate's private key, in PEM; `None` if it is kept elsewhere.
    pub(crate) key: Option<String>,
    /// Whether the order is validated by HTTP-01.
    pub(crate) by_http: bool,
}

impl std::fmt::Debug for PendingOrder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PendingOrder").field("url", &self.url).finish_non_exhaustive()
    }
}

impl From<String> for OrderError {
    fn from(text: String) -> Self {
        Self { text, retry_after_s: None, kind: OrderErrorKind::Interrupted }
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
            Ok(CertifiedKey::from_der(chain, key, &crypto_provider())?)
        };
        load().map(Arc::new).map_err(|error| format!("failed to load the certificate: {error}"))
    }
}

pub(crate) struct Order<'a> {
    pub(crate) directory: &'a str,
    /// The account key, in PEM. The authority finds or creates the account by it.
    pub(crate) account_key: &'a str,
    /// Whether the account was registered with an external account binding.
    pub(crate) is_bound: bool,
    pub(crate) name: &'a HostName,
    pub(crate) fixed_key: Option<&'a str>,
    pub(crate) by_http: bool,
    pub(crate) challenges: &'a Challenges,
    pub(crate) share: Option<&'a ShareChallenge>,
    /// The certificate that is renewed. Authorities exempt such an order from their limits.
    pub(crate) replaces: Option<CertificateIdentifier<'static>>,
    /// The order of an earlier attempt.
    pub(crate) pending: Option<PendingOrder>,
    /// Stores a new order, so that it can be resumed even after a restart.
    pub(crate) store: &'a (dyn Fn(PendingOrder) -> BoxFuture<'a, ()> + Sync),
}

impl Order<'_> {
    /// Obtains the certificate.
    pub(crate) async fn place(&self) -> Result<Issued, OrderError> {
        let client = Client::new().await.map_err(|error| error.to_string())?;
        self.try_place(&client).await.map_err(|error| OrderError {
            text: error.to_string(),
            retry_after_s: client.retry_after_s(),
            kind: error.downcast_ref().map_or(OrderErrorKind::Interrupted, |Rejection { kind, .. }| *kind),
        })
    }

    async fn account(&self, client: &Client) -> Result<Account, Failure> {
        let key = PrivatePkcs8KeyDer::from_pem_slice(self.account_key.as_bytes())?;
        let key = (Key::from_pkcs8_der(key.clone_key())?, key.into());
        let builder = Account::builder_with_http(Box::new(client.clone()));
        let directory = self.directory.to_owned();

        let found = if self.is_bound {
            builder.from_key(key, directory).await
        } else {
            builder.create_from_key(key, directory).await
        };
        match found {
            Ok((account, _)) => Ok(account),
            Err(instant_acme::Error::Api(problem))
                if error_type(&problem) == Some("externalAccountRequired") =>
            {
                Err("the certificate authority requires external account binding; on a server or seed, \
                     set --acme-eab-id and --acme-eab-key-file"
                    .into())
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn try_place(&self, client: &Client) -> Result<Issued, Failure> {
        let account = self.account(client).await?;

        let (mut order, key) = match self.resume(&account).await? {
            Some(resumed) => resumed,
            None => self.begin(&account, client).await?,
        };
        if matches!(order.state().status, OrderStatus::Pending | OrderStatus::Invalid) {
            self.validate(&mut order).await?;
        }
        if order.state().status == OrderStatus::Ready {
            let signer = KeyPair::from_pem(key.as_deref().or(self.fixed_key).unwrap_or_default())?;
            let request = parameters(self.name)?.serialize_request(&signer)?;
            order.finalize_csr(request.der()).await.map_err(classify)?;
        }

        let chain = order.poll_certificate(&POLLING).await.map_err(classify)?;
        let certificate = CertificateDer::from_pem_slice(chain.as_bytes()).ok();
        let Some(Validity { not_before_s, not_after_s }) = certificate.as_ref().and_then(Validity::of) else {
            return Err(Rejection::new("the issued certificate is malformed").into());
        };
        Ok(Issued { chain, key, directory: self.directory.to_owned(), not_before_s, not_after_s })
    }

    /// Returns the order of an earlier attempt and its key, unless that order has failed or expired.
    async fn resume(
        &self,
        account: &Account,
    ) -> Result<Option<(instant_acme::Order, Option<String>)>, Failure> {
        let Some(pending) = &self.pending else { return Ok(None) };

        let mut order = match account.order(pending.url.clone()).await {
            Err(instant_acme::Error::Api(problem)) if is_permanent(&problem) => return Ok(None),
            outcome => outcome?,
        };
        if order.state().status == OrderStatus::Invalid {
            return Ok(None);
        }

        info!(name = %self.name, "resuming certificate order");
        Ok(Some((order, pending.key.clone())))
    }

    /// Places a new order. Also returns its key, unless that is the fixed one.
    async fn begin(
        &self,
        account: &Account,
        client: &Client,
    ) -> Result<(instant_acme::Order, Option<String>), Failure> {
        info!(name = %self.name, account = account.id(), "ordering certificate");
        let order = self.new_order(account, client).await?;

        let key = match self.fixed_key {
            Some(_) => None,
            None => Some(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_pem()),
        };
        (self.store)(PendingOrder { url: order.url().to_owned(), key: key.clone(), by_http: self.by_http })
            .await;
        Ok((order, key))
    }

    async fn new_order(
        &self,
        account: &Account,
        client: &Client,
    ) -> Result<instant_acme::Order, instant_acme::Error> {
        let ip = self.name.ip();
        let names = [ip.map_or_else(|| Identifier::Dns(self.name.to_string()), Identifier::Ip)];
        let is_short_lived =
            ip.is_some() && account.profiles().any(|profile| profile.name == SHORT_LIVED_PROFILE);
        let request = || {
            let request = NewOrder::new(&names);
            if is_short_lived { request.profile(SHORT_LIVED_PROFILE) } else { request }
        };

        if let Some(former) = self.replaces.clone() {
            let order = account.new_order(&request().replaces(former)).await;
            // An authority may not know the field, or count the certificate as replaced by an order that has broken off.
            if order.is_ok() || client.retry_after_s().is_some() {
                return order;
            }
        }
        account.new_order(&request()).await
    }

    async fn validate(&self, order: &mut instant_acme::Order) -> Result<(), Failure> {
        self.answer_challenges(order).await?;

        match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => Ok(()),
            Ok(_) => Err(self.why_invalid(order, None).await.into()),
            Err(instant_acme::Error::Api(problem))
                if order.state().error.is_some() || is_permanent(&problem) =>
            {
                Err(self.why_invalid(order, Some(problem)).await.into())
            }
            Err(error) => {
                Err(format!("the certificate authority has not finished validation: {error}").into())
            }
        }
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
            let mut challenge = authorization
                .challenge(kind)
                .ok_or(Rejection { text: missing, kind: OrderErrorKind::Unreachable })?;

            let key_authorization = challenge.key_authorization().as_str().to_owned();
            self.challenges.insert(self.name.clone(), key_authorization.clone())?;
            if let Some(share) = self.share {
                share(self.name, &key_authorization).await;
            }

            if challenge.status != ChallengeStatus::Pending {
                continue;
            }
            match challenge.set_ready().await {
                // A quick authority reports a failed validation already in this response.
                Err(instant_acme::Error::Api(problem)) if is_permanent(&problem) => {
                    return Err(self.explain(&problem).into());
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }

    /// The authority's reason, which it gives with the challenge and not with the order.
    async fn why_invalid(&self, order: &mut instant_acme::Order, of_order: Option<Problem>) -> Rejection {
        let mut of_challenge = None;
        if let Some(Ok(mut authorization)) = order.authorizations().next().await
            && let Ok(state) = authorization.refresh().await
        {
            of_challenge = state.challenges.iter().find_map(|challenge| challenge.error.clone());
        }

        match of_challenge.or(of_order) {
            Some(problem) => self.explain(&problem),
            None => Rejection::new("the certificate authority rejected the order without giving a reason"),
        }
    }

    /// Cause and remedy for an error type of RFC 8555, section 6.7.
    fn explain(&self, problem: &Problem) -> Rejection {
        let name = self.name;
        let mut kind = OrderErrorKind::Rejected;
        let cause = match error_type(problem) {
            Some("caa") => format!(
                "a CAA record for {name} does not allow this certificate authority or account; update \
                 the record"
            ),
            Some("dns") => {
                format!("the certificate authority failed to resolve {name}; check its DNS records")
            }
            Some("connection" | "tls" | "unauthorized" | "incorrectResponse") => {
                kind = OrderErrorKind::Unreachable;
                format!(
                    "the certificate authority could not reach this server at {name} on port {}; check \
                     your {}",
                    self.port(),
                    if name.ip().is_some() { "firewall" } else { "DNS records and firewall" }
                )
            }
            _ => format!("the certificate authority refused to validate {name}"),
        };

        let text = format!("{cause} ({})", problem.detail.as_deref().unwrap_or("no reason given"));
        Rejection { text, kind }
    }

    fn port(&self) -> u16 {
        if self.by_http { 80 } else { 443 }
    }
}

fn error_type(problem: &Problem) -> Option<&str> {
    problem.r#type.as_deref()?.rsplit(':').next()
}

/// Returns `false` if repeating the request may succeed.
fn is_permanent(problem: &Problem) -> bool {
    !matches!(error_type(problem), Some("serverInternal" | "rateLimited" | "badNonce"))
        && problem.status.is_none_or(|status| status < 500)
}

fn classify(error: instant_acme::Error) -> Failure {
    match &error {
        instant_acme::Error::Api(problem) if is_permanent(problem) => {
            Rejection::new(error.to_string()).into()
        }
        _ => error.into(),
    }
}

pub(crate) fn parameters(name: &HostName) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new([name.to_string()])?;
    parameters.distinguished_name = DistinguishedName::new();
    Ok(parameters)
}
