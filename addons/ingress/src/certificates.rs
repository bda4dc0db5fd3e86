//! The certificates of public names: the operator's own, and those that are ordered by ACME and renewed.
//!
//! Only the names given to [`Certificates::set_names`] are ordered, never one that a visitor asks for.

mod acme;
mod client;
mod plan;
mod renewal;

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rcgen::KeyPair;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::sync::{Notify, OnceCell, watch};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::address::HostName;
use acme::{Challenge, Issued, OrderError};
use plan::{Plan, Record};

/// The default ACME directory.
pub const LETS_ENCRYPT: &str = instant_acme::LetsEncrypt::Production.url();
/// The protocol of a TLS-ALPN-01 validation (RFC 8737, section 6.2).
pub(crate) const ACME_PROTOCOL: &[u8] = b"acme-tls/1";
/// The name of the ACME account's key in the [`Vault`]. No host name has a space.
const ACCOUNT_ENTRY: &str = "account key";
const MAX_ORDERS_AT_ONCE: usize = 4;
const ORDER_TIMEOUT: Duration = Duration::from_secs(180);
/// How long a visitor's handshake waits for a name's first certificate.
const FIRST_CERTIFICATE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest sleep. Renewals follow the wall clock, which goes on while a machine sleeps.
const MAX_SLEEP_S: u64 = 60;

/// The URL of an authority's ACME directory, or `off`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcmeDirectory(Option<String>);

impl AcmeDirectory {
    /// The URL; `None` if no certificates are ordered.
    #[must_use]
    pub fn url(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

impl FromStr for AcmeDirectory {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.trim() {
            off if off.eq_ignore_ascii_case("off") => Ok(Self(None)),
            url if url.starts_with("https://") && url.parse::<hyper::Uri>().is_ok() => {
                Ok(Self(Some(url.to_owned())))
            }
            _ => Err("expected the https:// URL of an ACME directory, or `off`"),
        }
    }
}

/// Returns the operator's certificate, if that is valid for a name.
pub type GivenCertificate = Box<dyn Fn(&HostName) -> Option<Arc<CertifiedKey>> + Send + Sync>;

/// The sources of certificates.
#[derive(Default)]
pub struct CertificateSettings {
    /// The URL of the ACME directory; `None` if nothing is ordered.
    pub directory: Option<String>,
    /// Whether the ingress has a port for plain HTTP, at which an authority can validate too.
    pub has_http: bool,
    /// The operator's certificate. Its names are not ordered.
    pub given: Option<GivenCertificate>,
    /// The name whose given certificate a trusted proxy gets if it sends no server name, as nginx does by default.
    pub default_name: Option<HostName>,
    /// A name whose certificate has to be for this key, in PEM.
    pub fixed_key: Option<(HostName, String)>,
}

/// The durable place of certificates and keys: texts by name.
pub trait Vault: Send + Sync {
    /// Stores an entry, or removes it.
    fn save<'a>(&'a self, name: &'a str, text: Option<String>) -> BoxFuture<'a, io::Result<()>>;
}

/// The state of a name's certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateStatus {
    /// Whether there is one.
    pub is_ready: bool,
    /// When the ordered certificate expires, in seconds since 1970.
    pub not_after_s: Option<u64>,
    /// Why the last order has failed, or none is possible.
    pub error: Option<String>,
    /// Whether orders have failed repeatedly, by each way of validation.
    pub keeps_failing: bool,
}

/// The certificates of an ingress.
pub struct Certificates {
    settings: CertificateSettings,
    vault: Box<dyn Vault>,
    /// The ACME account key, in PEM.
    account_key: OnceCell<String>,
    plan: Mutex<Plan>,
    keys: Mutex<HashMap<HostName, Arc<CertifiedKey>>>,
    challenges: Mutex<HashMap<HostName, Challenge>>,
    names_changed: Notify,
    changes: watch::Sender<()>,
}

impl Certificates {
    /// The certificates in `stored`, which has the entries of `vault`. An unusable entry is ordered again.
    #[must_use]
    pub fn new(
        settings: CertificateSettings,
        stored: Vec<(String, String)>,
        vault: Box<dyn Vault>,
    ) -> Arc<Self> {
        let account_key = stored.iter().find(|(name, _)| name == ACCOUNT_ENTRY).map(|(_, key)| key.clone());
        let account_key = OnceCell::new_with(account_key.filter(|key| KeyPair::from_pem(key).is_ok()));
        let (mut plan, mut keys) = (Plan::new(settings.directory.clone()), HashMap::new());
        for (name, text) in stored {
            let (Ok(name), Ok(mut record)) = (name.parse(), serde_json::from_str::<Record>(&text)) else {
                continue;
            };
            let usable =
                record.issued.as_ref().and_then(|issued| issued.load(fixed_key(&settings, &name)).ok());
            record.issued.take_if(|_| usable.is_none());
            keys.extend(usable.map(|key| (name.clone(), key)));
            plan.restore(unix_s(), name, record);
        }
        let (plan, keys) = (Mutex::new(plan), Mutex::new(keys));
        let (challenges, names_changed, changes) = Default::default();
        Arc::new(Self { settings, vault, account_key, plan, keys, challenges, names_changed, changes })
    }

    /// Sets the names that need a certificate.
    pub fn set_names(&self, mut names: BTreeSet<HostName>) {
        names.retain(|name| fixed_key(&self.settings, name).is_some() || self.given(name).is_none());
        if self.plan.lock().set_names(names) {
            self.names_changed.notify_one();
        }
    }

    /// The state of a name's certificate.
    #[must_use]
    pub fn status(&self, name: &HostName) -> CertificateStatus {
        if self.given(name).is_some() {
            return CertificateStatus { is_ready: true, ..CertificateStatus::default() };
        }
        self.plan.lock().status(unix_s(), name)
    }

    /// Changes when an order has ended, and at least once a minute.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// The certificate that was ordered for a name.
    #[must_use]
    pub fn ordered(&self, name: &HostName) -> Option<Arc<CertifiedKey>> {
        self.keys.lock().get(name).cloned()
    }

    fn given(&self, name: &HostName) -> Option<Arc<CertifiedKey>> {
        self.settings.given.as_ref().and_then(|given| given(name))
    }

    /// The certificate for a handshake without a server name.
    pub(crate) fn unnamed(&self) -> Option<Arc<CertifiedKey>> {
        self.given(self.settings.default_name.as_ref()?)
    }

    fn find(&self, name: &HostName) -> Option<Arc<CertifiedKey>> {
        self.given(name).or_else(|| self.ordered(name))
    }

    /// Whether there is a certificate for a name. Waits for one whose first order is under way.
    pub(crate) async fn wait_for(&self, name: &HostName) -> bool {
        let mut changes = self.changes();
        let ordered = async {
            while self.find(name).is_none() && self.plan.lock().is_first_order(name) {
                // The wait can't fail, because the channel's sender outlives it.
                let _ = changes.changed().await;
            }
        };
        let _ = timeout(FIRST_CERTIFICATE_TIMEOUT, ordered).await;
        self.find(name).is_some()
    }

    /// The answer to an HTTP-01 validation (RFC 8555, section 8.3).
    pub(crate) fn http_answer(&self, name: &HostName, token: &str) -> Option<String> {
        match self.challenges.lock().get(name)? {
            Challenge::Http { token: own, answer } if own == token => Some(answer.clone()),
            _ => None,
        }
    }

    /// Orders and renews certificates, and removes expired ones, until it is dropped.
    pub async fn run(&self) -> std::convert::Infallible {
        let mut work: FuturesUnordered<BoxFuture<'_, ()>> = FuturesUnordered::new();
        loop {
            let now_s = unix_s();
            let sleep_s = {
                let mut plan = self.plan.lock();
                for name in plan.take_expired(now_s) {
                    self.keys.lock().remove(&name);
                    work.push(Box::pin(self.save(name)));
                }
                while let Some((name, attempt)) = plan.start_next(now_s, MAX_ORDERS_AT_ONCE) {
                    work.push(Box::pin(self.order(name, attempt)));
                }
                if let Some((name, chain)) = plan.start_query(now_s) {
                    work.push(Box::pin(self.query_renewal(name, chain)));
                }
                plan.next_due_s(now_s).map_or(MAX_SLEEP_S, |due_s| (due_s - now_s).min(MAX_SLEEP_S))
            };
            self.changes.send_replace(());
            tokio::select! {
                () = self.names_changed.notified() => {}
                Some(()) = work.next() => {}
                () = sleep(Duration::from_secs(sleep_s)) => {}
            }
        }
    }

    async fn query_renewal(&self, name: HostName, chain: String) {
        let advice = renewal::ask(self.settings.directory.as_deref().unwrap_or_default(), &chain).await;
        let advice = advice
            .inspect_err(|error| debug!(%name, %error, "failed to fetch certificate renewal information"))
            .ok();
        if advice.as_ref().is_some_and(|advice| advice.renewal_s <= unix_s()) {
            info!(%name, "certificate authority requested immediate renewal");
        }
        self.plan.lock().advised(unix_s(), &name, &chain, advice);
    }

    async fn order(&self, name: HostName, attempt: usize) {
        // The time of the attempt is stored first, so that a server that keeps restarting does not exhaust the authority's limits.
        self.save(name.clone()).await;
        let by_http = self.settings.has_http && attempt % 2 == 1;
        let issued = timeout(ORDER_TIMEOUT, self.issue(&name, by_http)).await;
        self.challenges.lock().remove(&name);
        match issued
            .unwrap_or_else(|_| Err("timed out waiting for the certificate authority".to_owned().into()))
        {
            Ok(issued) => {
                info!(%name, "certificate issued");
                self.plan.lock().succeeded(unix_s(), &name, issued);
            }
            Err(error) => {
                warn!(%name, error = error.text, "failed to order certificate; will retry");
                self.plan.lock().failed(unix_s(), &name, error);
            }
        }
        self.save(name).await;
    }

    async fn issue(&self, name: &HostName, by_http: bool) -> Result<Issued, OrderError> {
        let account_key = self.account_key.get_or_try_init(async || {
            let key = KeyPair::generate().map_err(|error| error.to_string())?.serialize_pem();
            let saved = self.vault.save(ACCOUNT_ENTRY, Some(key.clone())).await;
            saved.map(|()| key).map_err(|error| format!("failed to store the ACME account key: {error}"))
        });
        let replaces = self.plan.lock().issued(name).and_then(|issued| renewal::identifier(&issued.chain));
        let order = acme::Order {
            directory: self.settings.directory.as_deref().unwrap_or_default(),
            account_key: account_key.await?,
            name,
            fixed_key: fixed_key(&self.settings, name),
            by_http,
            replaces,
        };
        let issued =
            order.place(|challenge| drop(self.challenges.lock().insert(name.clone(), challenge))).await?;
        self.keys.lock().insert(name.clone(), issued.load(order.fixed_key)?);
        Ok(issued)
    }

    /// Writes a name's record to the vault, or removes it there if it has none.
    async fn save(&self, name: HostName) {
        let text = self.plan.lock().record(&name).and_then(|record| serde_json::to_string(record).ok());
        if let Err(error) = self.vault.save(name.as_str(), text).await {
            warn!(%name, %error, "failed to store certificate; it will be ordered again after a restart");
        }
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let Some(name) = hello.server_name() else { return self.unnamed() };
        let name = name.parse().ok()?;
        if !hello.alpn().is_some_and(|mut offered| offered.any(|protocol| protocol == ACME_PROTOCOL)) {
            return self.find(&name);
        }
        match self.challenges.lock().get(&name)? {
            Challenge::Tls(certificate) => Some(Arc::clone(certificate)),
            Challenge::Http { .. } => None,
        }
    }
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}

fn fixed_key<'a>(settings: &'a CertificateSettings, name: &HostName) -> Option<&'a str> {
    settings.fixed_key.as_ref().filter(|(fixed, _)| fixed == name).map(|(_, key)| key.as_str())
}

pub(crate) fn unix_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
