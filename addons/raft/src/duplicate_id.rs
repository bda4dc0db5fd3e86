//! Detects a data directory that is a copy of another server's, for example because a whole machine was cloned.
//!
//! Both servers have the same id. If both answered for it, one would count for two. So a server that starts at another address than the
//! others know first asks at the known address. If the server with its id runs there, the copy takes a new id and joins as a new server.

use std::io;
use std::time::Duration;

use tokio::time::timeout;
use tracing::warn;

use crate::ID;
use crate::codec::to_bytes;
use crate::network::Network;
use crate::state_machine::StateMachine;

/// How long to wait for the other server. A server that has moved waits this long if nothing answers at its former address.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the id that this server is to use: a new one if it is a copy. `own` is the address at which the others reach it.
pub(crate) async fn resolve(
    (id, own): (u64, &str),
    can_join: bool,
    machine: &mut StateMachine,
    network: &Network,
) -> io::Result<u64> {
    let (_, membership) = machine.applied_state().await?;
    let Some(known) = membership.get_node(&id).filter(|known| known.raft != own) else { return Ok(id) };
    if !matches!(timeout(ANSWER_TIMEOUT, network.recall(id, known, id)).await, Ok(Ok(_))) {
        return Ok(id);
    }
    if !can_join {
        let why = format!(
            "this data directory was copied from the server running at {}. Add --join to join as a \
             new server; the copied data will be replaced",
            known.raft
        );
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    warn!(of = known.raft, "data directory was copied from another running server; joining as a new server");
    let id = getrandom::u64()?;
    machine.writer.lock().await.forget_position().await?;
    machine.log.begin_anew(&[(ID, to_bytes(&id)?)]).await?;
    Ok(id)
}
