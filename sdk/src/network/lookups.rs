//! Caches DNS results and falls back to them when the system resolver is slow, much like
//! serve-stale (RFC 8767).
//!
//! If a name server is down or ignores IPv6 queries, a lookup can take longer than the connection
//! timeout. When that happens, the lookup keeps running in the background so that the next
//! connection attempt can use the result.

use std::io;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

/// How long a new answer is awaited alone.
const FRESH_ANSWER_DELAY: Duration = Duration::from_secs(1);
const MAX_HOSTS: usize = 64;

/// Hosts and their addresses, the newest first.
type Answers = Vec<(String, Vec<SocketAddr>)>;

#[derive(Debug, Default)]
pub(super) struct Lookups {
    /// Public types that hold this are unwind safe. The list is valid after each step of a change.
    answers: AssertUnwindSafe<watch::Sender<Answers>>,
}

impl Lookups {
    /// Returns the outcome of `lookup`, or the answer to another look-up of the host if `lookup` is slow.
    pub(super) async fn or_last_answer(
        &self,
        host: &str,
        lookup: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let answers = self.answers.clone();
        let name = host.to_owned();
        let fresh = tokio::spawn(async move {
            let found = lookup.await?;
            answers.send_modify(|answers| {
                answers.retain(|(other, _)| *other != name);
                answers.insert(0, (name, found.clone()));
                answers.truncate(MAX_HOSTS);
            });
            Ok(found)
        });
        tokio::select! {
            biased;
            outcome = fresh => outcome?,
            Some(found) = self.last_answer(host) => Ok(found),
        }
    }

    async fn last_answer(&self, host: &str) -> Option<Vec<SocketAddr>> {
        sleep(FRESH_ANSWER_DELAY).await;
        let mut answers = self.answers.subscribe();
        loop {
            if let Some((_, found)) = answers.borrow_and_update().iter().find(|(name, _)| name == host) {
                return Some(found.clone());
            }
            answers.changed().await.ok()?;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_answer_serves_later_attempts_until_a_new_one_comes() {
        let lookups = Lookups::default();
        let attempt = async |host, seconds, answer| {
            let lookup = async move {
                sleep(Duration::from_secs(seconds)).await;
                Ok(vec![SocketAddr::from(([192, 0, 2, 1], answer))])
            };
            let found = timeout(Duration::from_secs(10), lookups.or_last_answer(host, lookup)).await;
            found.ok().map(|found| found.unwrap()[0].port())
        };
        assert_eq!(attempt("home", 15, 1).await, None);
        assert_eq!(attempt("home", 15, 2).await, Some(1));
        assert_eq!(attempt("other", 15, 3).await, None);
        assert_eq!(attempt("home", 0, 4).await, Some(4));
        assert_eq!(attempt("home", 15, 5).await, Some(4));
    }
}
