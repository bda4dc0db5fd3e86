//! Public addresses on this server: joins the ingress of `meetpoint-ingress` to the registry and to the tunnels of nodes.
//!
//! Whenever a node asks for other publications, a grant changes or a certificate arrives, all addresses are settled anew (`rules`), the
//! ingress gets its routes, and each node its outcomes. The registry remembers the owners of addresses for the time in which they are away.
//! If it can't be written, present nodes are served all the same.

mod rules;
mod sockets;
mod tunnels;

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use meetpoint_ingress::{
    Absent, Address, ByteStream, CertificateStatus, Certificates, Front, HostName, Ingress, Mode, Outcome,
    Publication, Route, Wire,
};
use meetpoint_io::tasks::Tasks;
use meetpoint_proto::NodeId;
use parking_lot::RwLock;
use tokio::sync::Mutex;
use tokio::time::sleep;
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use super::config::PublicSettings;
use super::store::{PublicationRow, PublisherRow};
use crate::net::identity::Identity;
use crate::net::trusted_proxies::TrustedProxies;
use crate::service::{Actor, Service, ServiceError};
use crate::store::clusters::ClusterId;
use crate::util::clock::UnixMs;
pub(crate) use rules::AddressSpace;
use rules::{Request, Settlement, Verdict, grant_of};
pub(crate) use sockets::PublicSockets;
use tunnels::{NodeTunnel, NodeTunnels};

/// The longest time between two settlements, which also notice forgotten nodes, and a renewed `--public-cert`.
const SETTLE_INTERVAL: Duration = Duration::from_secs(30);
/// The least time between two settlements that nodes cause, so that a returning crowd shares them.
const SETTLE_PAUSE: Duration = Duration::from_millis(20);
/// The certificate of a name is no longer renewed when its node has been away for this long.
const RENEW_WHILE_AWAY_MS: i64 = 7 * 24 * 3_600 * 1_000;

/// The parts of the server that publishing needs.
pub(crate) struct Parts {
    pub(crate) sockets: PublicSockets,
    pub(crate) service: Arc<Service>,
    /// The certificate of `--public-cert`.
    pub(crate) given: Option<Arc<Identity>>,
    pub(crate) own_names: Vec<HostName>,
    /// The owner of visitors' connections.
    pub(crate) visitors: Tasks,
    /// The owner of tunnels, which outlast the visitors in a shutdown.
    pub(crate) tunnels: TaskTracker,
}

/// The public addresses of a server that leads, or is the only one.
pub(crate) struct Publishing {
    pub(crate) space: AddressSpace,
    pub(crate) ingress: Arc<Ingress>,
    certificates: Arc<Certificates>,
    tunnels: NodeTunnels,
    /// The owners of all addresses, as of the last settlement.
    rows: RwLock<Vec<PublicationRow>>,
    /// Held during a settlement.
    settling: Mutex<()>,
    parts: Parts,
}

/// A published address, as the operator sees it.
pub(crate) struct Published {
    pub(crate) row: PublicationRow,
    pub(crate) route: Arc<Route>,
    pub(crate) url: Option<String>,
    /// Empty unless the server ends the address's TLS.
    pub(crate) certificate: CertificateStatus,
}

impl Publishing {
    /// Makes the ingress, with the addresses that the registry has.
    pub(crate) async fn open(
        settings: &PublicSettings,
        front: Front,
        certificates: Arc<Certificates>,
        parts: Parts,
    ) -> io::Result<Arc<Self>> {
        let ingress = Ingress::new(
            Arc::clone(&certificates),
            front,
            settings.requests_per_source,
            parts.visitors.clone(),
        )?;
        let space = AddressSpace {
            domain: settings.domain.clone(),
            has_https: settings.https.or(settings.http).is_some(),
            ports: settings.ports,
            own_names: parts.own_names.clone(),
        };
        let publishing = Self {
            space,
            ingress,
            certificates,
            tunnels: NodeTunnels::default(),
            rows: RwLock::default(),
            settling: Mutex::default(),
            parts,
        };
        publishing.settle().await;
        Ok(Arc::new(publishing))
    }

    /// Accepts visitors and settles addresses, until the shutdown begins.
    pub(crate) async fn run(self: Arc<Self>, proxies: Arc<TrustedProxies>) {
        let admit = |entrypoint, tcp, ends| self.ingress.admit(entrypoint, Wire::Left(tcp), ends);
        tokio::select! {
            () = self.parts.visitors.stop().cancelled_owned() => {}
            never = self.parts.sockets.accept(&proxies, admit) => match never {},
            () = self.follow_changes() => {}
        }
    }

    async fn follow_changes(&self) {
        let mut orders = self.certificates.changes();
        loop {
            tokio::select! {
                () = self.tunnels.changed.notified() => {}
                () = self.parts.service.cache().node_changed.notified() => {}
                _ = orders.changed() => {}
                () = sleep(SETTLE_INTERVAL) => {}
            }
            if let Some(Err(error)) = self.parts.given.as_deref().map(Identity::reload_if_outdated) {
                warn!(%error, "failed to reload --public-cert; keeping the previous certificate");
            }
            self.settle().await;
            sleep(SETTLE_PAUSE).await;
        }
    }

    /// Checks that a node may have a tunnel.
    pub(crate) async fn admit(&self, cluster: ClusterId, id: NodeId) -> Result<(), ServiceError> {
        let machine = self.parts.service.machine(cluster, id).await?.ok_or(ServiceError::UnknownNode)?;
        match grant_of(&machine, &self.parts.service.publishers().await?) {
            Some(_) => Ok(()),
            None => Err(ServiceError::MayNotPublish(machine.name)),
        }
    }

    /// Serves the tunnel of an admitted node, as soon as its connection is upgraded.
    pub(crate) fn serve_tunnel(
        self: &Arc<Self>,
        cluster: ClusterId,
        id: NodeId,
        upgrade: impl Future<Output = io::Result<Box<dyn ByteStream>>> + Send + 'static,
    ) {
        let publishing = Arc::clone(self);
        self.parts.tunnels.spawn(async move {
            let served = async {
                tokio::select! {
                    served = publishing.tunnels.serve((cluster, id), upgrade.await?) => served,
                    never = publishing.follow_registration(cluster, id) => match never {},
                }
            };
            if let Some(Err(error)) = publishing.parts.visitors.abort().run_until_cancelled(served).await {
                debug!(node = %id, %error, "tunnel connection closed");
            }
        });
    }

    /// Asks for a settlement whenever a node's registration ends. The settlement closes its tunnel, unless it only has another name.
    async fn follow_registration(&self, cluster: ClusterId, id: NodeId) -> std::convert::Infallible {
        let service = &self.parts.service;
        while let Ok(Some(machine)) = service.machine(cluster, id).await {
            service.registration_ended(&machine).await;
            service.cache().node_changed.notify_one();
        }
        std::future::pending().await
    }

    /// All published addresses.
    pub(crate) fn published(&self) -> Vec<Published> {
        let published = |row: &PublicationRow| {
            let route = self.ingress.route(&row.address)?;
            let url = self.url(&row.address);
            let certificate = self.certificate(&row.address, row.mode).unwrap_or_default();
            Some(Published { row: row.clone(), route, url, certificate })
        };
        self.rows.read().iter().filter_map(published).collect()
    }

    /// The names whose certificates can't be ordered or renewed.
    pub(crate) fn failing_certificates(&self) -> Vec<(HostName, CertificateStatus)> {
        let rows = self.rows.read();
        let names = rows.iter().filter_map(|row| tls_name(&row.address, row.mode));
        let states = names.map(|name| (name.clone(), self.certificates.status(name)));
        states.filter(|(_, status)| status.keeps_failing).collect()
    }

    /// The certificate of `--public-cert`.
    pub(crate) fn given_certificate(&self) -> Option<&Identity> {
        self.parts.given.as_deref()
    }

    /// Frees the address of a node that is away.
    pub(crate) async fn release(
        &self,
        actor: Actor,
        cluster: &str,
        address: Address,
    ) -> Result<(), ServiceError> {
        let full = address.host().and_then(|name| name.below(self.space.domain.as_ref()));
        let address = full.map_or(address, Address::Host);
        let settling = self.settling.lock().await;
        if self.rows.read().iter().any(|row| row.address == address && row.away_since_ms.is_none()) {
            return Err(ServiceError::PublicationInUse);
        }
        self.parts.service.release_publication(UnixMs::now(), actor, cluster, address).await?;
        drop(settling);
        self.settle().await;
        Ok(())
    }

    /// Brings routes, certificates, nodes and registry in line with the grants. If the registry can't be read, all stays as it is.
    pub(crate) async fn settle(&self) {
        let _settling = self.settling.lock().await;
        if let Err(error) = self.try_settle(UnixMs::now()).await {
            warn!(%error, "failed to update public addresses in the registry");
        }
    }

    async fn try_settle(&self, now: UnixMs) -> Result<(), ServiceError> {
        let service = &self.parts.service;
        let (publishers, stored) = (service.publishers().await?, service.publications().await?);
        let (tunnels, requests) = self.requests(&publishers).await?;
        let known: Vec<_> = stored.iter().map(|row| self.with_departure(row)).collect();
        let Settlement { rows, verdicts } = self.space.settle(now.0, &publishers, &known, &requests);
        let mut routes: Vec<_> = rows.values().filter_map(absent_route).collect();
        for ((node_tunnel, request), verdicts) in tunnels.iter().zip(&requests).zip(&verdicts) {
            let granted = verdicts.iter().zip(&request.publications);
            let granted = granted
                .filter_map(|(verdict, publication)| Some((verdict.clone().ok()?, publication.clone())));
            let max_connections =
                grant_of(&request.machine, &publishers).map_or(0, |grant| grant.max_connections);
            routes.extend(node_tunnel.set_routes(max_connections, granted.collect()));
        }
        self.set_certificate_names(now, rows.values());
        self.ingress.set_routes(routes);
        let former = std::mem::replace(&mut *self.rows.write(), rows.values().cloned().collect());
        for ((node_tunnel, request), verdicts) in tunnels.iter().zip(&requests).zip(verdicts) {
            node_tunnel.report(
                request
                    .publications
                    .iter()
                    .zip(verdicts)
                    .map(|(one, verdict)| self.outcome(one, verdict))
                    .collect(),
            );
        }
        for row in rows.values().filter(|row| !former.contains(row)) {
            let state = if row.away_since_ms.is_some() { "offline" } else { "online" };
            info!(address = %row.address, node = %row.machine.name, offer = row.offer, state, "public address updated");
        }
        let changed: Vec<_> = rows.values().filter(|row| !stored.contains(row)).cloned().collect();
        let freed: Vec<_> = stored.into_iter().filter(|row| !rows.contains_key(&row.address)).collect();
        if changed.is_empty() && freed.is_empty() {
            Ok(())
        } else {
            service.note_publications(changed, freed).await
        }
    }

    /// The tunnels that have asked for publications, with their requests. Those of nodes that have lost their right are ended.
    async fn requests(
        &self,
        publishers: &[PublisherRow],
    ) -> Result<(Vec<Arc<NodeTunnel>>, Vec<Request>), ServiceError> {
        let mut tunnels = Vec::new();
        let mut requests = Vec::new();
        for ((cluster, id), node_tunnel) in self.tunnels.all() {
            let machine = self.parts.service.machine(cluster, id).await?;
            match (machine.filter(|machine| grant_of(machine, publishers).is_some()), node_tunnel.asked()) {
                (None, _) => node_tunnel.tunnel.close(),
                (Some(_), None) => {}
                (Some(machine), Some(publications)) => {
                    requests.push(Request { machine, publications });
                    tunnels.push(node_tunnel);
                }
            }
        }
        Ok((tunnels, requests))
    }

    /// A stored row, with the time at which its tunnel was lost.
    fn with_departure(&self, row: &PublicationRow) -> PublicationRow {
        let lost = self.ingress.route(&row.address).and_then(|route| route.away_since());
        PublicationRow { away_since_ms: row.away_since_ms.or(lost.map(unix_ms)), ..row.clone() }
    }

    fn set_certificate_names<'a>(&self, now: UnixMs, rows: impl Iterator<Item = &'a PublicationRow>) {
        if self.parts.sockets.proxy_ends_tls() {
            return;
        }
        let is_recent = |row: &&PublicationRow| {
            row.away_since_ms.is_none_or(|since_ms| now.0 - since_ms < RENEW_WHILE_AWAY_MS)
        };
        let names = rows.filter(is_recent).filter_map(|row| tls_name(&row.address, row.mode));
        self.certificates.set_names(names.cloned().collect());
    }

    fn outcome(&self, publication: &Publication, verdict: Verdict) -> Outcome {
        let offer = publication.offer.clone();
        match verdict {
            Ok(address) => {
                let (url, certificate) = (self.url(&address), self.certificate(&address, publication.mode));
                let outcome = Outcome { offer, address: Some(address), url, is_ready: true, problem: None };
                certificate.into_iter().fold(outcome, Outcome::with_certificate)
            }
            Err(reason) => {
                Outcome { offer, address: None, url: None, is_ready: false, problem: Some(reason) }
            }
        }
    }

    fn certificate(&self, address: &Address, mode: Mode) -> Option<CertificateStatus> {
        tls_name(address, mode)
            .filter(|_| !self.parts.sockets.proxy_ends_tls())
            .map(|name| self.certificates.status(name))
    }

    fn url(&self, address: &Address) -> Option<String> {
        address.host().map(|name| self.ingress.url(name))
    }
}

/// The name for which this server needs a certificate.
fn tls_name(address: &Address, mode: Mode) -> Option<&HostName> {
    address.host().filter(|_| mode == Mode::Https)
}

/// The route of an address whose node is away.
fn absent_route(row: &PublicationRow) -> Option<Arc<Route>> {
    let since =
        SystemTime::UNIX_EPOCH + Duration::from_millis(row.away_since_ms?.try_into().unwrap_or_default());
    let publication = Publication::new(row.offer.clone(), None, row.mode);
    Some(Route::new(row.address.clone(), publication, Arc::new(Absent(since)), Arc::default()))
}

pub(crate) fn unix_ms(time: SystemTime) -> i64 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |since| since.as_millis().try_into().unwrap_or(i64::MAX))
}
