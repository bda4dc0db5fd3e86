//! Requests and responses on one long-lived stream. This checks the guarantees G2 to G4.

use std::io;
use std::time::Duration;

use meetpoint::PathKind;
use tokio::time::sleep;

use super::super::expectations::IMPROVEMENT_TIME;
use super::{Link, Role, pattern};

/// A longer wait is recorded in the timeline.
const SLOW_RESPONSE: Duration = Duration::from_secs(3);
/// G4 only promises its time bound while a connection is carrying data.
const MAX_BUSY_INTERVAL_MS: u64 = 1_000;

pub(super) async fn serve(link: Link) {
    if let Ok((mut send, mut recv)) = link.connection.accept_bi().await {
        let _ = tokio::io::copy(&mut recv, &mut send).await;
    }
}

pub(super) async fn run(role: Role, len: usize, every_ms: u64) {
    let Some(protocol) = role.protocol() else { return };

    while let Some(link) = role.connect(&protocol).await {
        match exchange(&link, len, Duration::from_millis(every_ms)).await {
            Ok(()) if every_ms <= MAX_BUSY_INTERVAL_MS => check_path(&link),
            Ok(()) => {}
            Err(error) => link.check_failure(error),
        }
        link.connection.close(0, "done");
    }
}

async fn exchange(link: &Link, len: usize, interval: Duration) -> io::Result<()> {
    let stage = &link.context.stage;
    let (mut send, mut recv) = link.connection.open_bi().await?;
    let mut response = vec![0; len];

    for number in (0..).take_while(|_| link.context.should_continue()) {
        let sent_at = stage.now();
        send.write_all(pattern(number, len)).await?;
        recv.read_exact(&mut response).await.map_err(io::Error::other)?;
        link.check_data(&response, pattern(number, len));
        if stage.now() > sent_at + SLOW_RESPONSE {
            link.context.note(format_args!("has waited {:.1?} for a response", stage.now() - sent_at));
        }

        let pair = stage.pair(link.context.index, link.peer);
        if pair.must_connect() && pair.is_unhurried() {
            let mut deadline = pair.response_deadline(link.opened_at, sent_at);
            if interval > Duration::from_millis(MAX_BUSY_INTERVAL_MS) {
                deadline += pair.idle_delay(sent_at);
            }

            if let Some(delay) = stage.now().checked_sub(deadline) {
                link.context.violate(
                    "data resumes too late",
                    format_args!("by {delay:.1?}, for a request at {sent_at:.1?}"),
                );
            }
        }
        sleep(interval).await;
    }
    Ok(())
}

fn check_path(link: &Link) {
    let stage = &link.context.stage;
    let pair = stage.pair(link.context.index, link.peer);
    let has_had_time = stage.now() > link.opened_at + IMPROVEMENT_TIME && !link.context.is_stopping();

    let kind = link.connection.path().borrow().kind;
    if has_had_time && pair.must_end_up_direct() && pair.is_unhurried() && kind != PathKind::Direct {
        link.context.violate("a connection stays on the relay", format_args!("to node {}", link.peer));
    }
}
