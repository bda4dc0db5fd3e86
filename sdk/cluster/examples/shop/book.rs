//! A member's ledger: the balance, and the amounts that payments have reserved. The file outlives the member.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use meetpoint_cluster::{Participant, TransactionId};

/// A file with the balance in its first line, and a line for each payment that is not decided.
pub(crate) struct Book {
    file: PathBuf,
    pages: Mutex<Pages>,
}

#[derive(Default)]
struct Pages {
    balance: i64,
    reserved: BTreeMap<TransactionId, i64>,
}

impl Book {
    pub(crate) fn open(file: PathBuf) -> io::Result<Self> {
        let text = match std::fs::read_to_string(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => "0".to_owned(),
            text => text?,
        };
        let mut lines = text.lines();
        let balance = lines.next().and_then(|line| line.parse().ok()).ok_or(io::ErrorKind::InvalidData)?;
        let reserved = lines.filter_map(|line| {
            let (id, amount) = line.split_once(' ')?;
            Some((id.parse().ok()?, amount.parse().ok()?))
        });
        let pages = Pages { balance, reserved: reserved.collect() };
        Ok(Self { file, pages: Mutex::new(pages) })
    }

    pub(crate) fn balance(&self) -> i64 {
        self.pages().balance
    }

    pub(crate) fn has_reserved(&self) -> bool {
        !self.pages().reserved.is_empty()
    }

    fn pages(&self) -> MutexGuard<'_, Pages> {
        self.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the ledger atomically.
    fn write(&self, change: impl FnOnce(&mut Pages)) -> io::Result<()> {
        let mut pages = self.pages();
        change(&mut pages);
        let reserved = pages.reserved.iter().map(|(id, amount)| format!("{id} {amount}\n"));
        let text = format!("{}\n{}", pages.balance, reserved.collect::<String>());
        let new = self.file.with_extension("new");
        std::fs::write(&new, text)?;
        std::fs::rename(new, &self.file)
    }
}

impl Participant for Book {
    async fn prepare(&self, id: TransactionId, part: Bytes) -> Result<(), String> {
        let amount = std::str::from_utf8(&part).ok().and_then(|text| text.parse().ok()).ok_or("no number")?;
        self.write(|pages| _ = pages.reserved.insert(id, amount)).map_err(|error| error.to_string())
    }

    async fn commit(&self, id: TransactionId) {
        let done = self.write(|pages| pages.balance += pages.reserved.remove(&id).unwrap_or(0));
        done.expect("the disk works");
    }

    async fn abort(&self, id: TransactionId) {
        self.write(|pages| _ = pages.reserved.remove(&id)).expect("the disk works");
    }

    async fn unfinished(&self) -> Vec<TransactionId> {
        self.pages().reserved.keys().copied().collect()
    }
}
