//! A data directory that is a copy of another server's, for example because a whole machine was cloned.
//!
//! Both have the same number. If both answered for it, one would count for two. So who starts at another address than the others know asks there
//! first. If the server with its number runs there, the copy takes a number of its own, and joins as a new server.

use std::io;
use std::time::Duration;

use openraft::storage::RaftStateMachine as _;
use tokio::time::timeout;
use tracing::warn;

use super::ID;
use super::log::to_bytes;
use super::machine::Machine;
use super::peer::Network;

/// For the other server's answer. One that has moved waits so long if there is nothing at its former address.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Gives a copy a number of its own.
pub(super) async fn tell_apart(
    (id, own): (u64, &str),
    can_join: bool,
    machine: &mut Machine,
    network: &Network,
) -> io::Result<u64> {
    let (_, membership) = machine.applied_state().await?;
    let Some(known) = membership.get_node(&id).filter(|known| known.raft != own) else { return Ok(id) };
    if !matches!(timeout(ANSWER_TIMEOUT, network.recall(id, known, id)).await, Ok(Ok(_))) {
        return Ok(id);
    }
    if !can_join {
        let why = format!(
            "it is a copy of that of the server at {}, which runs: use an empty one, and --join",
            known.raft
        );
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    warn!(
        of = known.raft,
        "--data is a copy of that of another server, which runs: this one joins as a new server"
    );
    let id = getrandom::u64()?;
    machine.registry.lock().await.forget_place().await?;
    machine.log.begin_anew(&[(ID, to_bytes(&id)?)]).await?;
    Ok(id)
}
