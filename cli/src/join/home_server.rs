//! Opens HTTP connections to the server that this machine is logged in to.

use meetpoint::{Pins, ServerStream, ServerUrl, open_pinned_stream};

use super::stored_login::Login;
use crate::exit::Failure;

/// A server that answers, with the way to trust it.
pub(crate) struct HomeServer {
    pub(crate) url: ServerUrl,
    pins: Pins,
    insecure_http: bool,
}

impl HomeServer {
    /// The first server of the login that answers.
    pub(crate) async fn find(login: &Login) -> Result<Self, Failure> {
        let pins = login.server_pins();
        let mut failure =
            Failure::no_server("no server is configured; run `meetpoint login` or use --server");
        for url in &login.rendezvous {
            let url: ServerUrl = url.parse().map_err(Failure::usage)?;
            match open_pinned_stream(&url, &pins, login.insecure_http).await {
                Ok(_) => return Ok(Self { url, pins, insecure_http: login.insecure_http }),
                Err(error) => failure = Failure::no_server(format!("{url}: {error}")),
            }
        }
        Err(failure)
    }

    /// Opens a connection for one request.
    pub(crate) async fn open(&self) -> Result<ServerStream, Failure> {
        open_pinned_stream(&self.url, &self.pins, self.insecure_http).await.map_err(Failure::no_server)
    }
}
