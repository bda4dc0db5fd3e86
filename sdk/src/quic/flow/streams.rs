//! Tracks how much each incoming stream has received, and chooses its window.
//!
//! Every stream starts with [`BASE_STREAM_WINDOW`]. On a long path, a few streams that are being
//! read get a wider window. Their number is limited so that all streams together fit into the
//! default budget, even if the application then pauses them.

use std::collections::BTreeMap;

use meetpoint_proto::SortedMap;

/// As with TCP, programs rely on being able to write this much before the peer starts to read.
///
/// It must be at least an eighth of quinn's window, because quinn reports reads in such steps.
pub(in crate::quic) const BASE_STREAM_WINDOW: u32 = 2 << 20;
/// quinn reports the reads from a stream in steps of this fraction of its window.
const READ_REPORT_DIVISOR: u64 = 8;
/// The total by which the windows of a connection's streams may exceed the base window.
const MAX_EXTRA: u64 = 42 << 20;
/// More entries than the highest stream limits allow. quinn validates a frame only afterwards.
const MAX_ENTRIES: usize = 1 << 19;

/// The incoming streams of one connection.
#[derive(Debug, Default)]
pub(super) struct Streams {
    quinn_window: u64,
    /// The streams whose final size is not known yet.
    open: SortedMap<u64, Stream>,
    finished: Ranges,
    /// The sum of [`Stream::extra`].
    extra: u64,
    /// The calls that are waiting for a new stream. Cancelled calls are included.
    pub(super) pending_accepts: u64,
}

#[derive(Debug, Default)]
struct Stream {
    end: u64,
    /// A lower bound for the bytes that the application has read.
    read: u64,
    /// The part of the window that exceeds the base window.
    extra: u64,
    is_accepted: bool,
}

impl Stream {
    fn max_unread(&self) -> u64 {
        self.end.saturating_sub(self.read)
    }
}

impl Streams {
    pub(super) fn new(quinn_window: u64) -> Self {
        Self { quinn_window, ..Self::default() }
    }

    /// Returns the credit that a frame ending at `end` would consume.
    pub(super) fn cost(&self, id: u64, end: u64) -> u64 {
        match self.open.get(&id) {
            Some(stream) => end.saturating_sub(stream.end),
            None if self.finished.contains(position(id)) => 0,
            None => end,
        }
    }

    pub(super) fn is_overfull(&self) -> bool {
        self.open.len() + self.finished.0.len() > MAX_ENTRIES
    }

    /// Records a frame, and returns the credit that it has consumed.
    pub(super) fn on_data(&mut self, id: u64, end: u64, is_final: bool) -> u64 {
        let Some(stream) = self.unfinished(id) else { return 0 };
        let cost = end.saturating_sub(stream.end);
        stream.end += cost;

        if is_final {
            self.extra -= self.open.remove(&id).map_or(0, |stream| stream.extra);
            self.finished.insert(position(id));
        }
        cost
    }

    pub(super) fn on_accept(&mut self, id: u64) {
        if let Some(stream) = self.unfinished(id) {
            stream.is_accepted = true;
        }
    }

    /// Returns the limit to send in place of `offered`, given the connection's `unread` bytes.
    pub(super) fn grant(&mut self, id: u64, offered: u64, unread: u64) -> u64 {
        let Some(stream) = self.open.get_mut(&id) else { return offered };
        let base = self.quinn_window.min(BASE_STREAM_WINDOW.into());
        let read = offered.saturating_sub(self.quinn_window);

        self.extra -= stream.extra;
        stream.extra = if unread < MAX_EXTRA {
            (self.quinn_window - base).min(MAX_EXTRA - self.extra)
        } else {
            (stream.read + stream.extra).saturating_sub(read)
        };
        stream.read = read;
        self.extra += stream.extra;

        read + base + stream.extra
    }

    /// Returns whether only one stream is in use, so that reading it frees all `unread` bytes.
    pub(super) fn is_single(&self, unread: u64) -> bool {
        self.open.len() == 1 && self.open.values().all(|stream| stream.max_unread() >= unread)
    }

    /// Returns whether the application may be waiting on one stream while others hold unread data.
    pub(super) fn may_have_blocked_reader(&self, unread: u64) -> bool {
        !self.is_single(unread)
            && self.may_be_waiting()
            && self.open.values().any(|stream| stream.is_accepted)
    }

    /// Returns whether the application may be waiting for data that has not arrived.
    pub(super) fn may_be_waiting(&self) -> bool {
        let may_be_empty = |stream: &Stream| stream.max_unread() <= self.quinn_window / READ_REPORT_DIVISOR;

        self.pending_accepts > 0
            || self.open.values().any(|stream| stream.is_accepted && may_be_empty(stream))
    }

    fn unfinished(&mut self, id: u64) -> Option<&mut Stream> {
        (!self.finished.contains(position(id))).then(|| self.open.get_or_default(id))
    }
}

/// Maps consecutive streams of the same type to consecutive numbers (RFC 9000, section 2.1).
const fn position(id: u64) -> u64 {
    id.rotate_right(2)
}

/// A set of numbers, stored as the starts and ends of half-open ranges.
#[derive(Debug, Default)]
struct Ranges(BTreeMap<u64, u64>);

impl Ranges {
    fn contains(&self, number: u64) -> bool {
        self.0.range(..=number).next_back().is_some_and(|(_, end)| number < *end)
    }

    /// Adds a number that is not in the set.
    fn insert(&mut self, number: u64) {
        let previous = self.0.range(..number).next_back().filter(|(_, end)| **end == number);
        let start = previous.map_or(number, |(start, _)| *start);
        let end = self.0.remove(&(number + 1)).unwrap_or(number + 1);

        self.0.insert(start, end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finished_streams_use_no_memory_and_are_counted_once() {
        let mut streams = Streams::new(8 << 20);

        for id in (0..1_000).map(|index| index * 7 % 1_000) {
            assert_eq!(streams.on_data(id, 10, false), 10);
            assert_eq!(streams.on_data(id, 30, true), 20);
            assert_eq!(streams.on_data(id, 20, false), 0);
            streams.on_accept(id);
        }

        assert!(streams.open.is_empty());
        assert_eq!(streams.finished.0.len(), 4);
    }
}
