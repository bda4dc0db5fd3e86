//! Many clients that write at the same time, and remember their acknowledged writes.
//!
//! Each writer alternates: it creates its token `n`, then moves its seed to the port number `n`, then creates the
//! next token. So a consistent copy has, for each writer, the first `k` tokens and the seed at `k` or `k - 1`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::JoinHandle;

use super::server::{Caller, RegistryContent, Server};

/// Number of writers.
pub(crate) const WRITERS: usize = 6;
/// Each seed has its own range of ports, because two seeds can't have the same address.
const PORTS_PER_WRITER: u16 = 8000;
/// A cluster has at most 10,000 tokens. A writer that has made this many in one run only moves its seed.
const TOKENS_A_RUN: u32 = 12;

/// The acknowledged writes of one writer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Acknowledged {
    /// The numbers of its tokens.
    pub(crate) tokens: BTreeSet<u32>,
    /// The number of its last request for a token.
    pub(crate) asked: u32,
    /// The number of its changes to the seed.
    pub(crate) puts: u32,
    /// The last change was not answered, so it may have been stored or not.
    pub(crate) open_put: bool,
}

pub(crate) fn label(writer: usize, number: u32) -> String {
    format!("w{writer}-{number}")
}

pub(crate) fn seed(writer: usize) -> String {
    format!("w{writer}")
}

/// The port of a seed after this number of changes.
pub(crate) fn port(writer: usize, puts: u32) -> u16 {
    10_000 + PORTS_PER_WRITER * writer as u16 + (puts % u32::from(PORTS_PER_WRITER)) as u16
}

/// The running writers.
pub(crate) struct Writers {
    stop: Arc<AtomicBool>,
    /// The number of acknowledged writes of all writers.
    pub(crate) answered: Arc<AtomicU32>,
    threads: Vec<JoinHandle<Acknowledged>>,
}

impl Writers {
    /// Continues from the last state.
    pub(crate) fn start(server: &Server, before: Vec<Acknowledged>) -> Self {
        let (stop, answered) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
        let threads = before.into_iter().enumerate().map(|(writer, state)| {
            let (caller, stop, answered) = (server.caller(), Arc::clone(&stop), Arc::clone(&answered));
            std::thread::spawn(move || write(writer, state, caller, &stop, &answered))
        });
        Self { threads: threads.collect(), stop, answered }
    }

    /// Stops the writers, if the server's end has not.
    pub(crate) fn stop(self) -> Vec<Acknowledged> {
        self.stop.store(true, Ordering::Relaxed);
        self.threads.into_iter().map(|thread| thread.join().expect("a writer")).collect()
    }
}

fn write(
    writer: usize,
    mut state: Acknowledged,
    mut caller: Caller,
    stop: &AtomicBool,
    answered: &AtomicU32,
) -> Acknowledged {
    let last = state.asked + TOKENS_A_RUN;
    while !stop.load(Ordering::Relaxed) {
        if state.asked < last {
            state.asked += 1;
            let body = format!("{{\"label\":\"{}\"}}", label(writer, state.asked));
            let Some((status, _)) = caller.call("POST", "/v1/clusters/default/join-tokens", &body) else {
                break;
            };
            assert_eq!(status, 201);
            state.tokens.insert(state.asked);
            answered.fetch_add(1, Ordering::Relaxed);
        }
        let puts = state.puts + 1;
        // The server itself is a seed at 127.0.0.1, by a port that may be one of these.
        let body = format!("{{\"host\":\"127.0.0.2\",\"port\":{}}}", port(writer, puts));
        let path = format!("/v1/clusters/default/seeds/{}", seed(writer));
        state.open_put = true;
        let Some((status, answer)) = caller.call("PUT", &path, &body) else { break };
        assert!(status == 200 || status == 201, "{status} {answer}");
        (state.puts, state.open_put) = (puts, false);
        answered.fetch_add(1, Ordering::Relaxed);
    }
    state
}

/// Everything acknowledged is stored, and nothing that was not requested. Unanswered writes that were stored count
/// from now on.
pub(crate) fn check(states: &mut [Acknowledged], found: &RegistryContent) {
    let (tokens, audited) = (found.tokens.len(), found.audited_tokens);
    assert_eq!(tokens, audited, "a token without its entry in the audit log, or an entry alone");
    let mut known = 0;
    for (writer, state) in states.iter_mut().enumerate() {
        let there: BTreeSet<u32> = numbers(writer, found);
        let lost: Vec<&u32> = state.tokens.difference(&there).collect();
        assert!(lost.is_empty(), "writer {writer}: the tokens {lost:?} are lost");
        assert!(
            there.iter().all(|number| state.tokens.contains(number) || *number == state.asked),
            "{there:?}"
        );
        known += there.len();
        state.tokens = there;
        let at = found.seeds.get(&seed(writer)).copied();
        let open = Some(port(writer, state.puts + 1));
        if state.open_put && at == open {
            state.puts += 1;
        }
        state.open_put = false;
        let expected = (state.puts > 0).then(|| port(writer, state.puts));
        assert_eq!(at, expected, "writer {writer}");
    }
    assert_eq!(tokens, known, "tokens that nobody has asked for");
}

/// The numbers of a writer's tokens.
pub(crate) fn numbers(writer: usize, found: &RegistryContent) -> BTreeSet<u32> {
    let prefix = label(writer, 0);
    let prefix = prefix.trim_end_matches('0');
    found.tokens.values().filter_map(|label| label.strip_prefix(prefix)?.parse().ok()).collect()
}

/// The check finds a missing token and an unrequested one.
mod blindness {
    use std::collections::BTreeMap;

    use super::{Acknowledged, RegistryContent, check, label, port, seed};

    fn states() -> Vec<Acknowledged> {
        vec![Acknowledged { tokens: [1, 2].into(), asked: 3, puts: 2, open_put: false }]
    }

    fn found(tokens: &[u32], audited_tokens: usize, puts: u32) -> RegistryContent {
        let tokens = tokens.iter().map(|number| (number.to_string(), label(0, *number))).collect();
        RegistryContent { tokens, seeds: BTreeMap::from([(seed(0), port(0, puts))]), audited_tokens }
    }

    #[test]
    fn check_accepts_valid_states() {
        for tokens in [&[1, 2][..], &[1, 2, 3]] {
            check(&mut states(), &found(tokens, tokens.len(), 2));
        }
    }

    #[test]
    fn check_detects_invalid_states() {
        for (what, found) in [
            ("a token is lost", found(&[1], 1, 2)),
            ("a token is nobody's", found(&[1, 2, 4], 3, 2)),
            ("a put is lost", found(&[1, 2], 2, 1)),
            ("a put is nobody's", found(&[1, 2], 2, 3)),
            ("a write is half done", found(&[1, 2], 1, 2)),
        ] {
            let noticed = std::panic::catch_unwind(|| check(&mut states(), &found));
            assert!(noticed.is_err(), "{what}");
        }
    }
}
