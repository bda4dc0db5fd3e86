//! A restore of the whole service under readers that have read beyond the backup.
//!
//! Only this module writes between the backup and the restore, so it is known exactly what the restore drops.

use std::ops::Range;

use meetpoint::Node;
use meetpoint::logs::kept::Kept;
use meetpoint::logs::{Log, LogError, NewEntry, Reader, Refusal};
use tokio::task::JoinSet;

use super::check::Value;
use super::mailbox::{RECEIVER, keep};
use super::read_to_end;
use super::users::{repeat, value};
use crate::group::Group;
use meetpoint_test_support::harness::HarnessError;

const BACKED_UP: Range<Value> = 0..2;
const DROPPED: Range<Value> = 2..5;
/// More than are dropped, so that a reader which only counts would skip some.
const LATER: Range<Value> = 5..10;

/// A log, a mailbox of the same name, and their writer.
struct Writer<'a> {
    node: &'a Node,
    log: Log,
}

impl<'a> Writer<'a> {
    async fn open(node: &'a Node, name: &str) -> Result<Self, HarnessError> {
        Ok(Self { node, log: node.logs().open(name).await? })
    }

    async fn write(&self, values: Range<Value>) -> Result<(), HarnessError> {
        for value in values {
            repeat(|| self.log.append(NewEntry::new(value.to_le_bytes().to_vec()).id(value.to_string())))
                .await?;
            keep(self.node, self.log.name(), value).await?;
        }
        Ok(())
    }

    /// Readers at another node, which have read all that was written before the restore.
    async fn readers(&self, node: &Node) -> Result<(Reader, Kept), HarnessError> {
        let mut reader = node.logs().open(self.log.name()).await?.read_from(1).await?;
        let mut kept = node.logs().kept(self.log.name());
        read(&mut reader, BACKED_UP.start..DROPPED.end).await?;
        take(&mut kept, BACKED_UP.start..DROPPED.end).await?;
        Ok((reader, kept))
    }
}

/// Plays the restore with this number. Some readers wait for an entry meanwhile, and others go on only after the new writes.
pub(super) async fn play(group: &mut Group, nodes: &[Node], number: u64) -> Result<(), HarnessError> {
    let early = Writer::open(&nodes[0], &format!("early{number}")).await?;
    let late = Writer::open(&nodes[0], &format!("late{number}")).await?;
    tokio::try_join!(early.write(BACKED_UP), late.write(BACKED_UP))?;
    group.back_up(number as usize % nodes.len())?;
    tokio::try_join!(early.write(DROPPED), late.write(DROPPED))?;
    let mut readers = JoinSet::new();
    readers.spawn(go_on(early.readers(&nodes[RECEIVER]).await?));
    let resting = late.readers(&nodes[RECEIVER]).await?;
    group.restore_service()?;
    tokio::try_join!(early.write(LATER), late.write(LATER))?;
    readers.spawn(go_on(resting));
    while let Some(outcome) = readers.join_next().await {
        outcome??;
    }
    loop {
        match read_to_end(&late.log, 1).await? {
            Some(entries) if entries.iter().map(|entry| entry.value).eq(BACKED_UP.chain(LATER)) => {
                return Ok(());
            }
            Some(entries) => {
                return Err(HarnessError::Unexpected(format!("the restored log has {entries:?}")));
            }
            None => tokio::time::sleep(super::POLL_INTERVAL).await,
        }
    }
}

/// Each reader has to get all later values, or to learn that the history was replaced.
async fn go_on((mut reader, mut kept): (Reader, Kept)) -> Result<(), HarnessError> {
    let (entries, messages) = tokio::join!(read(&mut reader, LATER), take(&mut kept, LATER));
    let excuse = |error: HarnessError| match error {
        HarnessError::Log(LogError::Refused(Refusal::Replaced)) => Ok(()),
        error => Err(error),
    };
    entries.or_else(excuse)?;
    messages.or_else(excuse)
}

async fn read(reader: &mut Reader, values: Range<Value>) -> Result<(), HarnessError> {
    for due in values {
        let entry = reader.next().await?;
        compare("entry", value(&entry.payload)?, due)?;
    }
    Ok(())
}

/// The messages of the backup may come again.
async fn take(kept: &mut Kept, mut values: Range<Value>) -> Result<(), HarnessError> {
    while !values.is_empty() {
        let entry = kept.next().await?;
        kept.removal(entry.number).send();
        let got = value(&entry.payload)?;
        if values != LATER || !BACKED_UP.contains(&got) {
            compare("kept message", got, values.start)?;
            values.start += 1;
        }
    }
    Ok(())
}

fn compare(what: &str, got: Value, due: Value) -> Result<(), HarnessError> {
    if got == due {
        return Ok(());
    }
    Err(HarnessError::Unexpected(format!("a running reader got {what} {got} where {due} was due")))
}
