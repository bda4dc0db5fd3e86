//! `meetpoint up --publish`: public addresses for offers, through a tunnel to the server.
//!
//! A refusal does not end `up`. It is printed, and the offer is published as soon as the server agrees.

mod dial;
mod flags;
mod vault;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;
use meetpoint::Node;
use meetpoint_ingress::{
    Address, CertificateSettings, Certificates, LETS_ENCRYPT, Outcome, Services, Tunnel, TunnelClient, Wire,
};
use meetpoint_io::tasks::Tasks;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::shown::is_unprintable;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::local_service::{self, Local};
use super::offer_table::OfferTable;
use crate::args::{self, UpArgs};
use crate::output;
pub(super) use flags::Flags;
use vault::FileVault;

/// How long a command waits for the server's answer, and for certificates.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The published offers of this machine.
pub(super) struct Publisher {
    table: Arc<OfferTable>,
    vault: FileVault,
    client: TunnelClient,
    /// The certificates of sealed offers.
    certificates: Arc<Certificates>,
    flags: watch::Sender<Flags>,
    tunnel: watch::Sender<Option<Tunnel>>,
    state: watch::Sender<State>,
    stop: CancellationToken,
}

/// The server's answer about the publications.
#[derive(Debug, Clone)]
enum State {
    /// The server has not answered the present flags yet. The text is the server's host, if that is known.
    Asking(String),
    /// The server gives no tunnel, for this reason.
    Refused(String),
    Answered(String, Vec<Outcome>),
}

/// A line for the user about one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Report {
    Published(String),
    Waiting(String),
    Failed(String),
}

impl Report {
    pub(super) fn print(&self) {
        match self {
            // Publishing goes on if the output has no reader.
            Self::Published(line) | Self::Waiting(line) => drop(output::print(line)),
            Self::Failed(line) => output::warn(line),
        }
    }
}

impl Services for OfferTable {
    fn connect<'a>(&'a self, offer: &'a str) -> BoxFuture<'a, io::Result<Wire>> {
        Box::pin(async move {
            Ok(match local_service::connect(&self.address(offer).ok_or(io::ErrorKind::NotFound)?).await? {
                Local::Left(tcp) => Wire::Left(tcp),
                Local::Right(unix) => Wire::Right(Box::new(unix)),
            })
        })
    }
}

impl Publisher {
    /// Checks the flags. `key` is the file of the machine's key.
    pub(super) fn new(args: &UpArgs, table: Arc<OfferTable>, key: Option<&Path>) -> Result<Self, String> {
        let vault = FileVault::open(key);
        let directory = args.acme_directory.as_ref().map_or(Some(LETS_ENCRYPT), |directory| directory.url());
        let settings =
            CertificateSettings { directory: directory.map(str::to_owned), ..CertificateSettings::default() };
        let certificates = Certificates::new(settings, vault.entries(), Box::new(vault.clone()));
        let stop = CancellationToken::new();
        let tasks = Tasks::new(TaskTracker::new(), CancellationToken::new(), stop.clone());
        let client = TunnelClient::new(table.clone(), certificates.clone(), tasks)
            .map_err(|error| error.to_string())?;
        let (flags, tunnel, state) = (
            watch::Sender::default(),
            watch::Sender::default(),
            watch::Sender::new(State::Asking(String::new())),
        );
        let publisher = Self { table, vault, client, certificates, flags, tunnel, state, stop };
        publisher.set(Flags { published: args.published.clone(), options: args.published_with.clone() })?;
        Ok(publisher)
    }

    pub(super) fn flags(&self) -> Flags {
        self.flags.borrow().clone()
    }

    /// Withdraws the addresses of some offers, and adds others. Nothing changes after an error.
    pub(super) fn change(&self, unpublished: &[String], added: Flags) -> Result<(), String> {
        let flags = self.flags();
        if let Some(offer) = unpublished.iter().find(|offer| !flags.has(offer)) {
            return Err(format!("{offer} is not published"));
        }
        self.set(flags.without(|offer| unpublished.iter().any(|name| is_same_name(name, offer))).with(added))
    }

    /// Withdraws the addresses of offers that are gone, or no longer lead to a service, and follows those that have moved.
    pub(super) fn follow_offers(&self) -> Result<(), String> {
        let flags = self.flags();
        let is_gone = |offer: &str| self.check_offer(offer).is_err();
        if flags.published.iter().any(|published| is_gone(&published.offer))
            || self.client.has_moved_service(|offer| self.tcp_address(offer))
        {
            self.set(flags.without(is_gone))
        } else {
            Ok(())
        }
    }

    fn tcp_address(&self, offer: &str) -> Option<String> {
        let args::Address::Tcp(address) = self.table.address(offer)? else { return None };
        Some(address)
    }

    fn check_offer(&self, offer: &str) -> Result<(), String> {
        match self.table.address(offer) {
            Some(args::Address::Tcp(_) | args::Address::Unix(_)) => Ok(()),
            Some(_) => Err(format!("--publish {offer}: only a TCP port or a Unix socket can be published")),
            None => Err(format!(
                "--publish {offer}: this service is not being offered; add it first, for example \
                 with --offer {offer}=8080"
            )),
        }
    }

    fn set(&self, flags: Flags) -> Result<(), String> {
        flags.published.iter().try_for_each(|published| self.check_offer(&published.offer))?;
        let mut offers = flags.offered(|| self.vault.secret())?;
        for offered in &mut offers {
            offered.publication.service = self.tcp_address(&offered.publication.offer);
        }
        self.client.set_offers(offers);
        self.state.send_modify(|state| {
            if let State::Answered(server, _) = state {
                *state = State::Asking(std::mem::take(server));
            }
        });
        self.flags.send_replace(flags);
        Ok(())
    }

    /// A link to each name of an offer.
    pub(super) async fn links(&self, offer: &str, lifetime: Duration) -> Result<Vec<String>, String> {
        let keys = self.client.access_keys(&offer.to_lowercase()).filter(|keys| keys.takes_links());
        let keys = keys.ok_or_else(|| {
            format!("links are not enabled for {offer}; publish it with --publish-with {offer}=links")
        })?;
        self.settled().await;
        let until_s = (SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + lifetime).as_secs();
        let link = |outcome: &Outcome| {
            let query = keys.link_query(outcome.address.as_ref()?.host()?, until_s)?;
            let url = printable(outcome.url.as_ref()?);
            is_same_name(&outcome.offer, offer).then(|| format!("{url}/?{query}"))
        };
        let links: Vec<String> = match &*self.state.borrow() {
            State::Answered(_, outcomes) => outcomes.iter().filter_map(link).collect(),
            State::Asking(_) | State::Refused(_) => Vec::new(),
        };
        if links.is_empty() {
            Err(format!("{offer} currently has no public address; see the `meetpoint up` log for details"))
        } else {
            Ok(links)
        }
    }

    /// Ends all links, and the cookies of passwords.
    pub(super) async fn revoke_links(&self) -> Result<(), String> {
        self.vault.replace_secret()?;
        self.set(self.flags())?;
        self.settled().await;
        Ok(())
    }

    /// The state of each address, as soon as none is waiting any more, or after [`SETTLE_TIMEOUT`].
    pub(super) async fn settled(&self) -> Vec<Report> {
        let mut changes = self.changes();
        let settled = async {
            while self.reports().iter().any(|report| matches!(report, Report::Waiting(_))) {
                changes.next().await;
            }
        };
        let _ = timeout(SETTLE_TIMEOUT, settled).await;
        self.reports()
    }

    fn changes(&self) -> Changes {
        Changes(self.state.subscribe(), self.certificates.changes())
    }

    fn reports(&self) -> Vec<Report> {
        match &*self.state.borrow() {
            _ if self.flags.borrow().published.is_empty() => Vec::new(),
            State::Asking(_) => {
                vec![Report::Waiting("waiting for the server to confirm the published services".to_owned())]
            }
            State::Refused(reason) => {
                vec![Report::Failed(printable(&format!("failed to publish services: {reason}")))]
            }
            State::Answered(server, outcomes) => {
                outcomes.iter().map(|outcome| report(server, self.client.complete(outcome))).collect()
            }
        }
    }

    /// Publishes through this node. Returns after [`Self::stop`], when the server has been told.
    pub(super) async fn run(self: Arc<Self>, node: Arc<Node>) {
        tokio::select! {
            () = dial::keep_linked(&self, &node) => {}
            () = self.serve_sessions() => {}
            () = self.print_changes() => {}
            never = self.certificates.run() => match never {},
        }
    }

    /// Ends the tunnel, so that visitors learn at once that this machine is away. False if there is none.
    pub(super) fn stop(&self) -> bool {
        self.stop.cancel();
        let tunnel = self.tunnel.send_replace(None).filter(|tunnel| !tunnel.is_closed());
        tunnel.inspect(Tunnel::close).is_some_and(|tunnel| tunnel.unlinked_for().is_none())
    }

    async fn serve_sessions(&self) {
        let mut tunnels = self.tunnel.subscribe();
        loop {
            let tunnel = tunnels.borrow_and_update().clone();
            if let Some(tunnel) = tunnel {
                tokio::select! {
                    () = self.client.serve(&tunnel) => {}
                    () = self.send_publications(&tunnel) => {}
                    () = self.take_outcomes(&tunnel) => {}
                }
            }
            // The wait can't fail, because the channel's sender outlives it.
            let _ = tunnels.changed().await;
        }
    }

    async fn send_publications(&self, tunnel: &Tunnel) {
        let mut flags = self.flags.subscribe();
        loop {
            tunnel.send(&self.client.publications());
            let _ = flags.changed().await;
        }
    }

    async fn take_outcomes(&self, tunnel: &Tunnel) {
        while let Some(outcomes) = tunnel.receive::<Vec<Outcome>>().await {
            self.client.set_outcomes(outcomes.clone());
            self.state.send_modify(|state| {
                if let State::Asking(server) | State::Answered(server, _) = state {
                    *state = State::Answered(std::mem::take(server), outcomes);
                }
            });
        }
    }

    /// Prints each new line once.
    async fn print_changes(&self) {
        let (mut changes, mut printed) = (self.changes(), Vec::new());
        loop {
            changes.next().await;
            if !matches!(*self.state.borrow(), State::Asking(_)) {
                let reports = self.reports();
                reports.iter().filter(|report| !printed.contains(*report)).for_each(Report::print);
                printed = reports;
            }
        }
    }
}

/// The changes of all that a [`Report`] depends on.
struct Changes(watch::Receiver<State>, watch::Receiver<()>);

impl Changes {
    async fn next(&mut self) {
        tokio::select! {
            _ = self.0.changed() => {}
            _ = self.1.changed() => {}
        }
    }
}

fn report(server: &str, outcome: Outcome) -> Report {
    let Outcome { offer, address, url, is_ready, problem } = outcome;
    let place = match address {
        Some(Address::Port(port)) => Some(format!("{server}:{port}")),
        _ => url,
    };
    match (place, problem) {
        (Some(place), Some(problem)) => {
            Report::Failed(printable(&format!("{offer} was assigned {place}, but {problem}")))
        }
        (Some(place), None) if is_ready => {
            Report::Published(printable(&format!("{offer} is published at {place}")))
        }
        (Some(place), None) => {
            Report::Waiting(printable(&format!("{offer} is waiting for a certificate for {place}")))
        }
        (None, reason) => {
            Report::Failed(printable(&format!("{offer} is not published: {}", reason.unwrap_or_default())))
        }
    }
}

/// The text comes from the server, and control characters could manipulate the terminal.
fn printable(text: &str) -> String {
    text.replace(is_unprintable, " ")
}
