//! The thread that stores finished write batches. Meanwhile the [writer](crate::writer) builds the next one.

use std::sync::{Arc, mpsc};
use std::thread::{Builder, JoinHandle};

use fjall::{PersistMode, Slice};

use crate::error::DirectoryError;
use crate::overlay::QuickMap;
use crate::store::{Space, Store};

/// The changes of a write batch, by key. `None` removes the key.
pub(crate) type Changes = QuickMap<(Space, Slice), Option<Slice>>;
type Outcome = Result<(), DirectoryError>;
type OnStored = Box<dyn FnOnce(Outcome) + Send>;

/// The writer's handle to the commit thread. At most one commit is in progress.
pub(crate) struct Committer {
    /// `None` only during drop.
    commits: Option<mpsc::Sender<(Arc<Changes>, PersistMode, OnStored)>>,
    outcomes: mpsc::Receiver<Outcome>,
    under_way: Option<Arc<Changes>>,
    /// The error of the last commit, if it failed. The store then accepts no more writes.
    broken: Outcome,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Committer {
    fn drop(&mut self) {
        self.commits = None;
        // A panic of the thread has already been printed.
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Committer {
    pub(crate) fn start(store: Arc<Store>) -> Result<Self, DirectoryError> {
        let (commits, begun) = mpsc::channel::<(Arc<Changes>, PersistMode, OnStored)>();
        let (sender, outcomes) = mpsc::channel();
        let run = move || {
            for (changes, mode, answer) in begun {
                let outcome = write(&store, &changes, mode);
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
    /// If an earlier commit failed, so that no more writes are possible.
    pub(crate) fn under_way(&self) -> Result<Option<Arc<Changes>>, DirectoryError> {
        self.broken.clone().map(|()| self.under_way.clone())
    }

    /// Waits until the store has all changes.
    ///
    /// # Errors
    /// If a commit failed. All later calls fail too.
    pub(crate) fn settle(&mut self) -> Outcome {
        if self.under_way.take().is_some() {
            self.broken = self.outcomes.recv().unwrap_or(Err(DirectoryError::Stopped));
        }
        self.broken.clone()
    }

    /// Starts to commit changes that build on all earlier ones. `answer` is called when they are stored or the commit has failed.
    pub(crate) fn begin(
        &mut self,
        changes: Changes,
        mode: PersistMode,
        answer: impl FnOnce(Outcome) + Send + 'static,
    ) {
        if let Err(error) = self.settle() {
            return answer(Err(error));
        }
        let changes = Arc::new(changes);
        self.under_way = Some(Arc::clone(&changes));
        // If the thread has ended, the next wait for it reports that.
        drop(self.commits.as_ref().map(|commits| commits.send((changes, mode, Box::new(answer)))));
    }
}

/// Writes the changes atomically.
fn write(store: &Store, changes: &Changes, mode: PersistMode) -> Outcome {
    // Sorted by key, for locality in memory.
    let mut writes: Vec<_> = changes.iter().collect();
    writes.sort_unstable_by_key(|(place, _)| *place);
    let mut batch = store.db.batch().durability(Some(mode));
    for ((space, key), value) in writes {
        match value {
            Some(value) => batch.insert(store.space(*space), key.clone(), value.clone()),
            None => batch.remove(store.space(*space), key.clone()),
        }
    }
    Ok(batch.commit()?)
}
