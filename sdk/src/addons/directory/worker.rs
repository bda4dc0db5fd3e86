//! The queue's shell: takes the application's updates, keeps the file, sends the batches.

use std::collections::HashMap;
use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;

use meetpoint_proto::directory::Update;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep_until;

use super::client::{Client, unix_ms};
use super::error::DirectoryError;
use super::journal::Journal;
use super::queue::{BatchOutcome, Input, Now, Output, Queue};
use crate::clock;

/// A message of the application.
#[derive(Debug)]
pub(super) enum WorkerCommand {
    /// These belong together.
    Updates(Vec<Update>),
    /// The application waits until all before this is acknowledged.
    Flush(oneshot::Sender<Result<(), DirectoryError>>),
}

/// A batch on its way.
type Sending = Pin<Box<dyn Future<Output = BatchOutcome> + Send>>;

/// Runs a queue.
pub(super) struct Worker {
    queue: Queue,
    journal: Option<Journal>,
    client: Arc<Client>,
    commands: mpsc::Receiver<WorkerCommand>,
    flushes: HashMap<u32, oneshot::Sender<Result<(), DirectoryError>>>,
    flush: u32,
    sending: Option<Sending>,
}

impl Worker {
    pub(super) fn new(
        queue: Queue,
        journal: Option<Journal>,
        client: Arc<Client>,
        commands: mpsc::Receiver<WorkerCommand>,
    ) -> Self {
        Self { queue, journal, client, commands, flushes: HashMap::new(), flush: 0, sending: None }
    }

    /// Runs until the node ends. All earlier updates are then in the file.
    pub(super) async fn run(mut self, ended: impl Future<Output = ()>) {
        let mut ended = pin!(ended);
        self.queue.handle_timeout(now());
        loop {
            self.perform();
            let due = self.queue.poll_timeout();
            let alarm = async {
                match due {
                    Some(at) => sleep_until(at.into()).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                command = self.commands.recv(), if self.queue.has_room() => match command {
                    Some(command) => self.handle_command(command),
                    None => return,
                },
                answer = answered(&mut self.sending) => self.queue.handle(now(), Input::BatchOutcome(answer)),
                () = alarm => self.queue.handle_timeout(now()),
                () = &mut ended => break,
            }
        }
        self.commands.close();
        while let Some(command) = self.commands.recv().await {
            self.handle_command(command);
        }
        self.perform();
    }

    fn handle_command(&mut self, command: WorkerCommand) {
        let input = match command {
            WorkerCommand::Updates(updates) => Input::Say(updates),
            WorkerCommand::Flush(reply) => {
                self.flush = self.flush.wrapping_add(1);
                self.flushes.insert(self.flush, reply);
                Input::Flush(self.flush)
            }
        };
        self.queue.handle(now(), input);
    }

    /// Carries out all pending outputs. The journal is written on this thread, because an append only reaches the page cache.
    fn perform(&mut self) {
        while let Some(output) = self.queue.poll_output() {
            match output {
                Output::Note(note) => {
                    if let Some(journal) = &mut self.journal {
                        journal.add(&note);
                    }
                }
                Output::Send(batch) => {
                    let client = Arc::clone(&self.client);
                    self.sending = Some(Box::pin(async move { client.send(&batch).await }));
                }
                Output::Flushed { flush, result } => {
                    if let Some(reply) = self.flushes.remove(&flush) {
                        // The application may no longer wait.
                        let _ = reply.send(result.map_err(DirectoryError::from));
                    }
                }
            }
        }
        if let Some(journal) = &mut self.journal {
            journal.tidy(self.queue.notes());
        }
    }
}

fn now() -> Now {
    Now { at: clock::now(), unix_ms: unix_ms() }
}

async fn answered(sending: &mut Option<Sending>) -> BatchOutcome {
    let answer = match sending {
        Some(answer) => answer.await,
        None => pending().await,
    };
    *sending = None;
    answer
}
