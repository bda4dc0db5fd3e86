//! Starts publishing, if the configuration has public addresses.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_ingress::{Entrypoint, HostName};
use meetpoint_proto::seed::Host;

use super::publishing::{Parts, PublicSockets, Publishing};
use crate::addons::Context;
use crate::config::{ConfigError, ServeConfig};
use crate::net::identity::Identity;

/// The parts of publishing that can refuse a configuration, and so are made before anything is stored.
#[derive(Clone)]
pub(crate) struct IngressSockets {
    pub(crate) sockets: PublicSockets,
    given: Option<Arc<Identity>>,
}

impl IngressSockets {
    /// Binds the listeners, or takes over those that a replicated server keeps open. Also reads
    /// `--public-cert`.
    pub(crate) fn open(config: &ServeConfig, bound: Option<&PublicSockets>) -> Result<Self, ConfigError> {
        let sockets = bound.cloned().map_or_else(|| PublicSockets::bind(config.public.as_ref()), Ok)?;
        let files = config.public.as_ref().and_then(|public| public.certificate.as_ref());
        let given = files.map(|files| Identity::load_for(["--public-cert", "--public-key"], files));
        Ok(Self { sockets, given: given.transpose()?.map(Arc::new) })
    }

    /// The bound addresses for HTTPS and for plain HTTP.
    pub(crate) fn addrs(&self) -> [Option<SocketAddr>; 2] {
        [Entrypoint::Https, Entrypoint::Http].map(|entrypoint| self.sockets.addr(entrypoint))
    }

    /// Makes the ingress. Other servers pass their visitors on to it.
    pub(crate) async fn publish(self, context: &Context<'_>) -> io::Result<Option<Arc<Publishing>>> {
        let Context { config, host, service, identity, raft_group, tasks, .. } = *context;
        let Some(settings) = &config.public else { return Ok(None) };
        let seeds = config.seeds.iter().map(|seed| &seed.host);
        let own = host.into_iter().chain(&config.external_ip).find_map(public_name);
        let parts = Parts {
            sockets: self.sockets,
            service: Arc::clone(service),
            identity: Arc::clone(identity),
            given: self.given,
            own_key: own.as_ref().filter(|_| config.tls.is_none()).and_then(|_| identity.private_key_pem()),
            own_names: own
                .into_iter()
                .chain(seeds.chain(&config.external_ip).filter_map(public_name))
                .collect(),
            can_order: raft_group.leaderless_since.is_none(),
            visitors: meetpoint_io::tasks::Tasks::new(
                tasks.work.clone(),
                tasks.soft.clone(),
                tasks.hard.clone(),
            ),
            tunnels: tasks.core.clone(),
        };
        let publishing = Publishing::open(settings, parts.sockets.front(config), parts).await?;
        raft_group.addons.publish.send_replace(Arc::downgrade(&publishing.ingress));
        Ok(Some(publishing))
    }
}

/// The name of a host, unless it is an address or a single label such as `localhost`.
fn public_name(host: &Host) -> Option<HostName> {
    match host {
        Host::Dns(name) => name.parse().ok().filter(|name: &HostName| !name.is_label()),
        Host::Ip(_) => None,
    }
}
