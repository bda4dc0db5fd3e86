//! A group's answers to other servers.

use std::io;
use std::time::Duration;

use openraft::{ReadPolicy, ServerState};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::info;

use super::{ELECTION_TIMEOUT, Group, Instance, Renewal};
use crate::channel::Channel;
use crate::codec::failed;
use crate::handle::{state, until};
use crate::machine::of_store;
use crate::rpc::{Order, Request, Response};
use crate::survey::Standing;
use crate::types::{Generation, Metrics};

/// The time limit for one part of a snapshot.
const PART_TIMEOUT: Duration = Duration::from_secs(30);

impl Group {
    /// Carries out an order of the registry's leader.
    pub(crate) async fn obey(&self, order: Order) -> io::Result<Response> {
        let registry_vote = state(&self.registry.raft).vote;
        let instance = self.started(Generation::default()).await?;
        let had = instance.machine.log.confirmations.ready().await?.last;
        let raft = &instance.participant.raft;
        let now = state(raft);
        match order {
            Order::Survey => {
                return Ok(Response::Standing(Box::new(Standing {
                    registry_vote,
                    generation: instance.machine.generation,
                    last: instance.machine.log.newest().await?,
                    had,
                    members: now.membership_config.membership().clone(),
                    position: instance.machine.position(),
                    rank: instance.machine.rank.clone(),
                })));
            }
            Order::Campaign if now.state != ServerState::Leader => {
                raft.trigger().elect(false).await.map_err(failed)?;
                let is_over =
                    |later: &Metrics| later.vote != now.vote && later.state != ServerState::Candidate;
                until(raft, Some(ELECTION_TIMEOUT), is_over)
                    .await
                    .map_err(|_| failed("election timed out: not enough votes"))?;
            }
            Order::Found { generation, leader } if generation.number > instance.machine.generation.number => {
                // The first renewal counts.
                let _ = instance.renewal.set(Renewal { generation, ordered_by: Some(leader) });
                self.started(generation).await?;
            }
            Order::Campaign | Order::Found { .. } => {}
        }
        Ok(Response::Done)
    }

    /// Serves a connection of this group until the connection or the instance ends. An earlier generation gives way to a later one.
    pub(crate) async fn serve(&self, channel: &mut Channel, generation: Generation) -> io::Result<()> {
        let instance = self.started(Generation::default()).await?;
        if instance.machine.generation < generation {
            // The first renewal counts.
            let _ = instance.renewal.set(Renewal { generation, ordered_by: None });
        }
        let instance = self.started(generation).await?;
        if instance.machine.generation > generation {
            return Err(failed("the replication group has been recreated"));
        }
        channel.send(&Response::Done).await?;
        let answer_all = async {
            loop {
                let request = channel.receive_request().await?;
                if let Some(rejection) = self.registry.reject_abandoned(&request) {
                    return channel.send(&rejection).await;
                }

                let response = self.answer(&instance, channel, request).await?;
                channel.send(&response).await?;
            }
        };
        tokio::select! {
            ended = answer_all => ended,
            _ = instance.participant.failure() => Ok(()),
        }
    }

    async fn answer(
        &self,
        instance: &Instance,
        channel: &mut Channel,
        request: Request,
    ) -> io::Result<Response> {
        if let Some(question) = instance.participant.ask_history(&request) {
            return Ok(question);
        }
        match request {
            Request::ReadIndex => instance.read_index().await.map(Response::ReadIndex),
            Request::Checkpoint { vote, checkpoint } => {
                if instance.machine.import(&checkpoint, |parts| receive_parts(channel, parts)).await? {
                    info!(store = self.settings.name, "snapshot received");
                }
                instance.participant.install(vote, of_store(&instance.machine, checkpoint)).await
            }
            request => instance.participant.answer(request).await,
        }
    }
}

impl Instance {
    /// The index up to which a server has to apply entries before it reads. Only the leader knows it, once a majority has confirmed it.
    pub(super) async fn read_index(&self) -> io::Result<u64> {
        let confirmed = self.participant.raft.get_read_log_id(ReadPolicy::ReadIndex).await;
        Ok(confirmed
            .map_err(|_| failed("failed to confirm leadership with a majority of the servers"))?
            .0
            .index())
    }
}

/// Asks for the parts of a store, which an empty frame ends.
async fn receive_parts(channel: &mut Channel, parts: mpsc::Sender<Vec<u8>>) -> io::Result<()> {
    channel.send(&Response::SendStore).await?;
    loop {
        let part = timeout(PART_TIMEOUT, channel.receive_frame()).await??;
        if part.is_empty() {
            return Ok(());
        }
        parts.send(part).await.map_err(failed)?;
    }
}
