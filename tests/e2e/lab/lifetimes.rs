//! Plays random orders of open, write, finish, cancel, drop, leave and runtime shutdown on both
//! sides of lossy and slow paths.
//!
//! Each side writes by its own connection, and reads the other's. A finished stream has to arrive whole. Only if the sender has called
//! `close`, or the receiver has ended early, it is enough that the sender learns of the loss. `MEETPOINT_SEED` sets the first seed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use futures_util::{FutureExt as _, TryFutureExt as _};
use meetpoint::{Builder, Connection, Node, PathKind, RecvStream, SendStream, StreamId};
use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::{keep_apart, lab_or_skip, runtime_on};
use meetpoint_test_support::poll::wait_until;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::runtime;
use tokio::sync::Barrier;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

const SEEDS: u64 = 32;
const SEEDS_AT_ONCE: usize = 8;
const LOSS_PERCENT: u32 = 5;
/// Less than the default linger time, so that a call which runs into that fails the test.
const STEP_TIMEOUT: Duration = Duration::from_secs(55);

/// The uplink that all nodes of one side share in the test of a slow line.
const SLOW_LINE: &str = "tbf rate 2mbit burst 16k latency 300ms";

/// How one side shuts its node down.
#[derive(Clone, Copy, PartialEq)]
enum Ending {
    Leave,
    Drop,
    RuntimeShutdown,
}

/// What one side has done and seen.
#[derive(Debug, Default)]
struct Record {
    /// The lengths of the streams that it has finished, and of those that it has read to their end.
    finished: BTreeMap<StreamId, usize>,
    received: BTreeMap<StreamId, usize>,
    known_lost: BTreeSet<StreamId>,
    has_closed: bool,
    has_ended_early: bool,
}

struct Writer {
    rng: ChaCha8Rng,
    connection: Option<Connection>,
    /// Each open stream, and its length.
    streams: Vec<(SendStream, usize)>,
    /// Halves and finished streams that the program still holds.
    held: Vec<Box<dyn Send>>,
    /// For a node that is dropped: whether each finished stream was acknowledged.
    receipts: Option<Vec<(StreamId, BoxFuture<'static, bool>)>>,
    record: Record,
}

fn below(rng: &mut ChaCha8Rng, bound: usize) -> usize {
    rng.next_u32() as usize % bound
}

fn moment(rng: &mut ChaCha8Rng) -> Duration {
    Duration::from_millis([0, 0, 1, 5, 30][below(rng, 5)])
}

fn content(range: std::ops::Range<usize>) -> Vec<u8> {
    range.map(|at| u8::try_from(at % 251).expect("a byte")).collect()
}

impl Writer {
    async fn step(&mut self) {
        let action = below(&mut self.rng, 40);
        match action {
            0..8 => self.open().await,
            8 => self.connection = None,
            9 if below(&mut self.rng, 3) == 0 => {
                self.record.has_closed |=
                    self.connection.as_ref().inspect(|open| open.close(7, "enough")).is_some();
            }
            9..12 => self.held.clear(),
            12..15 => sleep(moment(&mut self.rng)).await,
            _ if self.streams.is_empty() => self.open().await,
            _ => {
                let (mut send, len) = self.streams.swap_remove(below(&mut self.rng, self.streams.len()));
                match action {
                    15..17 => drop(send.reset(1_u32.into())),
                    17..25 => self.finish(send, len),
                    _ => self.write(send, len).await,
                }
            }
        }
    }

    async fn open(&mut self) {
        let Some(connection) = &self.connection else { return };
        if below(&mut self.rng, 2) == 0 {
            self.streams.extend(connection.open_uni().await.map(|send| (send, 0)));
        } else if let Ok((send, recv)) = connection.open_bi().await {
            self.streams.push((send, 0));
            self.held.push(Box::new(recv));
        }
    }

    async fn write(&mut self, mut send: SendStream, len: usize) {
        let data = content(len..len + [1, 100, 3_000, 40_000][below(&mut self.rng, 4)]);
        if let Ok(written) = timeout(moment(&mut self.rng), send.write(&data)).await.unwrap_or(Ok(0)) {
            self.streams.push((send, len + written));
        }
    }

    /// Finishes a stream by a call, or by its drop.
    fn finish(&mut self, mut send: SendStream, len: usize) {
        self.record.finished.insert(send.id(), len);
        if let Some(receipts) = &mut self.receipts {
            receipts.push((send.id(), send.stopped().map(|stopped| stopped.is_ok()).boxed()));
        }
        if below(&mut self.rng, 2) == 0 {
            send.finish().expect("it is open");
            self.held.push(Box::new(send));
        }
    }

    fn drop_handles(&mut self) {
        while let Some((send, len)) = self.streams.pop() {
            self.finish(send, len);
        }
        self.held.clear();
        self.connection = None;
    }

    async fn collect_receipts(&mut self) {
        for (id, is_acknowledged) in self.receipts.take().unwrap_or_default() {
            if !is_acknowledged.await {
                self.record.known_lost.insert(id);
            }
        }
    }
}

async fn read_all(connection: Connection, is_late: bool) -> BTreeMap<StreamId, usize> {
    if is_late {
        connection.closed().await;
    }
    let mut readers = JoinSet::new();
    loop {
        let mut recv: RecvStream = tokio::select! {
            Ok(recv) = connection.accept_uni() => recv,
            Ok((_, recv)) = connection.accept_bi() => recv,
            else => return readers.join_all().await.into_iter().flatten().collect(),
        };
        readers.spawn(async move {
            let data = recv.read_to_end(usize::MAX).await.ok()?;
            assert!(data == content(0..data.len()), "the content differs");
            Some((recv.id(), data.len()))
        });
    }
}

async fn in_time<T>(seed: u64, step: &str, call: impl Future<Output = T>) -> T {
    timeout(STEP_TIMEOUT, call)
        .await
        .unwrap_or_else(|_| panic!("seed {}, side {}: {step} hangs", seed / 2, seed % 2))
}

async fn play(builder: Builder, peer: String, seed: u64, kind: PathKind, both: Arc<Barrier>) -> Record {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let ending = [Ending::Drop, Ending::Leave, Ending::RuntimeShutdown][below(&mut rng, 3)];
    let runtime =
        runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    // The other nodes use the shared runtime, which is checked for leftover tasks.
    let host =
        if ending == Ending::RuntimeShutdown { runtime.handle().clone() } else { runtime::Handle::current() };
    let node = host.spawn(builder.start()).await.expect("no panic").expect("a node");
    // A runtime cannot be dropped in a task, which would also happen if an assertion failed.
    let (stop_runtime, stopping) = std::sync::mpsc::channel::<()>();
    let stopped = spawn_blocking(move || {
        let _ = stopping.recv();
        drop(runtime);
    });
    let protocol = node.protocol("play/1").expect("a protocol");
    both.wait().await;
    for _ in 0..below(&mut rng, 8) {
        let _ = timeout(moment(&mut rng), node.connect(&peer)).await;
    }
    // Enough losses in a row make a handshake time out.
    let connecting = protocol.connect(&peer).or_else(|_| protocol.connect(&peer));
    let outgoing = in_time(seed, "connect", connecting).await.expect("a connection");
    let incoming = in_time(seed, "accept", protocol.accept()).await.expect("a connection");
    in_time(seed, "the path", outgoing.path().wait_for(|path| path.kind == kind)).await.expect("the path");
    let reading = tokio::spawn(read_all(incoming.clone(), below(&mut rng, 3) == 0)).map(Result::ok).shared();
    both.wait().await;
    assert_eq!(incoming.reason(), None, "seed {seed}: the accepted connection was abandoned");
    drop(incoming);
    both.wait().await;

    let record = Record { has_ended_early: below(&mut rng, 2) == 0, ..Record::default() };
    let receipts = (ending == Ending::Drop).then(Vec::new);
    let mut writer =
        Writer { rng, connection: Some(outgoing), streams: Vec::new(), held: Vec::new(), receipts, record };
    for _ in 0..below(&mut writer.rng, 40) {
        writer.step().await;
    }
    if !writer.record.has_ended_early {
        writer.drop_handles();
        in_time(seed, "a receipt", writer.collect_receipts()).await;
        in_time(seed, "reading", reading.clone()).await;
    }
    match ending {
        Ending::Leave => {
            let _ = timeout(moment(&mut writer.rng), node.leave()).await;
            in_time(seed, "leave", node.leave()).await;
        }
        Ending::RuntimeShutdown => {
            drop(stop_runtime);
            in_time(seed, "the runtime's shutdown", stopped).await.expect("no panic");
            // The process could exit now.
            assert!(writer.connection.iter().all(|held| held.reason().is_some()), "seed {seed}");
        }
        Ending::Drop => {}
    }
    writer.record.known_lost.extend(node.undelivered().into_iter().flat_map(|report| report.streams));
    drop(node);
    in_time(seed, "a receipt after the end", writer.collect_receipts()).await;
    writer.record.received =
        in_time(seed, "reading after the end", reading).await.expect("the reader does not panic");
    // A drop would finish them while a dropped node still lingers.
    for (send, _) in &mut writer.streams {
        let _ = send.reset(1_u32.into());
    }
    writer.record
}

/// Returns the number of streams that had to arrive.
fn judge(seed: u64, sender: &Record, receiver: &Record) -> usize {
    let may_be_lost = sender.has_closed || receiver.has_ended_early;
    for (id, len) in &sender.finished {
        let is_whole = receiver.received.get(id) == Some(len);
        let is_excused = may_be_lost && sender.known_lost.contains(id);
        assert!(is_whole || is_excused, "seed {seed}, {id}:\n{sender:?}\n{receiver:?}");
    }
    let unfinished = receiver.received.keys().find(|id| !sender.finished.contains_key(id));
    assert_eq!(unfinished, None, "seed {seed}: a stream seems whole and is not");
    if may_be_lost { 0 } else { sender.finished.len() }
}

fn check(test: &str, kind: PathKind, queue: Option<&str>) {
    let Some(mut lab) = lab_or_skip(test) else { return };
    let mut gateways = [(); 2].map(|()| lab.gateway(NatKind::PortRestricted).expect("a gateway"));
    if kind == PathKind::Relayed {
        keep_apart(&lab, &gateways[0], &gateways[1]);
    }
    let hosts = gateways.each_mut().map(|gateway| lab.host_behind(gateway).expect("a host"));
    let rule = format!("meta l4proto udp numgen random mod 100 < {LOSS_PERCENT} drop");
    for host in &hosts {
        shell(
            host,
            &format!("nft 'table ip t {{ chain loss {{ type filter hook input priority 0; {rule}; }}; }}'"),
        );
        if let Some(queue) = queue {
            shell(host, &format!("tc qdisc add $(ip route show default | grep -o 'dev [^ ]*') root {queue}"));
        }
    }
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), &[]);
    let runtimes = hosts.each_ref().map(runtime_on);
    let play_both = async |seed: &u64| {
        let both = Arc::new(Barrier::new(2));
        let sides = [(0_u8, "a", "b"), (1, "b", "a")].map(|(side, own, peer)| {
            let builder =
                Node::builder(server.url()).name(format!("{own}{seed}")).join_token(server.join_token());
            let playing =
                play(builder, format!("{peer}{seed}"), 2 * seed + u64::from(side), kind, Arc::clone(&both));
            runtimes[usize::from(side)].spawn(playing).map(|record| record.expect("no panic"))
        });
        let records =
            timeout(2 * STEP_TIMEOUT, join_all(sides)).await.unwrap_or_else(|_| panic!("seed {seed} hangs"));
        judge(*seed, &records[0], &records[1]) + judge(*seed, &records[1], &records[0])
    };
    let first = std::env::var("MEETPOINT_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    let seeds: Vec<u64> = (first..first + SEEDS).collect();
    let rounds = seeds.chunks(SEEDS_AT_ONCE);
    let demanded: usize =
        rounds.flat_map(|seeds| runtimes[0].block_on(join_all(seeds.iter().map(&play_both)))).sum();
    assert!(demanded > seeds.len(), "only {demanded} streams had to arrive");
    for (host, runtime) in hosts.iter().zip(&runtimes) {
        let tasks = || runtime.metrics().num_alive_tasks();
        wait_until(|| tasks() == 0, || format!("{} tasks are left", tasks()));
        let sockets = || shell(host, "ss -Huan; ss -Htn state established");
        wait_until(|| sockets().trim().is_empty(), sockets);
    }
}

#[test]
fn nothing_is_lost_in_silence_on_a_direct_path() {
    check("nothing_is_lost_in_silence_on_a_direct_path", PathKind::Direct, None);
}

#[test]
fn nothing_is_lost_in_silence_through_the_relay() {
    check("nothing_is_lost_in_silence_through_the_relay", PathKind::Relayed, None);
}

#[test]
fn nothing_is_lost_in_silence_on_a_slow_line() {
    check("nothing_is_lost_in_silence_on_a_slow_line", PathKind::Direct, Some(SLOW_LINE));
}
