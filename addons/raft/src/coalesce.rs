//! One check for all callers that wait at the same time, such as a read index for many readers.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use tokio::sync::Mutex;

/// Runs one check at a time. Each caller gets the outcome of a check that began after its call.
#[derive(Debug, Default)]
pub(crate) struct Coalescer {
    begun: AtomicU64,
    last: Mutex<Outcome>,
}

#[derive(Debug, Default)]
struct Outcome {
    number: u64,
    error: Option<io::Error>,
}

impl Coalescer {
    pub(crate) async fn run(&self, check: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        let begun_before = self.begun.load(SeqCst);
        let mut last = self.last.lock().await;
        if last.number <= begun_before {
            let number = self.begun.fetch_add(1, SeqCst) + 1;
            *last = Outcome { number, error: check.await.err() };
        }
        last.error.as_ref().map_or(Ok(()), |error| Err(io::Error::new(error.kind(), error.to_string())))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn callers_that_come_during_a_check_share_the_next_one() {
        let coalescer = Coalescer::default();
        let check = async |name: &'static str| {
            tokio::task::yield_now().await;
            Err(io::Error::other(name))
        };
        let outcomes = join_all(["a", "b", "c"].map(|name| coalescer.run(check(name)))).await;
        let names: Vec<_> = outcomes.into_iter().map(|outcome| outcome.unwrap_err().to_string()).collect();
        assert_eq!(names, ["a", "b", "b"]);
    }
}
