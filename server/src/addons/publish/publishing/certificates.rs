//! The ingress's certificates on this server: stored in the registry, so that backups and the other servers have them.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_ingress::{CertificateSettings, Certificates, GivenCertificate, HostName, Vault};
use meetpoint_proto::seed::Host;

use crate::addons::publish::config::PublicSettings;
use crate::net::identity::Identity;
use crate::service::{Service, ServiceError};

struct RegistryVault(Arc<Service>);

impl Vault for RegistryVault {
    fn save<'a>(&'a self, name: &'a str, text: Option<String>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { self.0.set_certificate(name.to_owned(), text).await.map_err(io::Error::other) })
    }
}

/// Loads the stored certificates. `given` is the operator's. `own` is the server's name with the key that nodes have pinned.
pub(super) async fn open(
    settings: &PublicSettings,
    service: &Arc<Service>,
    given: Option<Arc<Identity>>,
    own: Option<(HostName, String)>,
) -> Result<Arc<Certificates>, ServiceError> {
    let given = given.map(|given| -> GivenCertificate {
        Box::new(move |name| given.certificate_for(&Host::Dns(name.to_string())))
    });
    let directory = settings.acme_directory.url().map(str::to_owned);
    // Any label matches a wildcard certificate.
    let default_name = settings.domain.as_ref().and_then(|domain| format!("www.{domain}").parse().ok());
    let sources = CertificateSettings {
        directory,
        has_http: settings.http.is_some(),
        given,
        default_name,
        fixed_key: own,
    };
    Ok(Certificates::new(
        sources,
        service.certificates().await?,
        Box::new(RegistryVault(Arc::clone(service))),
    ))
}
