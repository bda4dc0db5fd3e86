//! The sending side of replication: the followers, which are other servers that keep a copy of this store.
//!
//! A follower first compares its store with a snapshot of this one, range by range, and gets the ranges that differ. Then it gets
//! each commit since that snapshot, as the bytes that were written. If it falls too far behind, it is dropped and has to compare
//! again.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use fjall::Snapshot;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;

use crate::error::DirectoryError;
use crate::store::{Space, Store};
use crate::values::Reader;
use crate::writes::{Position, Write, digest, encode_bytes};
use crate::{Directory, blocking};

/// Approximate limit of the bytes queued for a follower. That is some seconds of updates, enough to finish a comparison meanwhile.
const MAX_WAITING_LEN: usize = 128 << 20;
/// Approximate limit of the bytes in one answer.
const MAX_ANSWER_LEN: usize = 1 << 20;

/// The encoded writes of one commit.
type Commit = Arc<[u8]>;

/// The followers that receive each commit. They share its bytes.
#[derive(Debug, Default)]
pub(crate) struct Followers(Mutex<Vec<Follower>>);

/// Holds the list of followers locked during a commit.
pub(crate) struct CommitGuard<'a>(MutexGuard<'a, Vec<Follower>>);

/// The sending end of one follower's queue of commits.
#[derive(Debug)]
pub(crate) struct Follower {
    commits: mpsc::UnboundedSender<Commit>,
    waiting_len: Arc<AtomicUsize>,
}

/// The stream of commits since a [`Comparison`] began.
#[derive(Debug)]
pub struct Commits {
    commits: mpsc::UnboundedReceiver<Commit>,
    waiting_len: Arc<AtomicUsize>,
}

/// The store at one moment, for a follower that compares its own with it.
#[derive(Clone)]
pub struct Comparison {
    store: Arc<Store>,
    snapshot: Snapshot,
}

impl Followers {
    /// Locks the list, so that no follower is added between a commit and its delivery.
    pub(crate) fn begin_commit(&self) -> CommitGuard<'_> {
        CommitGuard(self.0.lock())
    }

    /// Disconnects all followers, because the directory closes.
    pub(crate) fn end(&self) {
        self.0.lock().clear();
    }
}

impl CommitGuard<'_> {
    /// Encodes a commit for the followers. `None` if there are none.
    pub(crate) fn encode<'a>(&self, writes: impl Iterator<Item = Write<'a>>) -> Option<Commit> {
        if self.0.is_empty() {
            return None;
        }
        let mut bytes = Vec::new();
        writes.for_each(|write| write.encode(&mut bytes));
        Some(bytes.into())
    }

    /// Sends a commit to all followers. Call it after the commit has succeeded.
    pub(crate) fn send(mut self, commit: &Commit) {
        self.0.retain(|follower| {
            let waiting_len = follower.waiting_len.fetch_add(commit.len(), Ordering::Relaxed);
            waiting_len < MAX_WAITING_LEN && follower.commits.send(Arc::clone(commit)).is_ok()
        });
    }
}

impl Commits {
    /// The next commit. `None` if the follower has fallen too far behind, or the directory is closed.
    pub async fn next(&mut self) -> Option<Commit> {
        let commit = self.commits.recv().await?;
        self.waiting_len.fetch_sub(commit.len(), Ordering::Relaxed);
        Some(commit)
    }
}

impl Directory {
    /// Starts replication to another server: returns a snapshot to compare with, and the commits that follow it.
    ///
    /// # Errors
    /// [`DirectoryError::Stopped`]
    pub async fn follow(&self) -> Result<(Comparison, Commits), DirectoryError> {
        let store = self.inner.store.clone();
        blocking(move || {
            let (sender, commits) = mpsc::unbounded_channel();
            let waiting_len = Arc::default();
            let follower = Follower { commits: sender, waiting_len: Arc::clone(&waiting_len) };
            let mut followers = store.followers.0.lock();
            followers.push(follower);
            let snapshot = store.db.snapshot();
            drop(followers);
            Ok((Comparison { store, snapshot }, Commits { commits, waiting_len }))
        })
        .await
    }
}

impl Comparison {
    /// Answers a question of a [`Replica`](crate::Replica).
    ///
    /// # Errors
    /// If the store can't be read, or the question is malformed.
    pub async fn answer(&self, question: Vec<u8>) -> Result<Vec<u8>, DirectoryError> {
        let comparison = self.clone();
        blocking(move || comparison.differences(&question)).await
    }

    /// Encodes the position that the comparison reached, and the ranges that differ with all their entries.
    fn differences(&self, question: &[u8]) -> Result<Vec<u8>, DirectoryError> {
        let mut question = Reader(question);
        let mut after = Position::decode(&mut question)?;
        let (mut differences, mut entries) = (Vec::new(), Vec::new());
        while !question.0.is_empty() && differences.len() < MAX_ANSWER_LEN {
            let last = Position::decode(&mut question)?;
            let expected = question.array().ok_or(DirectoryError::Unreadable("question"))?;
            entries.clear();
            let mut reached = last.clone();
            let space = Space::of(after.space)?;
            for entry in self.store.entries(&self.snapshot, &after, &last)? {
                let (key, value) = entry?;
                Write { space, key: &key, value: Some(&value) }.encode(&mut entries);
                // The follower's range is much shorter, so this one differs.
                if entries.len() >= MAX_ANSWER_LEN {
                    reached = Position { space: after.space, key: key.to_vec() };
                    break;
                }
            }
            let is_cut = reached != last;
            if is_cut || digest(&entries) != expected {
                after.encode(&mut differences);
                reached.encode(&mut differences);
                encode_bytes(&mut differences, &entries);
            }
            after = reached;
            if is_cut {
                break;
            }
        }
        let mut answer = Vec::with_capacity(differences.len() + 64);
        after.encode(&mut answer);
        answer.append(&mut differences);
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lagging_follower_is_dropped() {
        let followers = Followers::default();
        let (sender, receiver) = mpsc::unbounded_channel();
        let waiting_len = Arc::default();
        followers.0.lock().push(Follower { commits: sender, waiting_len: Arc::clone(&waiting_len) });
        let mut commits = Commits { commits: receiver, waiting_len };
        let commit: Commit = vec![0; MAX_WAITING_LEN / 2].into();
        followers.begin_commit().send(&commit);
        assert!(commits.next().await.is_some());
        for _ in 0..4 {
            followers.begin_commit().send(&commit);
        }
        assert!(followers.begin_commit().encode(std::iter::empty()).is_none(), "nobody follows");
        let mut waiting = 0;
        while commits.next().await.is_some() {
            waiting += 1;
        }
        assert_eq!(waiting, 2);
    }
}
