//! Uploads on several streams, which the receiver reads in some order. This checks flow control.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::stream::{FuturesUnordered, TryStreamExt as _};
use meetpoint::{RecvStream, WriteError};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::super::expectations::is_starved;
use super::super::plan::{NodeIndex, Plan, ProgramKind, ReadOrder, Upload};
use super::{Context, Link, Role, pattern};

/// The length of one client's turn to warm up.
const WARM_UP_TURN: Duration = Duration::from_secs(2);
/// The longest time that a read may wait on a node that is reading everything.
const MAX_STALL: Duration = Duration::from_secs(15);
/// The checks and the handshake of a connection, which are repeated on a congested link.
const CONNECTION_SETUP_BYTES: usize = 25_000;
/// The unread data of a connection that does not count towards the budget.
const FREE_BYTES: i64 = 40 << 10;

#[derive(Default)]
pub(super) struct Records {
    receivers: Mutex<BTreeMap<NodeIndex, Receiver>>,
}

#[derive(Default)]
struct Receiver {
    last_read_at: Duration,
    /// When the latest pause of a reader ends.
    resumes_at: Duration,
    /// For each client of each program, the acknowledged bytes minus those that were read.
    unread: BTreeMap<(usize, NodeIndex), i64>,
}

/// Returns the uploads to a node, each with its number of clients.
fn uploads_to(plan: &Plan, node: NodeIndex) -> impl Iterator<Item = (Upload, usize)> {
    plan.programs.iter().filter(move |program| plan.first_of(program.to) == node).filter_map(|program| {
        match program.kind {
            ProgramKind::Upload(upload) => Some((upload, plan.groups[program.from].nodes)),
            _ => None,
        }
    })
}

fn budget(plan: &Plan, node: NodeIndex) -> usize {
    (plan.groups[plan.group_of(node)].receive_budget_mib << 20) as usize
}

/// Returns whether unread uploads can fill the part of a node's budget that all connections share.
pub(super) fn may_exceed_budget(plan: &Plan, node: NodeIndex) -> bool {
    let demand = uploads_to(plan, node).map(|(upload, clients)| clients * upload.streams * upload.len);
    demand.sum::<usize>() > budget(plan, node) / 4
}

pub(super) async fn run(role: Role, upload: Upload) {
    let Some(protocol) = role.protocol() else { return };
    let Some(link) = role.connect(&protocol).await else { return };

    match send_all(&link, upload).await {
        Ok(()) => check_speed(&role, upload),
        Err(error) => link.check_failure(error),
    }
    link.connection.close(0, "done");
}

/// Checks that a link which only has this upload to carry has spent a fair part of its time on it.
fn check_speed(role: &Role, upload: Upload) {
    let Context { stage, index, .. } = &role.context;
    let plan = &stage.plan;
    let ends = [*index, role.server].map(|node| plan.settings_of(node));
    let is_undisturbed = plan.programs.len() == 1 && plan.faults.is_empty() && plan.loss_permille == 0;
    if !is_undisturbed || may_exceed_budget(plan, role.server) || ends.iter().any(|end| end.step_us > 20) {
        return;
    }

    let clients = ends[0].nodes;
    let bytes = clients * (CONNECTION_SETUP_BYTES + upload.warm_up_len + upload.streams * upload.len);
    let transfer = Duration::from_millis(8 * bytes as u64 / ends[0].kbit_per_s.min(ends[1].kbit_per_s));
    let turns = if upload.warm_up_len > 0 { WARM_UP_TURN * clients as u32 } else { Duration::ZERO };
    let waits = turns + Duration::from_millis(upload.pause_ms + upload.stagger_ms * upload.streams as u64);

    // Known fault: the smallest congestion window overflows a buffer of less than two packets. The
    // link then counts as crowded, and the connection mostly sends one packet at a time.
    let has_tiny_buffer = ends.iter().any(|end| end.kbit_per_s * end.buffer_ms / 8 < 2 * 1_200);
    let factor = if has_tiny_buffer { 4 } else { 2 };

    let taken = stage.now() - role.starts_at;
    if taken > waits + factor * transfer + 2 * MAX_STALL {
        role.context.violate(
            "a transfer is too slow",
            format_args!("{taken:.1?}, although the link needs {transfer:.1?}"),
        );
    }
}

async fn send_all(link: &Link, upload: Upload) -> io::Result<()> {
    if upload.warm_up_len > 0 {
        let Context { stage, index, .. } = &link.context;
        let clients = stage.plan.nodes_of(stage.plan.group_of(*index));
        send(link, upload.warm_up_len, WARM_UP_TURN * (index - clients.start) as u32).await?;
        stage.sleep_until(link.opened_at + WARM_UP_TURN * clients.len() as u32).await;
    }

    let stagger = Duration::from_millis(upload.stagger_ms);
    try_join_all((0..upload.streams).map(|number| send(link, upload.len, stagger * number as u32))).await?;

    // The receiver confirms that it has read everything.
    link.connection.accept_uni().await?;
    Ok(())
}

async fn send(link: &Link, len: usize, delay: Duration) -> io::Result<()> {
    sleep(delay).await;
    let mut stream = link.connection.open_uni().await?;

    match stream.write_all(pattern(stream.id().index() as usize, len)).await {
        Err(WriteError::Stopped(_)) => return Ok(()),
        written => written?,
    }
    stream.finish()?;

    if stream.stopped().await?.is_none() {
        check_memory(link, len);
    }
    Ok(())
}

/// Counts a stream that the peer has acknowledged, and therefore holds until it has been read.
fn check_memory(link: &Link, len: usize) {
    let stage = &link.context.stage;
    let mut receivers = stage.records.uploads.receivers.lock();
    let Some(unread) = receivers.get_mut(&link.peer).map(|receiver| &mut receiver.unread) else { return };
    let Some(own) = unread.get_mut(&(link.program, link.context.index)) else { return };
    *own += len as i64;

    let held: i64 = unread.values().map(|bytes| (bytes - FREE_BYTES).max(0)).sum();
    if held > budget(&stage.plan, link.peer) as i64 {
        stage.violate(
            "a node exceeds its receive budget",
            format_args!("node {} holds {held} bytes", link.peer),
        );
    }
}

pub(super) async fn serve(link: Link, upload: Upload) {
    let key = (link.program, link.peer);
    with_receiver(&link, |receiver| receiver.unread.insert(key, 0));
    let result = receive_all(&link, upload).await;
    with_receiver(&link, |receiver| receiver.unread.remove(&key));

    if result.is_ok() {
        link.connection.closed().await;
    }
}

async fn receive_all(link: &Link, upload: Upload) -> io::Result<()> {
    let connection = &link.connection;
    if upload.warm_up_len > 0 {
        receive(link, connection.accept_uni().await?, upload.warm_up_len).await?;
    }

    let mut streams = vec![connection.accept_uni().await?];
    let resumes_at = link.context.stage.now() + Duration::from_millis(upload.pause_ms);
    with_receiver(link, |receiver| receiver.resumes_at = receiver.resumes_at.max(resumes_at));
    link.context.stage.sleep_until(resumes_at).await;

    let mut reads = FuturesUnordered::new();
    for remaining in (0..upload.streams).rev() {
        match upload.order {
            ReadOrder::Concurrently => {
                reads.extend(streams.pop().map(|stream| receive(link, stream, upload.len)));
            }
            ReadOrder::InTurn => receive(link, streams.remove(0), upload.len).await?,
            ReadOrder::LastFirst => {}
            ReadOrder::Never => {
                with_receiver(link, |receiver| receiver.unread.remove(&(link.program, link.peer)));
                streams.clear();
            }
        }

        // The reads that have begun continue until the next stream has arrived.
        let waiting = streams.len();
        while remaining > 0 && streams.len() == waiting {
            tokio::select! {
                stream = connection.accept_uni() => streams.push(stream?),
                Some(read) = futures_util::StreamExt::next(&mut reads) => read?,
            }
        }
    }

    reads.try_collect::<()>().await?;
    while let Some(stream) = streams.pop() {
        receive(link, stream, upload.len).await?;
    }
    Ok(connection.open_uni().await?.finish()?)
}

async fn receive(link: &Link, mut stream: RecvStream, len: usize) -> io::Result<()> {
    let mut expected = pattern(stream.id().index() as usize, len);

    loop {
        let waiting_since = link.context.stage.now();
        let Some(chunk) = stream.read_chunk(usize::MAX, true).await? else { break };
        link.check_data(&chunk.bytes, expected.split_off(..chunk.bytes.len()).unwrap_or_default());
        check_stall(link, waiting_since, chunk.bytes.len());
    }

    if !expected.is_empty() {
        link.context.violate(
            "data is lost silently",
            format_args!("{} bytes from node {}", expected.len(), link.peer),
        );
    }
    Ok(())
}

/// Checks that a read has only waited for a good reason.
fn check_stall(link: &Link, waiting_since: Duration, len: usize) {
    let stage = &link.context.stage;
    let now = stage.now();
    let is_fast = |node| {
        let group = stage.plan.settings_of(node);
        group.kbit_per_s >= 20_000 && group.step_us <= 20 && stage.plan.loss_permille == 0
    };

    let busy_until = with_receiver(link, |receiver| {
        receiver.unread.entry((link.program, link.peer)).and_modify(|unread| *unread -= len as i64);
        let last_read_at = std::mem::replace(&mut receiver.last_read_at, now);

        // Where capacity is scarce, other peers may be using all of it.
        // Known fault: if that has cost several retransmissions, QUIC's timer has doubled each time.
        let is_contended = !is_fast(link.context.index) || !is_fast(link.peer);
        let backoff = last_read_at.saturating_sub(waiting_since);
        receiver.resumes_at.max(if is_contended { last_read_at + backoff } else { Duration::ZERO })
    });
    let stall = waiting_since.max(busy_until)..now;
    if stall.end.saturating_sub(stall.start) <= MAX_STALL || is_starved(&stage.plan) {
        return;
    }

    // Unread streams may hold the memory that this one needs.
    let uploads: Vec<_> = uploads_to(&stage.plan, link.context.index).collect();
    let reads_everything = matches!(uploads[..], [(upload, _)] if upload.order == ReadOrder::Concurrently || upload.streams == 1);
    let is_exposed = reads_everything && stage.plan.faults.is_empty();
    let has_memory = is_exposed || !may_exceed_budget(&stage.plan, link.context.index);
    if has_memory && !stage.pair(link.context.index, link.peer).is_disturbed(&stall) {
        link.context.violate("a read stalls", format_args!("from node {} during {stall:.1?}", link.peer));
    }
}

fn with_receiver<T>(link: &Link, action: impl FnOnce(&mut Receiver) -> T) -> T {
    action(link.context.stage.records.uploads.receivers.lock().entry(link.context.index).or_default())
}
