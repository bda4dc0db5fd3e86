//! Describes what a configuration provides to its clients.

use std::collections::{BTreeMap, BTreeSet};

use meetpoint_proto::id::Fingerprint;
use serde::{Deserialize, Serialize};

use crate::config::ServeConfig;
use crate::types::warning::Dependency;
use crate::util::uplink::public_ip;

/// A value that covers all others.
const ANY: &str = "*";

/// The values of each dependency. Clients may be cut off if a value disappears.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Provided(BTreeMap<Dependency, BTreeSet<String>>);

impl Provided {
    /// A stored setting that is absent has no entry, because it keeps its earlier values.
    pub(super) fn of(config: &ServeConfig, fingerprint: Fingerprint) -> Self {
        let mut provided = Self::default();

        let ip = config.http.ip();
        provided.set(Dependency::HttpPort, [config.http.port()]);
        provided.set(
            Dependency::HttpAddress,
            [if ip.is_unspecified() { ANY.to_owned() } else { ip.to_string() }],
        );
        if !config.seeds.is_empty() {
            provided.set(
                Dependency::Seeds,
                config.seeds.iter().map(|seed| format!("{}:{}", seed.host, seed.port)),
            );
        }

        // A machine that has a public address does not depend on being told about it.
        provided.enable(Dependency::ExternalIp, config.external_ip.is_some() || public_ip().is_some());

        provided.enable(Dependency::Relay, config.relay.is_some());
        provided.set(Dependency::RelayRealm, [&config.relay_auth.realm]);
        provided.enable(Dependency::RelaySecrets, !config.relay_auth.secrets.is_empty());

        if let Some(admit_relayed) = config.admit_relayed {
            provided.enable(Dependency::AdmitRelayed, admit_relayed);
        }
        provided.enable(Dependency::OpenJoin, config.open_join);
        provided.set(Dependency::Origins, &config.allowed_origins);
        provided.enable(Dependency::AdminNetworks, !config.access_limits.admin_networks.is_empty());

        // A new replicated server replaces its generated key with that of the others.
        let generated = if config.raft.is_some() { "shared".to_owned() } else { fingerprint.to_string() };
        let is_trusted = config.tls.is_some() || config.acme.is_enabled();
        let certificates = [config.tls.is_none().then_some(&*generated), is_trusted.then_some("trusted")];
        provided.set(Dependency::Certificate, certificates.into_iter().flatten());
        provided
    }

    pub(super) fn only(dependency: Dependency) -> Self {
        let mut provided = Self::default();
        provided.enable(dependency, true);
        provided
    }

    /// Copies the values of the stored settings that are absent now.
    pub(super) fn inherit(&mut self, previous: &Self) {
        for (dependency, values) in &previous.0 {
            self.0.entry(*dependency).or_insert_with(|| values.clone());
        }
    }

    pub(super) fn covers(&self, dependency: Dependency, expected: &BTreeSet<String>) -> bool {
        self.0.get(&dependency).is_some_and(|values| values.is_superset(expected) || values.contains(ANY))
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = (Dependency, BTreeSet<String>)> {
        self.0.into_iter()
    }

    fn set(&mut self, dependency: Dependency, values: impl IntoIterator<Item: ToString>) {
        self.0.insert(dependency, values.into_iter().map(|value| value.to_string()).collect());
    }

    fn enable(&mut self, dependency: Dependency, is_enabled: bool) {
        self.set(dependency, is_enabled.then_some(ANY));
    }
}
