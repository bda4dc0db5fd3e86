//! Implements `meetpoint seed`, which serves STUN and TURN on a public machine and forwards clients
//! to the cluster's home server.
//!
//! A seed process has its own key and certificate. It has no registry, does not hold any of the
//! home server's secrets, and makes no decisions about nodes. [`home`] maintains the link to the
//! home server, and [`listener`] forwards client connections.

mod certificates;
mod home;
mod listener;

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_io::text_file::read_secret;
use meetpoint_proto::addr;
use meetpoint_relay::{RelayKeys, StunChannels, StunObservation};
use meetpoint_turn::{Secrets, Users};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use crate::config::data_dir::DataDir;
use crate::config::secrets::{self, SecretsError};
use crate::config::{ConfigError, SeedArgs};
use crate::lifecycle::controls::Controls;
use crate::net::addresses::AddressWatch;
use crate::net::challenge_listener::ChallengeListener;
use crate::net::identity::Identity;
use crate::net::listen::{bind_http_of, shown};
use crate::relay::fleet::Responder;
use crate::relay::seed_link::MAX_CLIENTS;
use crate::relay::seed_link::homes::{Homes, guest_secret};
use crate::relay::seed_link::invitation::SeedInvitation;
use crate::relay::{self, TurnServer, TurnSockets};
use crate::run::server::{Listening, RunError, StartError};
use crate::util::uplink::uplink_ips;
use home::Home;
use listener::Listener;
use meetpoint_proto::shell;

/// The file of the data directory that has the invitation.
const INVITATION_FILE: &str = "seed-invitation";
/// Connections from one address: a large office behind one NAT.
const MAX_CLIENTS_PER_SOURCE: usize = MAX_CLIENTS / 4;

/// A seed that has its sockets and its data directory, and does not serve yet.
pub struct Seed {
    listening: Listening,
    controls: Controls,
    home: Arc<Home>,
    listener: Listener,
    turn: TurnServer,
    renewal: BoxFuture<'static, Infallible>,
    observations: mpsc::Receiver<StunObservation>,
    _keys: watch::Sender<RelayKeys>,
    _data: Arc<DataDir>,
}

impl Seed {
    /// Checks flags and invitation, and touches nothing.
    ///
    /// # Errors
    /// As [`Self::bind`].
    pub fn check(args: &SeedArgs) -> Result<(), StartError> {
        Ok(args.clone().validate(read_invitation(args)?.port).map(drop)?)
    }

    /// Stores the invitation in the data directory, for a later start.
    ///
    /// # Errors
    /// As [`Self::bind`].
    pub fn store_invitation(args: &SeedArgs) -> Result<(), StartError> {
        open_data(&args.data, &read_invitation(args)?).map(drop)
    }

    /// Takes the sockets, opens the data directory, and stores the invitation there.
    ///
    /// # Errors
    /// [`StartError`]; its exit code is [`StartError::exit_code`].
    pub async fn bind(args: SeedArgs) -> Result<Self, StartError> {
        let invitation = read_invitation(&args)?;
        let mut config = args.validate(invitation.port)?;
        config.access_limits.max_connections = MAX_CLIENTS;
        config.access_limits.connections_per_source = MAX_CLIENTS_PER_SOURCE;
        let addresses = AddressWatch::start(&config).await?;
        let (socket, missing) = bind_http_of(&config)?;
        let http = socket.local_addr()?;
        let sockets = TurnSockets::bind(&config)?;
        let listen_addrs = sockets.listen_addrs();
        for warning in listen_addrs.missing.iter().chain(&missing) {
            warn!(code = warning.code(), "{warning}");
        }
        let challenge_listener = ChallengeListener::bind(&config, None)?;

        let data = Arc::new(open_data(&config.data, &invitation)?);
        let key = secrets::seed_key(&data)?;
        let identity = Arc::new(Identity::load_or_make(&data)?);
        let renewal = certificates::open(&config, &data, &identity, challenge_listener)?;

        let secret = guest_secret(&key, &invitation.cluster_key);
        let secrets = secret.and_then(|secret| Secrets::new(vec![secret])).map_err(SecretsError::from)?;
        let keys =
            watch::Sender::new(RelayKeys { secrets, users: Users::default(), restrictions: Arc::default() });
        let (turn, ends) = TurnServer::new(&config, http, sockets, &identity, keys.subscribe(), &addresses)?;
        let StunChannels { observations, requests } = ends.channels;
        let responder = Responder::new(&config, &identity, &ends.handle, &listen_addrs, &addresses);
        let controls = Controls::new(&config, &identity, &ends.handle, &addresses);
        let listening =
            Listening::new(shown(http, config.listens_by_default.http), &listen_addrs, &addresses);
        let homes =
            Homes { key, identity, listen_addrs, addresses, requests, responder, table: Arc::default() };
        let home = Arc::new(Home::new(homes, invitation, http.port(), config.external_ip.is_some()));
        let listener = Listener::new(TcpListener::from_std(socket)?, &home, ends.handle, &controls)?;
        Ok(Self {
            listening,
            controls,
            home,
            listener,
            turn,
            renewal,
            observations,
            _keys: keys,
            _data: data,
        })
    }

    /// The bound address for nodes and the home server.
    #[must_use]
    pub fn http(&self) -> SocketAddr {
        self.listening.http
    }

    /// All bound addresses.
    #[must_use]
    pub fn listening(&self) -> &Listening {
        &self.listening
    }

    /// The handles for reloading and draining the running seed.
    #[must_use]
    pub fn controls(&self) -> &Controls {
        &self.controls
    }

    /// The command that gives the home server this seed's address, if the invitation has the address of neither.
    #[must_use]
    pub fn registration(&self) -> Option<String> {
        let SeedInvitation { cluster, name, port: None, home: None, .. } = &self.home.invitation else {
            return None;
        };
        let mut ips = self.home.homes.addresses.now().external.into_iter().chain(uplink_ips(&[]));
        let at = match ips.find(|ip| addr::is_public(*ip)) {
            Some(ip) => SocketAddr::new(ip, self.http().port()).to_string(),
            None => format!("PUBLIC_ADDRESS:{}", self.http().port()),
        };
        Some(format!("meetpoint seeds put --cluster {cluster} {}", shell::word(&format!("{name}@{at}"))))
    }

    /// Serves until `shutdown`, or until drained.
    ///
    /// # Errors
    /// [`RunError`] if a part of the seed ended by itself.
    pub async fn run(mut self, shutdown: CancellationToken) -> Result<(), RunError> {
        let stopping = CancellationToken::new();
        let controls = async {
            self.controls.run(&shutdown, || 0).await;
            stopping.cancel();
            std::future::pending().await
        };
        let turn = relay::run(Some(self.turn), TaskTracker::new(), stopping.clone(), stopping.clone());
        let observations = async {
            while let Some(observation) = self.observations.recv().await {
                self.home.homes.table.observed(&observation);
            }
        };
        let part = tokio::select! {
            part = turn => part,
            never = self.renewal => match never {},
            part = controls => part,
            () = observations => "STUN server",
            () = self.listener.run() => "listener",
            () = self.home.keep_dialling() => "home server link",
        };
        if stopping.is_cancelled() { Ok(()) } else { Err(RunError::TaskEnded(part)) }
    }
}

/// The given invitation, or else the stored one.
fn read_invitation(args: &SeedArgs) -> Result<SeedInvitation, ConfigError> {
    let path = args.data.join(INVITATION_FILE);
    let text = match &args.invitation {
        Some(given) => given.reveal().to_owned(),
        None => read_secret(&path).map_err(|source| match source.kind() {
            ErrorKind::NotFound => ConfigError::SeedInvitation("is missing"),
            _ => ConfigError::File { flag: "--data", path, source },
        })?,
    };
    text.parse().map_err(ConfigError::SeedInvitation)
}

/// Opens the data directory, and stores a new invitation there.
fn open_data(path: &Path, invitation: &SeedInvitation) -> Result<DataDir, StartError> {
    let data = DataDir::open(path)?;
    if data.read(INVITATION_FILE)? != Some(invitation.reveal()) {
        data.write_secret(INVITATION_FILE, &invitation.reveal())?;
    }
    Ok(data)
}
