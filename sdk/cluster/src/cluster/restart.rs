//! Restarting members one after the other, while the others do their work.
//!
//! A member is asked to restart. Its program shuts down gracefully, which hands its work over, and its supervisor (systemd,
//! Docker, Kubernetes) starts it again. Only then is the next member asked.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::task::{JoinError, JoinSet};
use tokio::time::sleep;

use super::Cluster;
use crate::access::ENDING;
use crate::health::Problem;
use crate::member::{Member, State};
use crate::messages::{Message, NameInUse, REQUEST_TIMEOUT, RequestError};

/// Timeout for a member to end and be back, unless the program sets another one.
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval between two checks whether a member is back.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A rolling restart that is about to begin. Made by [`Cluster::rolling_restart`].
#[derive(Debug)]
#[must_use = "a rolling restart does nothing until you call `run`"]
pub struct RollingRestart {
    cluster: Cluster,
    max_unavailable: usize,
    delay: Duration,
    only: Option<String>,
    patience: Duration,
}

/// Why a program is to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Ending {
    /// The program's supervisor should start it again.
    Restart,
    /// The member is not needed any more.
    Leave,
}

/// A step of a rolling restart.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestartStep {
    /// A member was asked to restart.
    Asked(String),
    /// A member is back, and offers what it did before.
    Back {
        /// The member's name.
        member: String,
        /// The time since the request.
        after: Duration,
    },
    /// This member was the last one to be asked. It restarts now.
    Own,
}

/// Why a rolling restart has stopped. The members that were not asked yet run as before.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RestartError {
    /// Something is wrong already. No further member was asked.
    #[error("rolling restart stopped because the cluster is unhealthy: {0}")]
    Unhealthy(Problem),
    /// A member does not restart.
    #[error(
        "failed to restart {member}: {error}; make sure the application on that member awaits \
         Cluster::ending_requested"
    )]
    Refused {
        /// The member's name.
        member: String,
        /// The error of the request.
        error: RequestError,
    },
    /// A member has not come back.
    #[error(
        "{member} did not recover within {after:?} of the restart request (state: {state}); check \
         the member's logs and make sure a process supervisor is configured to restart it"
    )]
    NotBack {
        /// The member's name.
        member: String,
        /// The time that was waited.
        after: Duration,
        /// The member's state.
        state: &'static str,
    },
}

impl Cluster {
    /// Restarts all members, one after the other and this one last.
    pub fn rolling_restart(&self) -> RollingRestart {
        let cluster = self.clone();
        RollingRestart {
            cluster,
            max_unavailable: 1,
            delay: Duration::ZERO,
            only: None,
            patience: RESTART_TIMEOUT,
        }
    }

    /// Waits until another member wants this program to end ([`Cluster::rolling_restart`], [`Cluster::remove_node`]). Then call
    /// [`Cluster::stop`], and end the program in such a way that its supervisor does what is wanted. Programs that do not wait for this are
    /// neither restarted nor removed.
    ///
    /// # Errors
    /// [`NameInUse`]: the program waits for it elsewhere.
    pub async fn ending_requested(&self) -> Result<Ending, NameInUse> {
        let mut requests = self.messenger().receive(ENDING)?;
        while let Some(request) = requests.next().await {
            if let Ok(ending) = request.decode() {
                request.answer("");
                return Ok(ending);
            }
        }
        // This member has left.
        std::future::pending().await
    }
}

impl RollingRestart {
    /// The number of members that may be away at the same time; one if not set.
    pub fn max_unavailable(self, members: usize) -> Self {
        Self { max_unavailable: members.max(1), ..self }
    }

    /// Sets the pause after each member's return.
    pub fn delay(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Only members with this metadata: `role=worker`, or `role` for any value.
    pub fn only(self, tag: &str) -> Self {
        Self { only: Some(tag.to_owned()), ..self }
    }

    /// Gives up if a member is not back after this time: two minutes if it is not set.
    pub fn patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Runs the restart, and reports each step to the callback.
    ///
    /// # Errors
    /// [`RestartError`].
    pub async fn run(self, mut tell: impl FnMut(RestartStep)) -> Result<(), RestartError> {
        let own = self.cluster.node().id();
        self.cluster.0.recoveries.rolling_restarts.fetch_add(1, Relaxed);
        let is_wanted = |member: &Member| self.only.as_deref().is_none_or(|tag| has_tag(member, tag));
        let mut members: Vec<Member> = self.cluster.alive().into_iter().filter(is_wanted).collect();
        members.sort_by(|a, b| a.name.cmp(&b.name));
        let is_own_wanted = members.extract_if(.., |member| member.id == own).count() > 0;
        let mut waiting = VecDeque::from(members);
        let mut away = JoinSet::new();
        loop {
            while away.len() < self.max_unavailable
                && let Some(member) = waiting.pop_front()
            {
                if away.is_empty() {
                    self.check()?;
                }
                self.ask(&member).await?;
                tell(RestartStep::Asked(member.name.clone()));
                away.spawn(is_back(self.cluster.clone(), member, self.patience));
            }
            let Some(back) = next_result(&mut away).await else { break };
            tell(back?);
            sleep(self.delay).await;
        }
        if is_own_wanted {
            self.check()?;
            let own = self.cluster.members().into_iter().find(|member| member.id == own);
            if let Some(own) = own {
                self.ask(&own).await?;
                tell(RestartStep::Own);
            }
        }
        Ok(())
    }

    fn check(&self) -> Result<(), RestartError> {
        let is_grave = |problem: &Problem| {
            !matches!(problem, Problem::PoorLink { .. } | Problem::Busy(_) | Problem::Clock(_))
        };
        let problem = self.cluster.health_check().into_iter().find(is_grave);
        problem.map_or(Ok(()), |problem| Err(RestartError::Unhealthy(problem)))
    }

    async fn ask(&self, member: &Member) -> Result<(), RestartError> {
        let refused = |error| RestartError::Refused { member: member.name.clone(), error };
        let ending = Message::encode(ENDING, &Ending::Restart).map_err(|error| refused(error.into()))?;
        self.cluster.messenger().request(member.id, ending, REQUEST_TIMEOUT).await.map(drop).map_err(refused)
    }
}

/// The result of the next waiter that ends. Its panic is passed on: the member may still be away, so no further one may be asked.
async fn next_result<T: 'static>(waiters: &mut JoinSet<T>) -> Option<T> {
    let joined = waiters.join_next().await?;
    match joined.map_err(JoinError::try_into_panic) {
        Ok(result) => return Some(result),
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_)) => {}
    }
    // Only the runtime's shutdown cancels a waiter.
    std::future::pending().await
}

fn has_tag(member: &Member, tag: &str) -> bool {
    match tag.split_once('=') {
        Some((key, value)) => member.metadata.get(key).is_some_and(|known| known == value),
        None => member.metadata.contains_key(tag),
    }
}

/// Waits until a new process of the member is alive and publishes all the metadata keys that it had before.
async fn is_back(cluster: Cluster, before: Member, patience: Duration) -> Result<RestartStep, RestartError> {
    let begun = Instant::now();
    // Start times are compared only for equality, because the member's clock may have been set. Processes that have left are
    // earlier ones.
    let is_another = |member: &Member| {
        member.name == before.name
            && member.state != State::Left
            && (member.id, member.started_unix_ms) != (before.id, before.started_unix_ms)
    };
    let offers_all = |member: &Member| before.metadata.keys().all(|key| member.metadata.contains_key(key));
    loop {
        let newest = cluster.members().into_iter().filter(is_another);
        let newest = newest.max_by_key(|member| (member.state == State::Alive, member.started_unix_ms));
        match newest {
            Some(member) if member.state == State::Alive && offers_all(&member) => {
                return Ok(RestartStep::Back { member: before.name, after: begun.elapsed() });
            }
            newest if begun.elapsed() > patience => {
                let state = match newest {
                    Some(member) if member.state == State::Alive => "running, but some services are missing",
                    Some(member) => member.state.as_str(),
                    None => "away",
                };
                return Err(RestartError::NotBack { member: before.name, after: patience, state });
            }
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "the waiter fails")]
    async fn panic_of_a_waiter_is_passed_on() {
        let mut waiters = JoinSet::<()>::new();
        waiters.spawn(async { panic!("the waiter fails") });
        next_result(&mut waiters).await;
    }
}
