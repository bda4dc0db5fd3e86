//! A write that is directly followed by the node's shutdown. The data must arrive, or the node must
//! report that it may have been lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::super::nodes::{self, index_of, name};
use super::super::plan::NodeIndex;
use super::super::stage::Stage;
use super::{RETRY_DELAY, Role, pattern, protocol_name};

/// A program's position in the plan, and a client.
type Key = (usize, NodeIndex);

#[derive(Default)]
pub(super) struct Records {
    started: Mutex<BTreeSet<Key>>,
    /// The length of each write that was not reported as undelivered, and when it began.
    confirmed: Mutex<BTreeMap<Key, (usize, Duration)>>,
    /// The length of each stream that has ended without an error.
    received: Mutex<BTreeMap<Key, usize>>,
}

pub(super) async fn serve(role: Role) {
    let Ok(listener) = role.context.node.listen(&protocol_name(role.number)) else { return };

    while let Ok((mut stream, peer)) = listener.accept().await {
        let key = (role.number, index_of(&peer.name));

        role.context.spawn("reading a farewell", |context| async move {
            let mut data = Vec::new();
            let result = stream.read_to_end(&mut data).await;

            if data != pattern(0, data.len()) {
                context.violate("data is corrupted", format_args!("from {}", peer.name));
            } else if result.is_ok() {
                context.stage.records.farewells.received.lock().insert(key, data.len());
            }
        });
    }
}

pub(super) async fn run(role: Role, len: usize) {
    let context = &role.context;
    let records = &context.stage.records.farewells;
    let key = (role.number, context.index);
    if !records.started.lock().insert(key) {
        return;
    }

    let started_at = context.stage.now();
    let Ok(mut stream) = context.node.dial_when_present(name(role.server), &protocol_name(role.number)).await
    else {
        return;
    };
    if stream.write_all(pattern(0, len)).await.is_err() {
        return;
    }
    drop(stream);

    if nodes::mark_as_down(&context.stage, context.index).is_none() {
        return;
    }
    context.note("leaves");
    context.node.leave().await;

    let undelivered = context.node.undelivered();
    if undelivered.iter().any(|lost| lost.protocol.contains(&protocol_name(role.number))) {
        context.note(format_args!("reports {undelivered:?}"));
    } else {
        records.confirmed.lock().insert(key, (len, started_at));
    }
    nodes::restart(&context.stage, context.index, RETRY_DELAY);
}

pub(super) fn check(stage: &Stage) {
    let records = &stage.records.farewells;

    for (key @ (program, client), (len, started_at)) in records.confirmed.lock().clone() {
        // A receiver that stops loses what it has acknowledged but not read.
        let server = stage.plan.first_of(stage.plan.programs[program].to);
        let has_stopped = stage.nodes[server]
            .lock()
            .downtime
            .iter()
            .any(|down| down.start >= started_at && !down.start.is_zero());

        let received = records.received.lock().get(&key).copied();
        if received != Some(len) && (received.is_some() || !has_stopped) {
            stage.violate(
                "data is lost silently",
                format_args!("node {client} wrote {len} bytes, and {received:?} arrived"),
            );
        }
    }
}
