//! Native members. Each one has a thread of this process, so they all read the same clock.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use meetpoint::messages::Channel;
use meetpoint::{Builder, Listener, Node, NodeId, PathKind, Room};
use meetpoint_test_support::lab::runtime_on;
use nix::time::{ClockId, clock_gettime};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::rig::Rig;
use super::tally::{Arrival, Tally};
use super::{IDLE_TIMEOUT, Load, Outcome};

/// The name of the room, the channel and the service of the raw streams.
const NAME: &str = "bench";
const SETUP_TIMEOUT: Duration = Duration::from_secs(120);
/// On an overloaded machine, a direct path can appear to drop data. That pair then stays relayed.
const DIRECT_PATH_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Members {
    members: Vec<Arc<Member>>,
    runtimes: Vec<Runtime>,
}

impl Members {
    /// Starts a member at each site, and waits until all pairs are connected.
    pub(super) fn enter(rig: &Rig) -> Outcome<Self> {
        let runtimes: Vec<_> = rig.sites.iter().map(|site| runtime_on(&site.host)).collect();
        let builder = Node::builder(rig.server.url())
            .join_token(rig.server.join_token())
            .root_certificates(fs::read_to_string(&rig.authority)?);

        let members = run_on_each(
            &runtimes,
            (0..runtimes.len()).map(|index| {
                let entered =
                    Member::enter(builder.clone().name(format!("member-{index}")), runtimes.len() - 1);
                async {
                    timeout(SETUP_TIMEOUT, entered).await.map_err(|_| "timed out waiting for the members")?
                }
            }),
        )?;
        Ok(Self { members, runtimes })
    }

    pub(super) fn use_channel(&self, load: Load) -> Outcome<Tally> {
        let expected = (self.members.len() - 1) * load.count() as usize;

        self.measure(load, self.members.clone(), |member, schedule| async move {
            let send = async {
                for number in 0..load.count() {
                    member.channel.broadcast(schedule.message(number).await).await?;
                }
                Outcome::Ok(())
            };
            let receive = async {
                let mut arrivals = Vec::new();
                while arrivals.len() < expected {
                    let Ok(message) = timeout(IDLE_TIMEOUT, member.channel.recv()).await else { break };
                    let message = message?;
                    arrivals.push(schedule.arrival(message.from.id, &message.data));
                }
                Ok(arrivals)
            };
            Ok(tokio::try_join!(send, receive)?.1)
        })
    }

    /// Measures two members. Like a channel, they use one connection for each direction.
    pub(super) fn use_streams(&self, load: Load) -> Outcome<Tally> {
        let streams = run_on_each(
            &self.runtimes,
            self.members.iter().map(Arc::clone).map(|member| async move {
                let peer = member.room.members().pop().ok_or("the other member has left")?;
                Ok(tokio::try_join!(member.node.dial(peer.id, NAME), member.listener.accept())?)
            }),
        )?;

        self.measure(load, streams, |(mut outgoing, (mut incoming, peer)), schedule| async move {
            let send = async {
                for number in 0..load.count() {
                    outgoing.write_all(&schedule.message(number).await).await?;
                }
                Outcome::Ok(())
            };
            let receive = async {
                let mut arrivals = Vec::new();
                let mut message = vec![0; load.size as usize];
                for _ in 0..load.count() {
                    let Ok(read) = timeout(IDLE_TIMEOUT, incoming.read_exact(&mut message)).await else {
                        break;
                    };
                    read?;
                    arrivals.push(schedule.arrival(peer.id, &message));
                }
                Ok(arrivals)
            };
            Ok(tokio::try_join!(send, receive)?.1)
        })
    }

    /// Runs `exchange` at each member, with that member's element of `inputs`.
    fn measure<T, F>(&self, load: Load, inputs: Vec<T>, exchange: impl Fn(T, Schedule) -> F) -> Outcome<Tally>
    where
        F: Future<Output = Outcome<Vec<Arrival>>> + Send + 'static,
    {
        let cpu_before = self.cpu()?;
        let epoch = Instant::now();
        let spacing = load.interval() / inputs.len() as u32;

        let tasks = inputs
            .into_iter()
            .zip(1_u32..)
            .map(|(input, position)| exchange(input, Schedule { load, epoch, offset: spacing * position }));
        let arrivals = run_on_each(&self.runtimes, tasks)?;
        Ok(Tally::new(&arrivals, load.count(), self.cpu()? - cpu_before))
    }

    /// Returns the CPU time of the members' threads. That of the process would include the switch.
    fn cpu(&self) -> Outcome<Duration> {
        let read = || async { Ok(Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)?)) };
        let application: Duration = run_on_each(&self.runtimes, std::iter::repeat_with(read))?.iter().sum();
        Ok(application + background_cpu()?)
    }
}

/// Returns the CPU time of the threads that the SDK starts for itself.
fn background_cpu() -> Outcome<Duration> {
    let mut nanoseconds = 0;
    for thread in fs::read_dir("/proc/self/task")? {
        let path = thread?.path();
        if fs::read_to_string(path.join("comm")).is_ok_and(|name| name.trim_end() == "meetpoint") {
            let statistics = fs::read_to_string(path.join("schedstat"))?;
            nanoseconds += statistics.split(' ').next().unwrap_or_default().parse::<u64>()?;
        }
    }
    Ok(Duration::from_nanos(nanoseconds))
}

struct Member {
    node: Node,
    room: Room,
    channel: Channel,
    listener: Listener,
}

impl Member {
    async fn enter(builder: Builder, others: usize) -> Outcome<Arc<Self>> {
        let node = builder.start().await?;
        let listener = node.listen(NAME)?;
        let acceptor = node.clone();
        tokio::spawn(async move {
            while let Some(connection) = acceptor.accept().await {
                tokio::spawn(async move { connection.closed().await });
            }
        });

        let mut room = node.room(NAME).await?;
        let channel = room.channel(NAME)?;
        // A member is reported again if it reconnects to the server.
        let mut members = BTreeSet::new();
        while members.len() < others {
            members.insert(room.next_joined().await?.id);
        }

        channel.broadcast("hello").await?;
        for _ in 0..others {
            channel.recv().await?;
        }

        let deadline = Instant::now() + DIRECT_PATH_TIMEOUT;
        for member in members {
            // This connection reveals the path that it shares with the channel's connection.
            let connection = node.connect_when_present(member).await?;
            let mut path = connection.path();
            if timeout_at(deadline, path.wait_for(|path| path.kind == PathKind::Direct)).await.is_err() {
                println!("note: {}", node.explain(member));
            }
        }
        Ok(Arc::new(Self { node, room, channel, listener }))
    }
}

/// When one member sends. A message contains its number and the time at which it was due.
#[derive(Clone, Copy)]
struct Schedule {
    load: Load,
    epoch: Instant,
    offset: Duration,
}

impl Schedule {
    /// Waits until a message is due, and returns it.
    async fn message(self, number: u32) -> Vec<u8> {
        let due = self.offset + self.load.interval() * number;
        let mut message = Vec::with_capacity(self.load.size as usize);
        message.put_u32(number);
        message.put_f64(due.as_secs_f64());
        message.resize(self.load.size as usize, 0);

        sleep_until(self.epoch + due).await;
        message
    }

    fn arrival(self, from: NodeId, mut message: &[u8]) -> Arrival {
        let number = message.get_u32();
        let latency_ms = 1e3 * (self.epoch.elapsed().as_secs_f64() - message.get_f64());
        Arrival { from, number, latency_ms }
    }
}

/// Runs one task on each runtime concurrently, and returns their results in order.
fn run_on_each<T: Send + 'static>(
    runtimes: &[Runtime],
    tasks: impl Iterator<Item = impl Future<Output = Outcome<T>> + Send + 'static>,
) -> Outcome<Vec<T>> {
    let mut running = JoinSet::new();
    for (index, (runtime, task)) in runtimes.iter().zip(tasks).enumerate() {
        running.spawn_on(async move { (index, task.await) }, runtime.handle());
    }

    // The earliest error is the cause of any others.
    let mut results = BTreeMap::new();
    while let Some(joined) = runtimes[0].block_on(running.join_next()) {
        let (index, result) = joined?;
        results.insert(index, result?);
    }
    Ok(results.into_values().collect())
}
