//! The programs that run on the nodes. They only use the SDK's public API, and check what they see.

mod datagrams;
mod echo;
mod farewell;
mod room;
mod upload;

use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use meetpoint::{Builder, CloseReason, ConnectError, Connection, Node, Protocol};
use meetpoint_lab::rng::SeededRng;
use meetpoint_sim::live::Process;
use tokio::time::sleep;

use super::nodes::{index_of, name};
use super::plan::{NodeIndex, Plan, ProgramKind};
use super::stage::Stage;

const RETRY_DELAY: Duration = Duration::from_secs(1);
const PATTERN_LEN: usize = 4 << 20;

/// The data that the programs send.
static PATTERN: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut rng = SeededRng::new(1);
    (0..PATTERN_LEN / 8).flat_map(|_| rng.next_u64().to_le_bytes()).collect()
});

/// Returns test data. It differs for each `variant`.
fn pattern(variant: usize, len: usize) -> &'static [u8] {
    &PATTERN[variant % 4_096..][..len]
}

/// What the programs have sent and received, for checks that need both sides.
#[derive(Default)]
pub(super) struct Records {
    farewells: farewell::Records,
    rooms: room::Records,
    uploads: upload::Records,
}

/// A running node.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) stage: Arc<Stage>,
    pub(super) index: NodeIndex,
    pub(super) process: Process,
    pub(super) node: Node,
}

fn protocol_name(program: usize) -> String {
    format!("program-{program}")
}

/// Registers the protocols that a node accepts, before its peers can see it.
pub(super) fn declare(plan: &Plan, node: NodeIndex, builder: Builder) -> Builder {
    let served = plan.programs.iter().enumerate().filter(|(_, program)| plan.first_of(program.to) == node);

    served.fold(builder, |builder, (number, program)| match program.kind {
        ProgramKind::Farewell { .. } => builder.listen(protocol_name(number)),
        _ => builder.protocol(protocol_name(number)),
    })
}

/// Starts a node's part in each program.
pub(super) fn start(context: &Context) {
    let plan = &context.stage.plan;

    let node = context.node.clone();
    context.process.spawn(async move { while node.accept().await.is_some() {} });

    for (number, program) in plan.programs.iter().copied().enumerate() {
        let server = plan.first_of(program.to);
        let is_client = context.index != server && plan.nodes_of(program.from).contains(&context.index);
        let is_server = context.index == server;
        if !is_client && !is_server {
            continue;
        }

        let role = Role {
            context: context.clone(),
            number,
            server,
            starts_at: Duration::from_millis(program.at_ms),
        };
        match (program.kind, is_server) {
            (ProgramKind::Echo { .. }, true) => role.serve(echo::serve),
            (ProgramKind::Echo { len, every_ms }, false) => {
                role.run("echo", move |role| echo::run(role, len, every_ms));
            }
            (ProgramKind::Datagrams { .. }, true) => role.serve(datagrams::serve),
            (ProgramKind::Datagrams { every_ms }, false) => {
                role.run("datagrams", move |role| datagrams::run(role, every_ms));
            }
            (ProgramKind::Upload(upload), true) => role.serve(move |link| upload::serve(link, upload)),
            (ProgramKind::Upload(upload), false) => role.run("upload", move |role| upload::run(role, upload)),
            (ProgramKind::Farewell { .. }, true) => _ = context.process.spawn(farewell::serve(role)),
            (ProgramKind::Farewell { len }, false) => {
                role.run("farewell", move |role| farewell::run(role, len));
            }
            (ProgramKind::Room { every_ms, stagger_ms }, _) => {
                let starts_at = role.starts_at + Duration::from_millis(stagger_ms * context.index as u64);
                Role { starts_at, ..role }.run("room", move |role| room::run(role, every_ms));
            }
        }
    }
}

/// Checks the records once all programs have finished.
pub(super) fn check_records(stage: &Stage) {
    farewell::check(stage);
    room::check(stage);
}

impl Context {
    /// Spawns a task that must finish.
    pub(super) fn spawn<F>(&self, description: &str, task: impl FnOnce(Self) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let call = self.stage.track(&self.process, format!("{description} on node {}", self.index));
        let task = AssertUnwindSafe(task(self.clone())).catch_unwind();
        let context = self.clone();

        self.process.spawn(async move {
            if task.await.is_err() {
                context.violate("a program panics", "see the message above");
            }
            drop(call);
        });
    }

    fn note(&self, text: impl Display) {
        self.stage.note(format_args!("node {} {text}", self.index));
    }

    fn violate(&self, property: &'static str, details: impl Display) {
        self.stage.violate(property, format_args!("node {}: {details}", self.index));
    }

    /// Returns whether the node has begun to shut down.
    fn is_stopping(&self) -> bool {
        let has_ended = matches!(self.node.state().borrow().server, meetpoint::ServerState::Ended { .. });
        has_ended || self.stage.nodes[self.index].lock().running.is_none()
    }

    /// Returns whether a program without an end of its own should continue.
    fn should_continue(&self) -> bool {
        self.stage.now() < self.stage.programs_end && !self.is_stopping()
    }
}

/// A node's part in one program.
#[derive(Clone)]
struct Role {
    context: Context,
    /// The program's position in the plan.
    number: usize,
    server: NodeIndex,
    starts_at: Duration,
}

impl Role {
    fn protocol(&self) -> Option<Protocol> {
        self.context.node.protocol(&protocol_name(self.number)).ok()
    }

    /// Runs a client when its time has come.
    fn run<F>(self, description: &str, client: impl FnOnce(Self) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.context.clone().spawn(description, |context| async move {
            context.stage.sleep_until(self.starts_at).await;
            if context.should_continue() {
                client(self).await;
            }
        });
    }

    /// Handles each incoming connection in its own task.
    fn serve<F>(self, handler: impl Fn(Link) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let Some(protocol) = self.protocol() else { return };

        self.context.process.clone().spawn(async move {
            while let Some(connection) = protocol.accept().await {
                let link = Link::new(&self, connection);
                self.context.spawn(&format!("the handler for node {}", link.peer), |_| handler(link));
            }
        });
    }

    /// Connects to the server, and retries transient errors as the manual recommends.
    async fn connect(&self, protocol: &Protocol) -> Option<Link> {
        let first_attempt_at = self.context.stage.now();

        while self.context.should_continue() {
            let started_at = self.context.stage.now();
            let result = protocol.connect_when_present(name(self.server)).await;
            self.check_connect_time(first_attempt_at);

            match result {
                Ok(connection) => {
                    self.context.note(format_args!("connects to node {}", self.server));
                    return Some(Link { requested_at: started_at, ..Link::new(self, connection) });
                }
                Err(error) if self.should_retry(started_at, &error) => sleep(RETRY_DELAY).await,
                Err(_) => break,
            }
        }
        None
    }

    fn check_connect_time(&self, first_attempt_at: Duration) {
        let Context { stage, index, .. } = &self.context;
        let elapsed = stage.now() - first_attempt_at;

        if stage.pair(*index, self.server).connect_timeout().is_some_and(|timeout| elapsed > timeout) {
            self.context.violate("a connection opens too late", format_args!("after {elapsed:.1?}"));
        }
    }

    /// Checks the error of a connection attempt, and returns whether another one must succeed.
    fn should_retry(&self, started_at: Duration, error: &ConnectError) -> bool {
        let Context { stage, index, .. } = &self.context;
        if self.context.is_stopping() {
            return false;
        }

        self.context.note(format_args!("fails to connect to node {}: {error}", self.server));
        let pair = stage.pair(*index, self.server);
        if !pair.may_fail(&(started_at..stage.now())) {
            self.context.violate("a call fails in a healthy world", error);
        } else if !error.is_transient() && pair.must_connect() {
            self.context.violate("a passing condition causes a permanent error", error);
        }
        pair.must_connect()
    }
}

/// A connection of a program.
struct Link {
    context: Context,
    /// The program's position in the plan.
    program: usize,
    connection: Connection,
    peer: NodeIndex,
    /// When the client began to connect. The peer can stop before the call has returned.
    requested_at: Duration,
    opened_at: Duration,
}

impl Link {
    fn new(role: &Role, connection: Connection) -> Self {
        Self {
            context: role.context.clone(),
            program: role.number,
            peer: index_of(connection.peer_name()),
            connection,
            requested_at: role.context.stage.now(),
            opened_at: role.context.stage.now(),
        }
    }

    /// Checks a client's error, which must mean that the connection has closed for a good reason.
    ///
    /// Servers do not check their errors, because they cannot tell whether a client has given up
    /// its handshake or has lost the packet that closes the connection.
    fn check_failure(&self, error: impl Display) {
        let Context { stage, index, .. } = &self.context;
        let pair = stage.pair(*index, self.peer);
        let span = self.opened_at..stage.now();
        let may_exceed_budget = upload::may_exceed_budget(&stage.plan, self.peer);

        let reason = self.connection.reason();
        let is_explained = match &reason {
            _ if self.context.is_stopping() => true,
            Some(CloseReason::OverBudget) => may_exceed_budget,
            // A fault may have swallowed the packet with that reason.
            Some(CloseReason::Reset) if may_exceed_budget && pair.is_disturbed(&span) => true,
            // The peer can stop during the handshake, and cannot report its reason then.
            Some(CloseReason::TimedOut | CloseReason::PeerRestarted)
                if pair.has_restarted(&(self.requested_at..span.end)) =>
            {
                true
            }
            Some(reason) => pair.may_close(&span, reason),
            None => pair.may_close(&span, &CloseReason::PeerLeft),
        };

        self.context.note(format_args!("loses its connection to node {}: {reason:?}", self.peer));
        if !is_explained {
            self.context
                .violate("a connection closes", format_args!("to node {}: {reason:?}, {error}", self.peer));
        }
    }

    fn check_data(&self, received: &[u8], sent: &[u8]) {
        self.context.stage.note_progress();
        if received != sent {
            self.context.violate("data is corrupted", format_args!("from node {}", self.peer));
        }
    }
}
