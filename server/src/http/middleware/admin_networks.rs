//! Restricts API tokens to the networks in `--admin-network`.
//!
//! Nodes need the same port as operators, so a firewall cannot do this. The check precedes that of
//! the token, so that a client elsewhere cannot find out whether a token is valid.

use std::net::SocketAddr;

use axum::extract::ConnectInfo;
use axum::http::Extensions;
use meetpoint_turn::Cidr;

use super::extract::Denied;
use super::forwarded::UntrustedProxy;
use crate::http::listener::serve::ArrivedAt;

/// The allowed networks. If there are none, every address is allowed.
pub(crate) struct AdminNetworks(pub(crate) Vec<Cidr>);

impl AdminNetworks {
    /// Checks that the client of the request with these extensions may use an API token.
    pub(crate) fn check(&self, request: &Extensions) -> Result<(), Denied> {
        if self.0.is_empty() {
            return Ok(());
        }

        let Some(ConnectInfo(client)) = request.get::<ConnectInfo<SocketAddr>>() else {
            return Err(Denied::Network("the client's address is unknown".to_owned()));
        };
        let ip = client.ip().to_canonical();
        if request.get::<UntrustedProxy>().is_some() {
            return Err(Denied::Network(format!(
                "the request was forwarded by {ip}, which is not in --trusted-proxy, so the client's address \
                 is unknown"
            )));
        }

        let is_local =
            ip.is_loopback() || request.get::<ArrivedAt>().is_some_and(|at| at.0.ip().to_canonical() == ip);
        if is_local || self.0.iter().any(|network| network.contains(ip)) {
            Ok(())
        } else {
            Err(Denied::Network(format!(
                "API tokens are not accepted from {ip}, which is not in --admin-network"
            )))
        }
    }
}
