//! Handles management requests for the local relay.
//!
//! Requests come either from the leader of this deployment, or from a *guest*, which is another
//! server that uses this machine as a seed.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_acme::HostName;
use meetpoint_broker::RelayAccess;
use meetpoint_relay::RelayHandle;
use meetpoint_turn::{Load, Restrictions, SecretId, UserTimes, user_presence};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::messages::{Location, PSEUDONYM_LEN, Part, Request, Session, Status, WebAccess};
use super::{refusals, web_access};
use crate::config::ServeConfig;
use crate::net::addresses::AddressWatch;
use crate::net::identity::Identity;
use crate::relay::ListenAddrs;
use crate::telemetry::metrics::process::free_bytes;
use crate::util::page::MAX_LIMIT;

/// How long a report waits for the disk. A relay works without one.
const DISK_TIMEOUT: Duration = Duration::from_millis(250);
/// The revocations of one guest, and its exhausted quotas.
const MAX_RESTRICTIONS: usize = 1 << 18;

/// Answers for this machine's relay.
#[derive(Clone)]
pub(crate) struct Responder {
    relay: RelayHandle,
    /// Locked while the disk is asked, so that a hung one takes only one thread.
    data: Arc<Mutex<PathBuf>>,
    region: Option<String>,
    /// The quota of allocations at the start. A status without one means that the relay drains.
    initial_limit: u32,
    listen_addrs: ListenAddrs,
    addresses: AddressWatch,
    identity: Arc<Identity>,
    own_names: Vec<HostName>,
    acme_names: Vec<HostName>,
    /// The part of [`Self::web_access`] that only depends on the configuration.
    web: WebAccess,
}

/// Answers one link of a home server, about the allocations that were made with its credentials.
pub(crate) struct GuestResponder {
    responder: Responder,
    unreported: Vec<(String, [u64; 2])>,
    restrictions: Restrictions,
}

impl Responder {
    pub(crate) fn new(
        config: &ServeConfig,
        identity: &Arc<Identity>,
        relay: &RelayHandle,
        listen_addrs: &ListenAddrs,
        addresses: &AddressWatch,
    ) -> Self {
        Self {
            relay: relay.clone(),
            data: Arc::new(Mutex::new(config.data.clone())),
            region: config.region.clone(),
            initial_limit: config.relay.as_ref().map_or(0, |_| config.stun_limits.relay.allocations),
            listen_addrs: listen_addrs.clone(),
            addresses: addresses.clone(),
            identity: Arc::clone(identity),
            own_names: config.own_names(),
            acme_names: config.acme_names(),
            web: web_access::configured(config, listen_addrs),
        }
    }

    pub(crate) fn web_access(&self) -> WebAccess {
        let certified = self.own_names.iter().find(|name| self.identity.is_certified(name));

        let mut web = self.web.clone();
        web.certified_ip = certified.and_then(HostName::ip);
        web.name = certified.filter(|name| name.ip().is_none()).cloned();
        web.certificate = self.identity.summary(certified);
        web.closed.extend(web_access::closed_now(&self.web, &self.listen_addrs, &self.addresses));
        web
    }

    pub(crate) fn for_guest(&self, guest: SecretId) -> GuestResponder {
        let responder = Self { relay: self.relay.for_guest(guest), ..self.clone() };
        GuestResponder { responder, unreported: Vec::new(), restrictions: Restrictions::default() }
    }

    pub(crate) async fn answer(&self, request: Request) -> Value {
        match request {
            Request::Status => json!(self.status().await),
            request => respond(&self.relay, request).await,
        }
    }

    /// The part of the status that is known before the relay runs.
    pub(super) fn description(&self) -> Status {
        let now = self.addresses.now();
        let stun = self.listen_addrs.stun_servers(now.external);
        let RelayAccess { ips, tcp, tls } = self.listen_addrs.relay_access(&now);
        let location = Some(Location { region: self.region.clone(), stun, ips, tcp, tls });
        let version = env!("CARGO_PKG_VERSION").to_owned();
        Status {
            version,
            location,
            max_allocations: self.initial_limit,
            web: self.web_access(),
            acme_names: self.acme_names.iter().map(HostName::to_string).collect(),
            ..Status::default()
        }
    }

    async fn status(&self) -> Option<Status> {
        let Load { allocations, idle_allocations, other_allocations, limit, relayed_bytes } =
            self.relay.load().await?;
        let busy = allocations - idle_allocations + other_allocations;
        // A relay that others have filled must not look like one without a limit.
        let max_allocations = limit.saturating_sub(other_allocations).max(limit.min(1));
        let disk = async {
            let data = Arc::clone(&self.data).lock_owned().await;
            spawn_blocking(move || free_bytes(&data)).await.ok().flatten()
        };
        let disk_free_bytes = timeout(DISK_TIMEOUT, disk).await.ok().flatten();
        Some(Status {
            allocations,
            idle_allocations,
            max_allocations,
            quota_percent: busy.saturating_mul(100).checked_div(limit).unwrap_or(0),
            relayed_bytes,
            disk_free_bytes,
            ..self.description()
        })
    }
}

/// Responds on behalf of the member relay, which is `None` until a node needs it.
pub(crate) async fn respond_for_member_relay(relay: Option<RelayHandle>, request: Request) -> Value {
    match (relay, request) {
        (Some(relay), Request::Status) => {
            let relayed_bytes = relay.load().await.map_or(0, |load| load.relayed_bytes);
            json!(Status { relayed_bytes, ..Status::default() })
        }
        (Some(relay), request) => respond(&relay, request).await,
        (None, Request::Sessions { .. }) => json!(Part::<Session>::take(&mut Vec::new())),
        (None, Request::Refusals) => json!([]),
        (None, _) => Value::Null,
    }
}

/// Handles the requests that are the same for every kind of relay.
async fn respond(relay: &RelayHandle, request: Request) -> Value {
    match request {
        Request::Sessions { after, limit } => json!(sessions(relay, after, limit).await),
        Request::End { number } => json!(relay.end(number).await),
        Request::Refusals => json!(relay.refusals().await.map(|all| refusals::report(Instant::now(), &all))),
        Request::Status | Request::Usage | Request::Restrict { .. } | Request::Unknown => Value::Null,
    }
}

async fn sessions(relay: &RelayHandle, after: Option<u64>, limit: u32) -> Option<Part<Session>> {
    let limit = limit.min(MAX_LIMIT) as usize;
    let allocations = relay.allocations(after, limit + 1).await?;

    let mut items: Vec<Session> = allocations.into_iter().map(Session::from).collect();
    let has_more = items.len() > limit;
    items.truncate(limit);
    Some(Part { items, has_more })
}

impl GuestResponder {
    /// Each answer fits into a frame of the link.
    pub(crate) async fn answer(&mut self, request: Request) -> Value {
        match request {
            Request::Sessions { after, limit } => {
                let Some(mut page) = sessions(&self.responder.relay, after, limit).await else {
                    return Value::Null;
                };
                let mut part = Part::take(&mut page.items);
                part.has_more |= page.has_more;
                json!(part)
            }
            Request::Usage => {
                if self.unreported.is_empty() {
                    self.unreported = self.responder.relay.take_usage().await.into_iter().collect();
                }
                json!(Part::take(&mut self.unreported))
            }
            Request::Restrict { changes } => {
                for (pseudonym, revoked, exhausted) in changes.items {
                    set(&mut self.restrictions.revoked_unix_ms, &pseudonym, revoked);
                    set(&mut self.restrictions.exhausted_until_unix_s, &pseudonym, exhausted);
                }
                if !changes.has_more {
                    self.responder.relay.restrict_guest(Arc::new(self.restrictions.clone())).await;
                }
                Value::Bool(true)
            }
            request => self.responder.answer(request).await,
        }
    }
}

fn set(times: &mut UserTimes, user: &str, time: Option<u64>) {
    let is_valid = user.len() == PSEUDONYM_LEN || user_presence(user).is_some();
    if is_valid && (times.len() < MAX_RESTRICTIONS || times.get(user).is_some()) {
        times.set(user, time);
    }
}
