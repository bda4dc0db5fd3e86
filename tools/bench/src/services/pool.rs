//! A pool of worker processes, with a supervisor that restarts them.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use meetpoint::Node;
use meetpoint_cluster::Cluster;
use meetpoint_test_support::binary::Server;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::failed;
use crate::HarnessError;
use crate::program::program;

/// Timeout for all workers to be there.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A worker's concurrency and its time for one call.
#[derive(Debug, Clone, Copy)]
pub(super) struct WorkerProfile {
    pub(super) slots: usize,
    pub(super) work: Duration,
}

struct Worker {
    process: Child,
    name: String,
    profile: WorkerProfile,
}

impl Drop for Worker {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A server, workers, and a member that calls them.
pub(super) struct WorkerPool {
    pub(super) caller: Cluster,
    workers: Mutex<Vec<Worker>>,
    server: Mutex<Server>,
    folder: TempDir,
}

impl WorkerPool {
    pub(super) async fn launch(profiles: &[WorkerProfile]) -> Result<Arc<Self>, HarnessError> {
        let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
        let server = Server::on_loopback_by(&program(None)?, &folder.path().join("data"), &[]);
        let builder = Node::builder(server.url()).name("caller").join_token(server.join_token());
        let caller = Cluster::start(builder.start().await.map_err(failed)?).map_err(failed)?;
        let pool = Arc::new(Self { caller, workers: Mutex::default(), server: Mutex::new(server), folder });
        for (number, profile) in profiles.iter().enumerate() {
            pool.start(format!("worker{number}"), *profile)?;
        }
        pool.await_workers(profiles.len()).await?;
        Ok(pool)
    }

    pub(super) fn start(&self, name: String, profile: WorkerProfile) -> Result<(), HarnessError> {
        let worker = self.spawn(name, profile)?;
        self.workers.lock().push(worker);
        Ok(())
    }

    fn spawn(&self, name: String, profile: WorkerProfile) -> Result<Worker, HarnessError> {
        let own = std::env::current_exe().map_err(HarnessError::io("this program"))?;
        let (url, token) = {
            let server = self.server.lock();
            (server.url(), server.join_token())
        };
        let numbers = [profile.slots, profile.work.as_micros() as usize].map(|number| number.to_string());
        let mut command = Command::new(own);
        command
            .args(["worker", &name, &url, &token])
            .args(numbers)
            .arg(self.notes(&name))
            .stdin(Stdio::null());
        let process = command.spawn().map_err(HarnessError::io("a worker"))?;
        Ok(Worker { process, name, profile })
    }

    /// The file in which a worker logs transactions.
    pub(super) fn notes(&self, name: &str) -> PathBuf {
        self.folder.path().join(format!("{name}.notes"))
    }

    /// Waits until this many workers offer their service.
    pub(super) async fn await_workers(&self, workers: usize) -> Result<(), HarnessError> {
        let offers = |member: &meetpoint_cluster::Member| {
            member
                .metadata
                .get("services")
                .is_some_and(|services| services.split(',').any(|name| name == "work"))
        };
        let there = async {
            while self.caller.alive().iter().filter(|member| offers(member)).count() < workers {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(START_TIMEOUT, there).await.map_err(|_| failed("not all workers have come"))
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.workers.lock().iter().map(|worker| worker.name.clone()).collect()
    }

    /// Sends a signal to the first worker, or to that of this name.
    pub(super) fn signal(&self, name: &str, signal: Signal) -> Result<(), HarnessError> {
        let workers = self.workers.lock();
        let worker =
            workers.iter().find(|worker| worker.name == name).ok_or_else(|| failed("no such worker"))?;
        kill(Pid::from_raw(worker.process.id() as i32), signal).map_err(failed)
    }

    /// Starts workers that have ended again, until this is dropped.
    pub(super) async fn supervise(&self) -> Result<(), HarnessError> {
        loop {
            let ended: Vec<Worker> = {
                let mut workers = self.workers.lock();
                let has_ended =
                    |worker: &mut Worker| worker.process.try_wait().is_ok_and(|status| status.is_some());
                workers.extract_if(.., has_ended).collect()
            };
            for worker in ended {
                let again = self.spawn(worker.name.clone(), worker.profile)?;
                self.workers.lock().push(again);
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}
