//! Background tasks that monitor addresses and seeds and remove expired data.
//!
//! They also renew certificates. None of them serve nodes or API clients.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use meetpoint_io::tasks::Tasks;
use tokio_util::sync::CancellationToken;

use super::address_notifier::AddressNotifier;
use super::relays::ServerRelays;
use super::start::{own_seed, registrar};
use super::upkeep::Upkeep;
use super::{certificates, proxy_check};
use crate::config::{SeedTiming, ServeConfig};
use crate::http::App;
use crate::net::challenge_listener::ChallengeListener;
use crate::relay::ListenAddrs;
use crate::run::acme::Acme;
use crate::seeds::Verdict;
use crate::seeds::linker::Linker;
use crate::seeds::registrar::Registrar;
use crate::seeds::revocation_push::RevocationPusher;
use crate::seeds::verifier::Verifier;
use crate::util::clock::UnixMs;

/// The background tasks, before they are started.
pub(super) struct Background {
    address_notifier: AddressNotifier,
    acme: Option<Acme>,
    challenge_listener: ChallengeListener,
    upkeep: Upkeep,
    relays: ServerRelays,
    verifier: Verifier,
    linker: Arc<Linker>,
    seed_timing: SeedTiming,
    revocation_pusher: RevocationPusher,
    registrar: Option<Registrar>,
    /// The address of a reverse proxy on this machine.
    proxy: Option<SocketAddr>,
}

impl Background {
    pub(super) fn new(
        config: &ServeConfig,
        app: &App,
        verdict: &Verdict,
        listen_addrs: ListenAddrs,
        started: UnixMs,
        acme: Option<Acme>,
        challenge_listener: ChallengeListener,
    ) -> Self {
        let service = &app.service;
        let seed_identity = &app.keys.seed_identity;
        let has_proxy = !config.access_limits.trusted_proxies.is_empty();
        Self {
            address_notifier: AddressNotifier {
                addresses: app.stun.addresses.clone(),
                listen_addrs,
                // A proxy's address says nothing about this server's.
                own_seed: own_seed(config, verdict).filter(|_| !verdict.is_proxied).cloned(),
                service: Arc::clone(service),
                broker: app.broker.clone(),
            },
            acme,
            challenge_listener,
            upkeep: Upkeep { app: app.clone(), started, audit_retention: config.audit_retention },
            relays: ServerRelays::new(app),
            linker: Arc::clone(&app.links.linker),
            seed_timing: config.seed_timing,
            verifier: Verifier::new(
                Arc::clone(&app.links.linker),
                Arc::clone(seed_identity),
                config.seed_timing,
            ),
            revocation_pusher: RevocationPusher::new(service, seed_identity),
            registrar: registrar(config, verdict, seed_identity),
            proxy: if has_proxy { proxy_check::address(seed_identity) } else { None },
        }
    }

    /// Starts all tasks. They run until `stop`.
    pub(super) fn spawn(self, supervisor: &Tasks, stop: &CancellationToken) {
        let app = &self.upkeep.app;
        let challenges = self.challenge_listener.run(app.keys.identity.automatic().challenges.clone());
        supervisor
            .spawn_essential("ACME listener", stop.clone().run_until_cancelled_owned(challenges).map(drop));
        certificates::spawn(self.acme, app, supervisor);

        supervisor.spawn_essential("address notifier", self.address_notifier.run(stop.clone()));
        let history = crate::http::api::status::history::sampler::run(self.upkeep.app.clone());
        supervisor.spawn_essential("history", stop.clone().run_until_cancelled_owned(history).map(drop));
        if let Some(proxy) = self.proxy {
            let check = proxy_check::run(proxy, self.upkeep.app.stun.addresses.clone());
            supervisor
                .spawn_essential("proxy check", stop.clone().run_until_cancelled_owned(check).map(drop));
        }
        supervisor.spawn_essential("expired data cleanup", self.upkeep.run(stop.clone()));
        supervisor.spawn_essential("seed verifier", self.verifier.run(stop.clone()));
        let relays = stop.clone().run_until_cancelled_owned(self.relays.run());
        supervisor.spawn_essential("relay monitor", relays.map(drop));
        let links = Arc::clone(&self.linker).run(self.seed_timing.settle);
        supervisor.spawn_essential("seed links", stop.clone().run_until_cancelled_owned(links).map(drop));
        let lookups = async move { self.linker.sites.run(&self.linker.service).await };
        supervisor
            .spawn_essential("seed resolver", stop.clone().run_until_cancelled_owned(lookups).map(drop));
        supervisor.spawn_essential("revocation push", self.revocation_pusher.run(stop.clone()));
        if let Some(registrar) = self.registrar {
            supervisor.spawn_essential("seed registration", registrar.run(stop.clone()));
        }
    }
}
