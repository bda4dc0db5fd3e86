//! Dial-backs: probes that test whether a node is publicly reachable.
//!
//! A probe is sent from an address and port that the target has never contacted, so it only arrives
//! if the target accepts unsolicited traffic. It is a STUN Binding indication with a nonce
//! ([`crate::attr::MEETPOINT_NONCE`]), which the node reports to the broker. Indications require no
//! response, so any unrelated program listening at the target address simply ignores the probe. To
//! tolerate packet loss, each probe is sent three times within 600 ms.
//!
//! Dial-backs cannot be abused for port scans or floods. The caller only passes addresses that the
//! server has observed, and the number of concurrent dial-backs is limited. A dial-back that
//! exceeds the limit is counted and dropped, which looks like packet loss to the broker.
//!
//! Each target has at most one dial-back at a time. A second request for the same target just
//! replaces the nonce, since the broker only accepts the most recent one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use crate::config::ListenerId;

/// The times between the copies of a probe: it is sent at 0, 200 and 600 ms.
const RETRANSMIT_DELAYS: [Duration; 2] = [Duration::from_millis(200), Duration::from_millis(400)];
/// Dial-backs that run at once. Each lasts 600 ms, so this is enough for some 400 new nodes a second.
pub(crate) const MAX_RUNNING: usize = 256;
/// Dial-backs that run at once towards one IP address: enough for nodes behind one NAT that join together, and too few
/// to scan its ports.
pub(crate) const MAX_RUNNING_PER_ADDRESS: usize = 4;

/// A probe to send now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Probe {
    pub(crate) from: ListenerId,
    pub(crate) to: SocketAddr,
    pub(crate) nonce: [u8; 16],
}

struct Running {
    probe: Probe,
    /// Copies already sent.
    sent: usize,
}

/// The dial-backs that are running.
#[derive(Default)]
pub(crate) struct DialBacks {
    running: BTreeMap<SocketAddr, Running>,
    due: BTreeSet<(Instant, SocketAddr)>,
}

impl DialBacks {
    /// Starts a dial-back, whose first copy is due at once, or replaces the nonce of the target's running one. False if
    /// too many run, in all or towards the target's IP address.
    pub(crate) fn start(&mut self, now: Instant, probe: Probe) -> bool {
        if let Some(running) = self.running.get_mut(&probe.to) {
            running.probe = probe;
            return true;
        }
        let is_full =
            self.running.len() >= MAX_RUNNING || self.running_at(probe.to.ip()) >= MAX_RUNNING_PER_ADDRESS;
        if is_full {
            return false;
        }
        self.due.insert((now, probe.to));
        self.running.insert(probe.to, Running { probe, sent: 0 });
        true
    }

    fn running_at(&self, ip: IpAddr) -> usize {
        let first = SocketAddr::new(ip, 0);
        self.running.range(first..).take_while(|(to, _)| to.ip() == ip).count()
    }

    /// The next copy that is due, if any.
    pub(crate) fn next_due(&mut self, now: Instant) -> Option<Probe> {
        let (at, to) = *self.due.first()?;
        if at > now {
            return None;
        }
        self.due.pop_first();
        let running = self.running.get_mut(&to)?;
        let probe = running.probe;
        match RETRANSMIT_DELAYS.get(running.sent) {
            // Counted from now and not from when this copy was due, so that a late timer does not send the rest at once.
            Some(gap) => {
                self.due.insert((now + *gap, to));
                running.sent += 1;
            }
            None => {
                self.running.remove(&to);
            }
        }
        Some(probe)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }
}

/// True for addresses to which a probe may go and from which a request may come: one host, with a port.
pub(crate) fn is_one_host(addr: SocketAddr) -> bool {
    let is_group = match addr.ip() {
        IpAddr::V4(ip) => ip.is_multicast() || ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_multicast(),
    };
    addr.port() != 0 && !is_group && !addr.ip().is_unspecified()
}
