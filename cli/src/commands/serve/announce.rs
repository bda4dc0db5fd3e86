//! Announces the server on the LAN when `--announce` is set.

use std::net::SocketAddr;

use meetpoint::sources::{Announcement, Announcer};
use meetpoint_server::Controls;
use tokio::task::JoinSet;

use crate::args::{AnnounceArgs, AnnounceBy};
use crate::log::target;

/// The services in the announcement.
const CAPABILITIES: [&str; 3] = ["rendezvous", "stun", "turn"];

/// Announces the server in background tasks, until the returned set is dropped. Errors are only logged: the server
/// works without announcements.
pub(super) fn start(args: &AnnounceArgs, http: SocketAddr, controls: &Controls) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for by in &args.announce {
        tasks.spawn(announce(args.clone(), *by, http, controls.clone()));
    }
    tasks
}

/// Announces the server until that fails. Starts over when the server's key changes.
async fn announce(args: AnnounceArgs, by: AnnounceBy, http: SocketAddr, controls: Controls) {
    loop {
        let fingerprint = controls.fingerprint();
        let announcement =
            Announcement::new(fingerprint.to_string(), args.announce_name.as_str(), http.port())
                .capabilities(CAPABILITIES.map(str::to_owned));
        let mut announcer =
            Announcer::new(announcement).group(args.announce_group).interval(args.announce_interval);
        if !http.ip().is_unspecified() {
            announcer = announcer.only(http.ip());
        }

        let announcing = async {
            match by {
                AnnounceBy::Mdns => announcer.mdns().await,
                AnnounceBy::Multicast => announcer.multicast().await,
            }
        };
        tokio::select! {
            Err(error) = announcing => {
                let by = match by {
                    AnnounceBy::Mdns => "mdns",
                    AnnounceBy::Multicast => "multicast",
                };
                tracing::warn!(target: target::SERVE_ANNOUNCE, by, %error, "failed to announce server on the LAN");
                return;
            }
            () = super::rekeyed(&controls, fingerprint) => {}
        }
    }
}
