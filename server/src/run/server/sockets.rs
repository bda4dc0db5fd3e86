//! The sockets that a server binds before it starts serving.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;

use meetpoint_relay::RelayKeys;
use tokio::sync::watch;

use super::{LeaderContext, StartError};
use crate::addons;
use crate::config::{ConfigError, ServeConfig};
use crate::net::addresses::AddressWatch;
use crate::net::challenge_listener::ChallengeListener;
use crate::net::identity::Identity;
use crate::net::listen::{bind_http_of, bind_metrics, shown};
use crate::relay::{ListenAddrs, RunningTurn, TurnEnds, TurnServer, TurnSockets};
use crate::run::acme;

/// The bound sockets.
pub(crate) struct Sockets {
    pub(crate) http: TcpListener,
    pub(crate) http_addr: SocketAddr,
    pub(crate) metrics: Option<TcpListener>,
    /// The HTTP address as it is shown to the operator.
    pub(crate) http_shown: SocketAddr,
    pub(crate) listen_addrs: ListenAddrs,
    pub(crate) turn: Turn,
    pub(crate) challenges: ChallengeListener,
    pub(crate) addons: addons::Sockets,
    pub(crate) addresses: AddressWatch,
}

/// The STUN and TURN server: sockets for a new one, or one that runs already.
pub(crate) enum Turn {
    New(TurnSockets),
    Running(RunningTurn),
}

impl Sockets {
    /// Binds the sockets, or takes over those that a replicated server keeps open across changes of leader.
    pub(super) async fn open(
        config: &ServeConfig,
        leader_context: Option<&LeaderContext>,
    ) -> Result<Self, StartError> {
        let addresses = match leader_context {
            Some(context) => context.turn.addresses.clone(),
            None => AddressWatch::start(config).await?,
        };
        let wrong = |source| ConfigError::Bind { flag: "--http", addr: config.http, source };
        let (http, metrics, missing, mut listen_addrs, turn) = match leader_context {
            Some(LeaderContext { http, metrics, turn, .. }) => {
                let metrics = metrics.as_ref().map(|metrics| metrics.try_clone()).transpose()?;
                (http.try_clone()?, metrics, None, turn.listen_addrs.clone(), Turn::Running(turn.clone()))
            }
            None => {
                let ((http, missing), metrics) = (bind_http_of(config)?, bind_metrics(config)?);
                let turn = TurnSockets::bind(config)?;
                (http, metrics, missing, turn.listen_addrs(), Turn::New(turn))
            }
        };
        let http_addr = http.local_addr().map_err(wrong)?;
        listen_addrs.missing.extend(missing);
        let http_shown = shown(http_addr, config.listens_by_default.http);
        let addons = addons::Sockets::open(config, leader_context.map(|context| &context.addons))?;

        let mut challenges = ChallengeListener::default();
        if leader_context.is_none() {
            challenges = ChallengeListener::bind(config, addons.public_addrs()[1])?;
            acme::log_mode(config, addons.terminates_tls());
        }
        Ok(Self { http, http_addr, http_shown, metrics, listen_addrs, turn, challenges, addons, addresses })
    }

    /// The public address of this server, if the machine does not have it itself.
    pub(crate) fn external(&self) -> Option<IpAddr> {
        self.addresses.now().external
    }
}

/// Makes the STUN and TURN server, unless it runs already.
pub(super) fn start_turn(
    config: &ServeConfig,
    http: SocketAddr,
    turn: Turn,
    identity: &Arc<Identity>,
    keys: watch::Receiver<RelayKeys>,
    addresses: &AddressWatch,
) -> Result<(Option<TurnServer>, TurnEnds), StartError> {
    match turn {
        Turn::New(sockets) => {
            let (turn, ends) = TurnServer::new(config, http, sockets, identity, keys, addresses)?;
            Ok((Some(turn), ends))
        }
        Turn::Running(running) => Ok((None, running.lead())),
    }
}
