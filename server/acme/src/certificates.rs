//! Orders, stores and renews the certificates for a set of host names.
//!
//! Only configured names are ordered, never a name that a TLS client requests.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::account::{AccountBinding, AccountKey};
use crate::challenges::{Challenges, is_validation};
use crate::name::HostName;
use crate::order::{Issued, Order, OrderError, OrderErrorKind, PendingOrder};
use crate::plan::{Attempt, Plan, Record};
use crate::{renewal, x509};

/// The default ACME directory.
pub const LETS_ENCRYPT: &str = instant_acme::LetsEncrypt::Production.url();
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
    /// The external account, for an authority that requires one.
    pub binding: Option<AccountBinding>,
    /// Whether the ingress has a port for plain HTTP, at which an authority can validate too.
    pub has_http: bool,
    /// The operator's certificate. Its names are not ordered.
    pub given: Option<GivenCertificate>,
    /// The name whose given certificate a trusted proxy gets if it sends no server name, as nginx does by default.
    pub default_name: Option<HostName>,
    /// The settings for [`Certificates::set_own_names`].
    pub own: Option<OwnSettings>,
    /// The table from which the listeners respond to validations.
    pub challenges: Challenges,
}

/// Sends a name and its key authorization to the other servers that a validation may reach.
pub type ShareChallenge = Box<dyn Fn(&HostName, &str) -> BoxFuture<'static, ()> + Send + Sync>;

/// The settings for the host names of the server itself.
pub struct OwnSettings {
    /// The server's private key in PEM format. Nodes pin it, so every certificate must use it.
    pub key: String,
    /// Whether the server responds to HTTP-01 challenges.
    pub has_http: bool,
    /// Whether to try HTTP-01 before TLS-ALPN-01.
    pub prefers_http: bool,
    /// Called before each validation.
    pub share: Option<ShareChallenge>,
}

#[derive(Default)]
struct Names {
    own: BTreeSet<HostName>,
    published: BTreeSet<HostName>,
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

/// The certificates of a server, a seed or a publishing node.
pub struct Certificates {
    settings: CertificateSettings,
    vault: Box<dyn Vault>,
    account_key: AccountKey,
    plan: Mutex<Plan>,
    keys: Mutex<HashMap<HostName, Arc<CertifiedKey>>>,
    names: Mutex<Names>,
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
        let account_key = AccountKey::new(settings.binding.clone(), &stored);

        let own_key = settings.own.as_ref().map(|own| own.key.as_str());
        let mut plan = Plan::new(settings.directory.clone());
        let mut keys = HashMap::new();
        for (name, mut record) in records(stored) {
            let usable = record.issued.as_ref().and_then(|issued| issued.load(own_key).ok());
            record.issued.take_if(|_| usable.is_none());
            keys.extend(usable.map(|key| (name.clone(), key)));
            plan.restore(unix_s(), name, record);
        }

        Arc::new(Self {
            settings,
            vault,
            account_key,
            plan: Mutex::new(plan),
            keys: Mutex::new(keys),
            names: Mutex::default(),
            names_changed: Notify::new(),
            changes: watch::Sender::default(),
        })
    }

    /// Sets the published names. Each of their certificates has a separate key.
    pub fn set_names(&self, mut published: BTreeSet<HostName>) {
        published.retain(|name| self.given(name).is_none());
        self.update_names(|names| names.published = published);
    }

    /// Sets the server's own names. Their certificates use [`OwnSettings::key`].
    pub fn set_own_names(&self, own: BTreeSet<HostName>) {
        self.update_names(|names| names.own = own);
    }

    fn update_names(&self, update: impl FnOnce(&mut Names)) {
        let mut names = self.names.lock();
        update(&mut names);

        let mut plan = self.plan.lock();
        for name in &names.own {
            plan.require_fixed_key(name);
        }
        if plan.set_names(&names.own | &names.published) {
            self.names_changed.notify_one();
        }
    }

    /// Returns the settings for `name` if it is one of the server's own names.
    fn own(&self, name: &HostName) -> Option<&OwnSettings> {
        if self.names.lock().own.contains(name) { self.settings.own.as_ref() } else { None }
    }

    /// The state of a name's certificate.
    #[must_use]
    pub fn status(&self, name: &HostName) -> CertificateStatus {
        if self.own(name).is_none() && self.given(name).is_some() {
            return CertificateStatus { is_ready: true, ..CertificateStatus::default() };
        }
        self.plan.lock().status(unix_s(), name)
    }

    /// Changes when an order has ended, and at least once a minute.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns all certificates that were obtained from a certificate authority.
    #[must_use]
    pub fn issued(&self) -> HashMap<HostName, Arc<CertifiedKey>> {
        self.keys.lock().clone()
    }

    fn given(&self, name: &HostName) -> Option<Arc<CertifiedKey>> {
        self.settings.given.as_ref().and_then(|given| given(name))
    }

    /// The certificate for a handshake without a server name.
    #[must_use]
    pub fn unnamed(&self) -> Option<Arc<CertifiedKey>> {
        self.given(self.settings.default_name.as_ref()?)
    }

    fn find(&self, name: &HostName) -> Option<Arc<CertifiedKey>> {
        self.given(name).or_else(|| self.keys.lock().get(name).cloned())
    }

    /// Whether there is a certificate for a name. Waits for one whose first order is under way.
    pub async fn wait_for(&self, name: &HostName) -> bool {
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

    /// Returns the pending challenges.
    #[must_use]
    pub fn challenges(&self) -> &Challenges {
        &self.settings.challenges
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
                while let Some(attempt) = plan.start_next(now_s, MAX_ORDERS_AT_ONCE) {
                    work.push(Box::pin(self.order(attempt)));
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

    async fn order(&self, Attempt { name, is_fallback, pending }: Attempt) {
        // The time of the attempt is stored first, so that a server that keeps restarting does not exhaust the authority's limits.
        self.save(name.clone()).await;

        let (has_http, prefers_http) = match self.own(&name) {
            Some(own) => (own.has_http, own.prefers_http),
            None => (self.settings.has_http, false),
        };
        let by_http = pending.as_ref().map_or(is_fallback != prefers_http, |order| order.by_http) && has_http;
        let outcome = timeout(ORDER_TIMEOUT, self.issue(&name, by_http, pending)).await;
        let outcome = outcome
            .unwrap_or_else(|_| Err("timed out waiting for the certificate authority".to_owned().into()));

        // A slow authority may still validate an interrupted order.
        if !outcome.as_ref().is_err_and(|error| error.kind == OrderErrorKind::Interrupted) {
            self.challenges().remove(&name);
        }

        match outcome {
            Ok(issued) => {
                info!(%name, "certificate issued");
                self.plan.lock().succeeded(unix_s(), &name, issued);
            }
            Err(mut error) => {
                warn!(%name, error = error.text, "failed to order certificate; will retry");
                if error.kind == OrderErrorKind::Unreachable && !has_http {
                    // There is no other port to try.
                    error.kind = OrderErrorKind::Rejected;
                }
                self.plan.lock().failed(unix_s(), &name, error);
            }
        }
        self.save(name).await;
    }

    async fn issue(
        &self,
        name: &HostName,
        by_http: bool,
        pending: Option<PendingOrder>,
    ) -> Result<Issued, OrderError> {
        let directory = self.settings.directory.as_deref().unwrap_or_default();
        let account_key = self.account_key.get(directory, &*self.vault).await?;
        let replaces = self.plan.lock().issued(name).and_then(|issued| x509::identifier(&issued.chain));
        let own = self.own(name);
        let store = |order| -> BoxFuture<'_, ()> {
            self.plan.lock().placed(name, order);
            Box::pin(self.save(name.clone()))
        };
        let order = Order {
            directory,
            is_bound: self.settings.binding.is_some(),
            account_key,
            name,
            fixed_key: own.map(|own| own.key.as_str()),
            challenges: self.challenges(),
            share: own.and_then(|own| own.share.as_ref()),
            by_http,
            replaces,
            pending,
            store: &store,
        };
        let issued = order.place().await?;
        let loaded = issued.load(order.fixed_key);
        let loaded = loaded.map_err(|text| OrderError { kind: OrderErrorKind::Rejected, ..text.into() })?;
        self.keys.lock().insert(name.clone(), loaded);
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
        if is_validation(&hello) {
            return self.challenges().tls_response(&hello);
        }

        let Some(name) = hello.server_name() else { return self.unnamed() };
        self.find(&name.parse().ok()?)
    }
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}

/// Loads the certificates for the server's own key from the entries of a [`Vault`].
#[must_use]
pub fn stored_certificates(
    stored: Vec<(String, String)>,
    own_key: &str,
) -> HashMap<HostName, Arc<CertifiedKey>> {
    let load = |(name, record): (HostName, Record)| {
        let issued = record.issued.filter(|issued| issued.key.is_none())?;
        Some((name, issued.load(Some(own_key)).ok()?))
    };
    records(stored).filter_map(load).collect()
}

fn records(stored: Vec<(String, String)>) -> impl Iterator<Item = (HostName, Record)> {
    stored.into_iter().filter_map(|(name, text)| {
        Some((HostName::parse_or_ip(&name).ok()?, serde_json::from_str(&text).ok()?))
    })
}

fn unix_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
