//! Handles the input that the application sends through the node's handles.

use meetpoint_agent::Input;
use meetpoint_proto::wire::Pass;
use tokio::sync::mpsc;

use super::Driver;
use crate::api::command::Command;
use crate::api::shared::{Shared, Unused};
use crate::clock;
use crate::sources::SourceEvent;

/// An event of the [`Application`].
pub(super) enum ApplicationEvent {
    Command(Command),
    /// The last connection to a peer has closed.
    PathUnused(Unused),
    /// The handle of a room has been dropped.
    RoomDropped,
    /// The application's backend has returned a pass (JWT) or an error.
    PassFetched(Result<Pass, String>),
}

/// The queues on which the application's input reaches the driver.
pub(crate) struct Application {
    unused: mpsc::UnboundedReceiver<Unused>,
    commands: mpsc::Receiver<Command>,
    pass_sender: mpsc::Sender<Result<Pass, String>>,
    passes: mpsc::Receiver<Result<Pass, String>>,
}

impl Application {
    pub(crate) fn new(commands: mpsc::Receiver<Command>, unused: mpsc::UnboundedReceiver<Unused>) -> Self {
        // The agent requests one pass at a time.
        let (pass_sender, passes) = mpsc::channel(1);

        Self { unused, commands, pass_sender, passes }
    }

    /// Waits for the next event. This method is cancel safe.
    pub(super) async fn next(&mut self, shared: &Shared) -> ApplicationEvent {
        tokio::select! {
            // A closed queue is not an event, because the driver outlives the node's last handle
            // while connections linger.
            Some(command) = self.commands.recv() => ApplicationEvent::Command(command),
            Some(unused) = self.unused.recv() => ApplicationEvent::PathUnused(unused),
            () = shared.room_dropped.notified() => ApplicationEvent::RoomDropped,
            Some(pass) = self.passes.recv() => ApplicationEvent::PassFetched(pass),
        }
    }

    /// Returns the next queued [`ApplicationEvent::PathUnused`] without waiting.
    pub(super) fn try_next_unused(&mut self) -> Option<Unused> {
        self.unused.try_recv().ok()
    }

    pub(super) fn pass_sender(&self) -> mpsc::Sender<Result<Pass, String>> {
        self.pass_sender.clone()
    }

    /// Cancels any call to the application's backend that is in progress.
    pub(super) fn close_passes(&mut self) {
        self.passes.close();
    }
}

impl Driver {
    pub(super) fn on_application_event(&mut self, event: ApplicationEvent) {
        match event {
            ApplicationEvent::Command(command) => self.on_command(command),
            ApplicationEvent::PathUnused(unused) => self.add_idle_path(clock::now(), &unused),
            ApplicationEvent::RoomDropped => self.leave_dropped_rooms(),
            ApplicationEvent::PassFetched(pass) => self.pass_fetched(pass),
        }
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Connect { peer, wait, reply, head_start } => {
                self.head_starts.add(&peer, head_start);
                self.connect(peer, wait, vec![reply]);
            }
            Command::Secrets(secrets) => {
                self.parts.servers.set_secrets(&secrets);
                self.feed(Input::Secrets(secrets));
            }
            Command::ProbeServer => self.feed(Input::ProbeServer),
            Command::ForgetCluster => self.feed(Input::ForgetCluster),
            Command::Server(url) => self.on_source_event(&SourceEvent::of_seed(url)),
            Command::Members(report) => self.feed(Input::Members(report)),
            Command::Offers(offers) => self.feed(Input::Offers(offers)),
            // An error means that the application is no longer waiting.
            Command::ObservedAddrs(reply) => _ = reply.send(self.parts.agent.observed_addrs()),
            Command::IsDormant(reply) => _ = reply.send(self.parts.agent.is_dormant()),
            Command::Power(power) => self.power(power),
            Command::TakeLease { lease, request, reply } => self.take_lease(lease, request, reply),
            Command::Decide { lease, request, reply } => self.decide(lease, request, reply),
            Command::WriteLease { lease, state, reply } => self.write_lease(lease, state, reply),
            Command::EndLease { lease } => self.end_lease(lease),
            Command::EnterRoom { writer, metadata } => self.enter_room(writer, metadata),
            Command::Leave => {
                self.end_dropped_leases();
                self.feed(Input::Leave);
            }
        }
    }
}
