//! The thread that puts finished drafts on the disk. The [writer](crate::writer) makes the next one in the meantime.

use std::sync::{Arc, mpsc};
use std::thread::{Builder, JoinHandle};

use fjall::{PersistMode, Slice};

use crate::error::DirectoryError;
use crate::overlay::QuickMap;
use crate::store::{Space, Store};
use crate::writes::Write;

/// What a draft changes in the store. `None`: it is removed.
pub(crate) type Changes = QuickMap<(Space, Slice), Option<Slice>>;
type Outcome = Result<(), DirectoryError>;
type OnDurable = Box<dyn FnOnce(Outcome) + Send>;

/// The writer's end of the thread. One commit is under way at a time.
pub(crate) struct Committer {
    /// `None` only while it is dropped.
    commits: Option<mpsc::Sender<(Arc<Changes>, OnDurable)>>,
    outcomes: mpsc::Receiver<Outcome>,
    under_way: Option<Arc<Changes>>,
    /// Why the last commit failed. Then the store takes nothing any more.
    broken: Outcome,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Committer {
    fn drop(&mut self) {
        self.commits = None;
        // If it has panicked, it has said so.
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Committer {
    pub(crate) fn start(store: Arc<Store>) -> Result<Self, DirectoryError> {
        let (commits, begun) = mpsc::channel::<(Arc<Changes>, OnDurable)>();
        let (sender, outcomes) = mpsc::channel();
        let run = move || {
            for (changes, answer) in begun {
                let outcome = write(&store, &changes);
                answer(outcome.clone());
                // The writer may have ended.
                drop(sender.send(outcome));
            }
        };
        let thread = Builder::new().name("directory-disk".to_owned()).spawn(run);
        let thread = Some(thread.map_err(|_| DirectoryError::Stopped)?);
        Ok(Self { commits: Some(commits), outcomes, under_way: None, broken: Ok(()), thread })
    }

    /// Changes that the store may not have yet.
    ///
    /// # Errors
    /// If nothing can be changed any more.
    pub(crate) fn under_way(&self) -> Result<Option<Arc<Changes>>, DirectoryError> {
        self.broken.clone().map(|()| self.under_way.clone())
    }

    /// Waits until the store has all changes.
    ///
    /// # Errors
    /// If it lacks some, and from then on.
    pub(crate) fn settle(&mut self) -> Outcome {
        if self.under_way.take().is_some() {
            self.broken = self.outcomes.recv().unwrap_or(Err(DirectoryError::Stopped));
        }
        self.broken.clone()
    }

    /// Begins to commit changes that build on all former ones. `answer` is called when they are durable, or can't be.
    pub(crate) fn begin(&mut self, changes: Changes, answer: impl FnOnce(Outcome) + Send + 'static) {
        if let Err(error) = self.settle() {
            return answer(Err(error));
        }
        let changes = Arc::new(changes);
        self.under_way = Some(Arc::clone(&changes));
        // If the thread has ended, the next one who waits for it is told.
        drop(self.commits.as_ref().map(|commits| commits.send((changes, Box::new(answer)))));
    }
}

/// All of it is durable when it returns, or none.
fn write(store: &Store, changes: &Changes) -> Outcome {
    if changes.is_empty() {
        return Ok(());
    }
    // In the order of their keys, neighbours are near each other in memory.
    let mut writes: Vec<_> = changes.iter().collect();
    writes.sort_unstable_by_key(|(place, _)| *place);
    let followers = store.followers.begin_commit();
    let encoded = followers.encode(writes.iter().map(|((space, key), value)| Write {
        space: *space,
        key,
        value: value.as_deref(),
    }));
    let mut batch = store.db.batch().durability(Some(PersistMode::SyncData));
    for ((space, key), value) in writes {
        match value {
            Some(value) => batch.insert(store.space(*space), key.clone(), value.clone()),
            None => batch.remove(store.space(*space), key.clone()),
        }
    }
    batch.commit()?;
    if let Some(encoded) = encoded {
        followers.send(&encoded);
    }
    Ok(())
}
