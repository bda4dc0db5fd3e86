//! Starts publishing, if the configuration has public addresses.

use std::sync::Arc;

use meetpoint_ingress::HostName;
use meetpoint_proto::seed::Host;

use crate::server::StartError;
use crate::server::tasks::Tasks;
use crate::config::{ConfigError, ServeConfig};
use crate::http::raft_group::RaftGroup;
use crate::identity::Identity;
use super::publishing::{Parts, PublicSockets, Publishing};
use crate::service::Service;

/// The parts of publishing that can refuse a configuration, and so are made before anything is stored.
pub(crate) struct IngressSockets {
    pub(crate) sockets: PublicSockets,
    given: Option<Arc<Identity>>,
}

impl IngressSockets {
    /// Binds the listeners, or takes over those of one of several servers, and reads `--public-cert`.
    pub(crate) fn open(config: &ServeConfig, bound: Option<&PublicSockets>) -> Result<Self, ConfigError> {
        let sockets = bound.cloned().map_or_else(|| PublicSockets::bind(config.public.as_ref()), Ok)?;
        let files = config.public.as_ref().and_then(|public| public.certificate.as_ref());
        let given = files.map(|files| Identity::load_for(["--public-cert", "--public-key"], files));
        Ok(Self { sockets, given: given.transpose()?.map(Arc::new) })
    }

    /// Makes the ingress. Other servers pass their visitors on to it.
    pub(super) async fn publish(
        self,
        (config, url_host): (&ServeConfig, Option<&Host>),
        service: &Arc<Service>,
        identity: &Arc<Identity>,
        raft_group: &RaftGroup,
        tasks: &Tasks,
    ) -> Result<Option<Arc<Publishing>>, StartError> {
        let Some(settings) = &config.public else { return Ok(None) };
        let seeds = config.seeds.iter().map(|seed| &seed.host);
        let own = url_host.into_iter().chain(&config.external_ip).find_map(public_name);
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
            visitors: meetpoint_ingress::Tasks {
                tracker: tasks.work.clone(),
                stop: tasks.soft.clone(),
                halt: tasks.hard.clone(),
            },
            tunnels: tasks.core.clone(),
        };
        let publishing = Publishing::open(settings, parts.sockets.front(config), parts).await?;
        raft_group.ingress.send_replace(Arc::downgrade(&publishing.ingress));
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
