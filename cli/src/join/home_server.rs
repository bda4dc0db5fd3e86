//! Opens HTTP connections to the server that this machine is logged in to.

use meetpoint::{Fingerprint, ServerStream, ServerUrl, open_stream};

use super::stored_login::Login;
use crate::exit::Failure;

/// A server that answers, with the way to trust it.
pub(crate) struct HomeServer {
    pub(crate) url: ServerUrl,
    pin: Option<Fingerprint>,
    insecure_http: bool,
}

impl HomeServer {
    /// The first server of the login that answers.
    pub(crate) async fn find(login: &Login) -> Result<Self, Failure> {
        let pins: Vec<_> = login.pins().into_iter().map(Some).collect();
        let mut failure =
            Failure::no_server("no server is configured; run `meetpoint login` or use --rendezvous");
        for url in &login.rendezvous {
            let url: ServerUrl = url.parse().map_err(Failure::usage)?;
            for &pin in if pins.is_empty() { &[None][..] } else { &pins } {
                match open_stream(&url, pin, login.insecure_http).await {
                    Ok(_) => return Ok(Self { url, pin, insecure_http: login.insecure_http }),
                    Err(error) => failure = Failure::no_server(format!("{url}: {error}")),
                }
            }
        }
        Err(failure)
    }

    /// Opens a connection for one request.
    pub(crate) async fn open(&self) -> Result<ServerStream, Failure> {
        open_stream(&self.url, self.pin, self.insecure_http).await.map_err(Failure::no_server)
    }
}
