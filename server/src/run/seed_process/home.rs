//! Maintains the link between an invited seed and its home server, regardless of which side
//! initiates the connection.

use std::net::IpAddr;
use std::time::Duration;

use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::seed::Host;
use meetpoint_proto::vouch::LinkKey;
use meetpoint_proto::{SeedAddr, addr};
use meetpoint_relay::machine_ips;
use parking_lot::Mutex;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::net::mux::StreamOpener;
use crate::relay::seed_link::LinkError;
use crate::relay::seed_link::failures::Failures;
use crate::relay::seed_link::handshake::Enrolment;
use crate::relay::seed_link::homes::Homes;
use crate::relay::seed_link::invitation::SeedInvitation;
use crate::relay::seed_link::transport::{Transport, dial, path_at_home, redial_delay};

/// How long the home server has to dial, before the seed does.
const DIAL_DELAY: Duration = Duration::from_secs(5);

/// The seed's view of its home server.
pub(super) struct Home {
    pub(super) homes: Homes,
    pub(super) invitation: SeedInvitation,
    /// The port at which the seed listens.
    port: u16,
    /// There is an `--external-ip`.
    is_external_given: bool,
    failures: Mutex<Failures>,
}

impl Home {
    pub(super) fn new(homes: Homes, invitation: SeedInvitation, port: u16, is_external_given: bool) -> Self {
        Self { homes, invitation, port, is_external_given, failures: Mutex::default() }
    }

    /// The way to the home server, while there is a link.
    pub(super) fn opener(&self) -> Option<StreamOpener> {
        self.homes.table.opener(&self.invitation.cluster_key)
    }

    /// Dials a public home server whenever there is no link. Never returns.
    pub(super) async fn keep_dialling(&self) {
        let Some(home) = &self.invitation.home else { return std::future::pending().await };
        // A home server that knows no address of the seed does not dial.
        let mut is_due = self.invitation.port.is_none();
        loop {
            let is_unlinked = self.opener().is_none();
            let delay = if is_due && is_unlinked { redial_delay(&self.dial(home).await) } else { DIAL_DELAY };
            is_due = is_unlinked;
            sleep(delay).await;
        }
    }

    async fn dial(&self, home: &SeedAddr) -> Result<(), LinkError> {
        let dialled = dial(home, &path_at_home(self.invitation.cluster.as_str())).await;
        let (transport, _) = dialled
            .inspect_err(|error| self.log_failure(&format!("{}:{}: {error}", home.host, home.port)))?;

        self.serve(transport).await
    }

    /// Serves a link until it closes. Returns an error if its handshake fails.
    pub(super) async fn serve(&self, transport: Transport) -> Result<(), LinkError> {
        let SeedInvitation { cluster, cluster_key, name, .. } = &self.invitation;
        let greeted =
            self.homes.greet(transport, *cluster_key, |binding| Some(self.enrolment(binding))).await;
        // Anybody can cause the other errors, so they are not logged.
        if let Err(error @ LinkError::Refused(_)) = &greeted {
            self.log_failure(&error.to_string());
        }
        let greeted = greeted?;

        *self.failures.lock() = Failures::default();
        self.learn_address(greeted.seen_at);
        info!(%cluster, %name, address = %greeted.seen_at, "link to home server established");
        if let Err(error) = self.homes.serve(greeted).await {
            warn!(%error, "link to home server lost");
        }
        Ok(())
    }

    fn enrolment(&self, binding: &ChannelBinding) -> Enrolment {
        let token = self.invitation.token();
        let given = self.homes.addresses.now().external.filter(|_| self.is_external_given);
        Enrolment {
            token: token.id(),
            signature: LinkKey::Invitation.sign(&token.signing_key(), binding),
            port: self.port,
            ips: public_ips().chain(given).collect(),
        }
    }

    /// A machine behind a cloud's 1:1 NAT learns its public address from the home server.
    fn learn_address(&self, seen_at: IpAddr) {
        let has_own = public_ips().any(|ip| ip.is_ipv4() == seen_at.is_ipv4());
        if !self.is_external_given && !has_own && addr::is_public(seen_at) {
            self.homes.addresses.set_external(Some(Host::Ip(seen_at)));
        }
    }

    /// Logs a failure once, and not at each attempt.
    fn log_failure(&self, cause: &str) {
        let mut failures = self.failures.lock();
        if failures.record(cause) {
            warn!("failed to establish link to home server: {}", failures.latest());
        }
    }
}

fn public_ips() -> impl Iterator<Item = IpAddr> {
    machine_ips().into_iter().filter(|ip| addr::is_public(*ip))
}
