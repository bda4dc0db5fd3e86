//! Detects whether application data is flowing between this node and a peer.
//!
//! The agent sends a connectivity check on an active path every five seconds. On an idle path, it
//! sends checks just often enough to keep the NAT mapping alive.
//!
//! QUIC does not report what it is sending, so activity is inferred from the packet counters in the
//! path table ([`crate::socket::paths`]). An occasional burst of a few packets is treated as a QUIC
//! keepalive rather than as data. The counters are only polled while there is traffic.
//!
//! If packets are going out but none are coming back, the path may be broken. Watching for this
//! pattern detects a failure much sooner than QUIC or the periodic connectivity checks would.

use std::time::Duration;

use meetpoint_proto::{NodeId, SortedMap};

use crate::socket::paths::PacketCounts;

/// How often the counts are read.
pub(crate) const READ_INTERVAL: Duration = Duration::from_millis(500);
/// The most packets of one burst that may be a keepalive. It is acknowledged once, or a few times if it was repeated. While
/// the path is broken QUIC repeats it, two packets at a time, until there is another path.
const MAX_KEEPALIVE_PACKETS: PacketCounts = PacketCounts { sent: 16, received: 3, has_data: false };
/// After so many readings without a packet a burst is over.
const QUIET_TICKS: u32 = 4;
/// After so many readings without a packet a flow of data has paused.
const PAUSE_TICKS: u32 = 2;
/// After so many readings in a row with sends and without an answer a peer is unheard. One is not enough: the answer to a
/// packet that was sent just before it is still under way.
const UNHEARD_TICKS: u32 = 2;
/// An ongoing burst is reported again after so many readings. The agent forgets it after 15 s.
const REPEAT_TICKS: u32 = 10;

/// The number of readings between two reports that a peer's packets are arriving.
const HEARD_TICKS: u32 = 4;

/// A change of the data flow to a peer that the agent acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PathActivity {
    /// Data flows.
    Busy,
    /// The peer's packets are arriving.
    Heard,
    /// Data is sent, and nothing comes back.
    Unheard,
    /// More data was sent after that, a reading ago or earlier, and still nothing has come back.
    StillUnheard,
    /// Data has stopped flowing. For a node that only receives, this is the only sign of a broken path.
    Paused,
    /// Nothing flows any more. The peer's counts need not be read.
    Quiet,
}

#[derive(Debug, Default)]
struct Burst {
    seen: PacketCounts,
    quiet: u32,
    unheard: u32,
    /// The count of received packets when the peer was last unheard.
    unheard_at: Option<u64>,
    /// Readings since it was told.
    told: Option<u32>,
    readings: u32,
    /// The count of received packets when the peer was last reported as heard.
    heard_at: u64,
}

/// The bursts of all peers that data flows to.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    bursts: SortedMap<NodeId, Burst>,
}

impl Usage {
    /// True while data flows to some peer.
    pub(crate) fn is_watching(&self) -> bool {
        !self.bursts.is_empty()
    }

    /// Compares the counts of all watched peers with those of the last reading.
    pub(crate) fn read(&mut self, flows: &SortedMap<NodeId, PacketCounts>) -> Vec<(NodeId, PathActivity)> {
        self.bursts.retain(|peer, _| flows.contains_key(peer));
        let mut told = Vec::new();
        for (peer, flow) in flows.iter() {
            let burst = self.bursts.get_or_default(*peer);
            if burst.unheard > 0 && burst.unheard_at == Some(flow.received) {
                told.push((*peer, PathActivity::StillUnheard));
            }

            if burst.is_heard(flow.received) {
                told.push((*peer, PathActivity::Heard));
            }

            let activity = burst.read(*flow);
            // Even a single message makes the path urgent if it gets no response.
            if activity == Some(PathActivity::Unheard) && flow.has_data && burst.is_report_due() {
                burst.told = Some(0);
                told.push((*peer, PathActivity::Busy));
            }
            told.extend(activity.map(|activity| (*peer, activity)));

            if told.last() == Some(&(*peer, PathActivity::Quiet)) {
                self.bursts.remove(peer);
            }
        }
        told
    }
}

impl Burst {
    fn is_report_due(&self) -> bool {
        self.told.is_none_or(|readings| readings >= REPEAT_TICKS)
    }

    /// Counts a reading, and returns whether to report that packets have arrived.
    fn is_heard(&mut self, received: u64) -> bool {
        self.readings = self.readings.wrapping_add(1);
        self.readings.is_multiple_of(HEARD_TICKS)
            && std::mem::replace(&mut self.heard_at, received) < received
    }

    fn read(&mut self, flow: PacketCounts) -> Option<PathActivity> {
        let sent = flow.sent.saturating_sub(self.seen.sent);
        let received = flow.received.saturating_sub(self.seen.received);
        self.seen = flow;
        self.quiet = if sent + received == 0 { self.quiet + 1 } else { 0 };
        self.unheard = match (sent, received) {
            (_, 1..) => 0,
            (0, 0) => self.unheard,
            (_, 0) => self.unheard + 1,
        };
        self.told = self.told.map(|readings| readings.saturating_add(1));
        if self.unheard >= UNHEARD_TICKS {
            self.unheard = 0;
            self.unheard_at = Some(flow.received);
            return Some(PathActivity::Unheard);
        }
        if self.quiet >= QUIET_TICKS {
            return Some(PathActivity::Quiet);
        }
        if self.quiet == PAUSE_TICKS && self.told.is_some() {
            return Some(PathActivity::Paused);
        }
        let is_data =
            flow.sent > MAX_KEEPALIVE_PACKETS.sent || flow.received > MAX_KEEPALIVE_PACKETS.received;
        if is_data && sent + received > 0 && self.is_report_due() {
            self.told = Some(0);
            return Some(PathActivity::Busy);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each reading: packets sent and received since the last.
    #[test]
    fn activity_is_derived_from_packet_counts() {
        use PathActivity::{Busy, Paused, Quiet, StillUnheard, Unheard};
        type Readings = &'static [(u64, u64)];
        let cases: [(Readings, &[(usize, PathActivity)]); 9] = [
            // A keepalive, answered; and one whose packets had to be repeated.
            (&[(1, 1), (0, 0), (0, 0), (0, 0), (0, 0)], &[(4, Quiet)]),
            (&[(1, 0), (2, 1), (0, 0), (0, 0), (0, 0), (0, 0)], &[(5, Quiet)]),
            // A keepalive on a path that has died, until a new path is found.
            (
                &[(5, 0), (2, 0), (2, 0), (0, 0), (2, 1), (0, 0), (0, 0), (0, 0), (0, 0)],
                &[(0, Unheard), (2, StillUnheard), (2, Unheard), (8, Quiet)],
            ),
            // One packet a second, echoed.
            (&[(2, 2), (0, 0), (2, 2), (0, 0), (2, 2)], &[(2, Busy)]),
            // A transfer, told again after five seconds.
            (&[(50, 50); 12], &[(0, Busy), (10, Busy)]),
            // A transfer that stops.
            (&[(50, 50), (0, 0), (0, 0), (0, 0), (0, 0)], &[(0, Busy), (2, Paused), (4, Quiet)]),
            // A transfer that stops just before it would be reported again.
            (
                &[
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (9, 9),
                    (0, 0),
                    (0, 0),
                ],
                &[(0, Busy), (11, Paused)],
            ),
            // A dead path: QUIC repeats ever more slowly.
            (
                &[(20, 20), (5, 0), (2, 0), (0, 0), (1, 0), (1, 0)],
                &[(0, Busy), (2, Unheard), (5, StillUnheard), (5, Unheard)],
            ),
            // An answer that is a little late.
            (&[(1, 0), (0, 1), (1, 0), (0, 1)], &[]),
        ];
        for (number, (readings, expect)) in cases.iter().enumerate() {
            let peer = NodeId::from_bytes([1; 32]);
            let mut flow = PacketCounts::default();
            let mut usage = Usage::default();
            let mut told = Vec::new();
            for (at, (sent, received)) in readings.iter().enumerate() {
                flow.sent += sent;
                flow.received += received;
                if at == 0 {
                    // The watch is woken by the first packet, and has seen the others come.
                    let before = PacketCounts {
                        sent: flow.sent - sent + 1,
                        received: flow.received - received,
                        ..flow
                    };
                    usage.read(&SortedMap::from_iter([(peer, before)]));
                }
                told.extend(
                    usage.read(&SortedMap::from_iter([(peer, flow)])).into_iter().map(|(_, told)| (at, told)),
                );
            }
            told.retain(|(_, activity)| *activity != PathActivity::Heard);
            assert_eq!(told, *expect, "case {number}");
        }
    }

    #[test]
    fn a_peer_is_only_heard_while_its_packets_arrive() {
        let peer = NodeId::from_bytes([1; 32]);
        let mut usage = Usage::default();

        let heard = (1..=20).filter(|reading| {
            let flow = PacketCounts { sent: *reading, received: 10.min(*reading), has_data: true };
            usage.read(&SortedMap::from_iter([(peer, flow)])).contains(&(peer, PathActivity::Heard))
        });

        assert_eq!(heard.collect::<Vec<_>>(), [4, 8, 12]);
    }

    #[test]
    fn one_message_without_a_response_makes_the_path_busy() {
        use PathActivity::{Busy, Unheard};
        let peer = NodeId::from_bytes([1; 32]);

        for (has_data, expected) in
            [(true, vec![(peer, Busy), (peer, Unheard)]), (false, vec![(peer, Unheard)])]
        {
            let mut usage = Usage::default();
            let mut read = |sent| {
                usage.read(&SortedMap::from_iter([(peer, PacketCounts { sent, received: 0, has_data })]))
            };

            assert_eq!(read(1), []);
            assert_eq!(read(3), expected);
        }
    }

    #[test]
    fn peer_that_is_gone_is_forgotten() {
        let mut usage = Usage::default();
        usage.read(&SortedMap::from_iter([(
            NodeId::from_bytes([1; 32]),
            PacketCounts { sent: 1, ..PacketCounts::default() },
        )]));
        assert!(usage.is_watching());
        usage.read(&SortedMap::new());
        assert!(!usage.is_watching());
    }
}
