//! Starts publishing, if the configuration has public addresses.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_acme::{CertificateSettings, Certificates, GivenCertificate};
use meetpoint_ingress::Entrypoint;
use meetpoint_proto::seed::Host;

use super::publishing::{Parts, PublicSockets, Publishing};
use crate::addons::Context;
use crate::config::{ConfigError, ServeConfig, public_name};
use crate::net::identity::Identity;
use crate::net::listen::overlaps;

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
        let https = config.public.as_ref().and_then(|public| public.https);
        if let Some(addr) = https.filter(|addr| overlaps(*addr, config.http)) {
            return Err(ConfigError::PublishPortShared(addr));
        }

        let sockets = bound.cloned().map_or_else(|| PublicSockets::bind(config.public.as_ref()), Ok)?;
        let files = config.public.as_ref().and_then(|public| public.certificate.as_ref());
        let given = files.map(|files| Identity::load_for(["--public-cert", "--public-cert-key"], files));
        Ok(Self { sockets, given: given.transpose()?.map(Arc::new) })
    }

    /// Returns the addresses that [`Self::open`] binds, each with the flag that sets it.
    pub(crate) fn listeners(config: &ServeConfig) -> Vec<(&'static str, SocketAddr)> {
        config.public.iter().flat_map(PublicSockets::addrs).map(|(flag, _, addr)| (flag, addr)).collect()
    }

    /// The bound addresses for HTTPS and for plain HTTP.
    pub(crate) fn addrs(&self) -> [Option<SocketAddr>; 2] {
        [Entrypoint::Https, Entrypoint::Http].map(|entrypoint| self.sockets.addr(entrypoint))
    }

    pub(crate) fn terminates_tls(&self) -> bool {
        self.sockets.addr(Entrypoint::Https).is_some() && !self.sockets.proxy_ends_tls()
    }

    pub(crate) fn certificate_settings(&self, config: &ServeConfig) -> Option<CertificateSettings> {
        let settings = config.public.as_ref()?;
        let given = self.given.clone().map(|given| -> GivenCertificate {
            Box::new(move |name| given.certificate_for(&Host::Dns(name.to_string())))
        });

        Some(CertificateSettings {
            has_http: settings.http.is_some(),
            given,
            // Any label matches a wildcard certificate.
            default_name: settings.domain.as_ref().and_then(|domain| format!("www.{domain}").parse().ok()),
            ..CertificateSettings::default()
        })
    }

    /// Makes the ingress. Other servers pass their visitors on to it.
    pub(crate) async fn publish(
        self,
        context: &Context<'_>,
        certificates: Option<&Arc<Certificates>>,
    ) -> io::Result<Option<Arc<Publishing>>> {
        let Context { config, host, service, raft_group, tasks, .. } = *context;
        let Some((settings, certificates)) = config.public.as_ref().zip(certificates) else {
            return Ok(None);
        };
        let seeds = config.seeds.iter().map(|seed| &seed.host);
        let own = host.into_iter().chain(&config.external_ip).find_map(public_name);
        let parts = Parts {
            sockets: self.sockets,
            service: Arc::clone(service),
            given: self.given,
            own_names: own
                .into_iter()
                .chain(seeds.chain(&config.external_ip).filter_map(public_name))
                .chain(config.acme_names())
                .collect(),
            visitors: meetpoint_io::tasks::Tasks::new(
                tasks.work.clone(),
                tasks.soft.clone(),
                tasks.hard.clone(),
            ),
            tunnels: tasks.core.clone(),
        };
        let publishing =
            Publishing::open(settings, parts.sockets.front(config), Arc::clone(certificates), parts).await?;
        raft_group.addons.publish.send_replace(Arc::downgrade(&publishing.ingress));
        Ok(Some(publishing))
    }
}
