//! `--announce`: announces the server on the LAN.

use meetpoint::sources::{Announcement, Announcer};
use meetpoint_server::Info;
use tokio::task::JoinSet;

use crate::args::{AnnounceArgs, AnnounceBy};
use crate::log::target;

/// The services in the announcement.
const CAPABILITIES: [&str; 3] = ["rendezvous", "stun", "turn"];

/// Announces the server in background tasks, until the returned set is dropped. Errors are only logged: the server
/// works without announcements.
pub(super) fn start(args: &AnnounceArgs, info: &Info) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let announcement =
        Announcement::new(info.fingerprint.to_string(), args.announce_name.as_str(), info.http.port())
            .capabilities(CAPABILITIES.map(str::to_owned));
    let mut announcer =
        Announcer::new(announcement).group(args.announce_group).interval(args.announce_interval);
    if !info.http.ip().is_unspecified() {
        announcer = announcer.only(info.http.ip());
    }
    for by in &args.announce {
        let (announcer, by) = (announcer.clone(), *by);
        tasks.spawn(async move {
            // Both announcers run until they fail.
            let Err(error) = match by {
                AnnounceBy::Mdns => announcer.mdns().await,
                AnnounceBy::Multicast => announcer.multicast().await,
            };
            tracing::warn!(target: target::SERVE_ANNOUNCE, ?by, %error, "the server can't be announced on the LAN");
        });
    }
    tasks
}
