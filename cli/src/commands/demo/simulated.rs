//! Runs the demo's four steps on a simulated network, for machines that cannot create real NATs.
//!
//! The nodes are the real SDK, and the server has the real broker and STUN logic. Only the network
//! and the registry are models. Everything runs in real time, on the calling thread.

use std::error::Error;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use meetpoint::{ClusterNetwork, EffectiveNetwork, Node, PathKind, Reachability, StartError};
use meetpoint_lab::{LabError, SERVER_PRIVATE_ADDR};
use meetpoint_sim::live::{Hardware, Network, Place, Process};
use meetpoint_sim::nats::Nat;
use meetpoint_sim::world::{Conditions, ServerLocation, World};
use tokio::time::timeout;
use tracing::subscriber::NoSubscriber;

use super::story::{HOLE_PUNCHING_STEP, PRIVATE_STEP, UPGRADE_STEP};
use super::timeline::{STEP_TIMEOUT, Timeline};
use crate::exit::Failure;
use crate::output;

const OFFICE: usize = 0;
const HOME: usize = 1;
const ECHO_LEN: usize = 64 << 10;

type StepError = Box<dyn Error + Send + Sync>;

/// `cause` is the reason why there are no real NATs.
pub(super) fn run(timeline: &Timeline, cause: &LabError) -> Result<(), Failure> {
    let cause = cause.to_string();
    output::print(format_args!(
        "This demo simulates the network and the server, because it cannot create real NATs ({}).\n\
         An office network (alice, bob) and a home network (carol) are behind port-restricted NATs.",
        cause.lines().next().unwrap_or_default()
    ))?;

    let _without_logs = tracing::subscriber::set_default(NoSubscriber::default());
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().build().map_err(Failure::failed)?;
    runtime.block_on(steps(timeline))
}

async fn steps(timeline: &Timeline) -> Result<(), Failure> {
    let network = Network::start(build_world());
    let alice = Machine::new(timeline, &network, "alice", OFFICE, 11);
    let bob = Machine::new(timeline, &network, "bob", OFFICE, 12);
    let carol = Machine::new(timeline, &network, "carol", HOME, 11);

    output::print(PRIVATE_STEP)?;
    let bob_node = bob.join().await?;
    bob.wait_until_reachable(&bob_node, false).await?;
    bob.process.spawn(serve_echo(bob_node.clone()));
    let alice_node = alice.join().await?;
    alice.wait_until_reachable(&alice_node, false).await?;
    alice.call_bob(&alice_node).await?;
    carol.be_rejected().await?;

    output::print(
        "\n2. The server's public address is registered as a seed. On a real server, that is one REST request.",
    )?;
    network.with_world(|world| world.set_cluster(ClusterNetwork::Dynamic, EffectiveNetwork::Public, false));

    output::print(UPGRADE_STEP)?;
    alice.wait_until_reachable(&alice_node, true).await?;
    bob.wait_until_reachable(&bob_node, true).await?;

    output::print(HOLE_PUNCHING_STEP)?;
    let carol_node = carol.join().await?;
    carol.call_bob(&carol_node).await
}

fn build_world() -> World {
    let conditions = Conditions {
        one_way: [Duration::from_millis(2); 2],
        jitter: Duration::ZERO,
        loss_permille: 0,
        json: false,
    };
    let mut world = World::new(0, ServerLocation::Both(SERVER_PRIVATE_ADDR.into()), conditions);

    for _ in [OFFICE, HOME] {
        world.add_site(Some(Nat::PortRestricted.kind()));
    }
    world
}

async fn serve_echo(node: Node) -> Result<(), StepError> {
    while let Some(connection) = node.accept().await {
        let (mut send, mut recv) = connection.accept_bi().await?;
        tokio::io::copy(&mut recv, &mut send).await?;
        send.finish()?;
        connection.close_gracefully().await;
    }
    Ok(())
}

/// The simulated machine of one node.
struct Machine<'a> {
    timeline: &'a Timeline,
    name: &'static str,
    process: Process,
    builder: meetpoint::Builder,
}

impl<'a> Machine<'a> {
    fn new(timeline: &'a Timeline, network: &Network, name: &'static str, site: usize, host: u8) -> Self {
        let place = Place {
            site,
            ip: Ipv4Addr::new(192, 168, site as u8, host),
            is_in_container: false,
            is_published: false,
        };
        let (id, token) =
            network.with_world(|world| (world.add_machine(place, Hardware::default()), world.join_token()));

        Self {
            timeline,
            name,
            process: Process::start(network, id),
            builder: network.builder(id).name(name).join_token(token),
        }
    }

    async fn join(&self) -> Result<Node, Failure> {
        let starting = self.builder.clone().start();
        let node = self.run(async { Ok(starting.await?) }).await?;

        let network = node.state().borrow().network;
        self.timeline.print(self.name, &format!("joined (effective cluster type: {network})"))?;
        Ok(node)
    }

    async fn be_rejected(&self) -> Result<(), Failure> {
        let starting = self.builder.clone().start();
        let code = self
            .run(async {
                match starting.await {
                    Err(StartError::Rejected(refusal)) => Ok(refusal.code),
                    Err(error) => Err(error.into()),
                    Ok(_) => Err("the private cluster has admitted this node".into()),
                }
            })
            .await?;

        self.timeline.print(self.name, &format!("rejected: {code}"))
    }

    /// Waits until the node has been classified as private, or as reachable from the internet.
    async fn wait_until_reachable(&self, node: &Node, is_public: bool) -> Result<(), Failure> {
        let mut state = node.state();
        let reachability = self
            .run(async move {
                let state = state
                    .wait_for(|state| state.reachability.is_some() && state.is_upgraded() == is_public)
                    .await?;
                Ok(state.reachability.unwrap_or(Reachability::PrivateOnly))
            })
            .await?;

        let kind = reachability.as_str().replace('_', " ");
        let address = reachability.public_address().map(|addr| format!(", at {addr}")).unwrap_or_default();
        self.timeline.print(self.name, &format!("reachability: {kind}{address}"))
    }

    async fn call_bob(&self, node: &Node) -> Result<(), Failure> {
        let node = node.clone();
        let connection = self.run(async move { Ok(node.connect("bob").await?) }).await?;

        let path = *connection.path().borrow();
        if path.kind != PathKind::Direct {
            return Err(Failure::failed(format!("expected a direct path to bob, but got {path:?}")));
        }
        self.timeline.print(
            self.name,
            &format!(
                "introduced to bob at {}; direct path established in {} ms",
                path.remote,
                millis(path.elapsed)
            ),
        )?;

        let started = Instant::now();
        let echoed = self
            .run(async move {
                let (mut send, mut recv) = connection.open_bi().await?;
                send.write_all(&vec![0; ECHO_LEN]).await?;
                send.finish()?;
                Ok(recv.read_to_end(ECHO_LEN).await?.len())
            })
            .await?;
        self.timeline.print(
            self.name,
            &format!("{echoed} bytes echoed by bob in {} ms over QUIC", millis(started.elapsed())),
        )
    }

    /// Runs a task on this machine.
    async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = Result<T, StepError>> + Send + 'static,
    ) -> Result<T, Failure> {
        let failed =
            |error: &dyn Error| Failure::failed(format!("the simulated node {} failed: {error}", self.name));

        match timeout(STEP_TIMEOUT, self.process.spawn(task)).await {
            Ok(Ok(result)) => result.map_err(|error| failed(&*error)),
            Ok(Err(error)) => Err(failed(&error)),
            Err(error) => Err(failed(&error)),
        }
    }
}

fn millis(duration: Duration) -> String {
    format!("{:.3}", duration.as_secs_f64() * 1_000.0)
}
