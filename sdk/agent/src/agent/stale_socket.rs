//! Detects that the main socket has stopped working although the network still carries UDP.
//!
//! The usual cause is a router that has a new public address, but translates existing flows to the
//! old one for as long as they are in use. The node's retries would keep such an entry alive.
//!
//! A silent STUN server proves nothing, because the server may be down or UDP may be blocked. The
//! node therefore sends one request from a fresh port. It only replaces the main socket if that
//! request succeeds and the main socket still gets no response afterwards. If the driver has to
//! keep the port, a [`QuietPeriod`] lets the entries expire instead.

use std::net::{IpAddr, SocketAddr};

use web_time::{Duration, Instant};

use super::{Agent, Timer};
use crate::api::{Output, Socket};
use crate::env::QuietPeriod;
use crate::stun::{self, TransactionId};

/// How long the fresh port waits for its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of requests from the main socket that must fail after the fresh port has succeeded.
const CONFIRMATIONS: u8 = 8;
const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(500);
/// The delay before a silent server is tested again. It doubles after each test.
const RETEST_DELAY: Duration = Duration::from_secs(10);
/// The maximum number of tests while a server stays silent. They span 11 minutes, after which a
/// network that blocks UDP sees no additional traffic.
const MAX_TESTS: u32 = 7;
/// The minimum times between consecutive replacements, which are also the quiet periods. The first
/// three outlast the common NAT timeouts of 30 s, 2 minutes and 5 minutes.
const HOLD_OFFS_S: [u64; 5] = [60, 150, 330, 900, 3_600];
/// The longest quiet period. RFC 4787, section 4.3 recommends a NAT timeout of five minutes.
const MAX_QUIET_PERIOD: Duration = Duration::from_secs(330);
/// The hold-offs start over if the socket has kept working for this long after the last one.
const STABLE_TIME: Duration = Duration::from_secs(600);

/// The state of the detection.
#[derive(Debug, Default)]
pub(super) struct StaleSocket {
    silent: Vec<SilentServer>,
    test: Option<Test>,
    /// The server that last observed the node, and the address that it saw.
    observation: Option<(SocketAddr, IpAddr)>,
    /// The server that saw the previous address, if the node has moved to another server. Only the
    /// flow to that server can reveal stale entries, so it counts as silent until it responds.
    former: Option<SocketAddr>,
    /// The position in [`HOLD_OFFS_S`] for the next replacement.
    level: usize,
    hold_off_until: Option<Instant>,
    /// The server that has yet to observe the node after the last replacement.
    awaited: Option<SocketAddr>,
}

/// A STUN server that does not respond to the main socket.
#[derive(Debug)]
struct SilentServer {
    addr: SocketAddr,
    tests: u32,
    test_at: Instant,
}

/// A comparison of the main socket with a fresh port, which is borrowed from the relay survey.
#[derive(Debug)]
struct Test {
    server: SocketAddr,
    id: TransactionId,
    step_at: Instant,
    /// The remaining confirmations, or `None` until the fresh port has received its response.
    confirmations: Option<u8>,
}

impl StaleSocket {
    /// Handles a STUN message that arrived at the fresh port.
    pub(super) fn on_response(&mut self, now: Instant, id: TransactionId, source: SocketAddr) {
        if let Some(test) = &mut self.test
            && test.id == id
            && test.server == source
            && test.confirmations.is_none()
        {
            test.confirmations = Some(CONFIRMATIONS);
            test.step_at = now;
        }
    }

    /// Returns the server that is tested next, and when.
    fn next_test(&mut self) -> Option<(Instant, &mut SilentServer)> {
        let servers = self.silent.iter_mut().filter(|server| server.tests < MAX_TESTS);
        let server = servers.min_by_key(|server| server.test_at)?;
        Some((self.hold_off_until.map_or(server.test_at, |until| until.max(server.test_at)), server))
    }
}

impl Agent {
    /// Tracks which STUN servers are silent, and schedules the next step.
    pub(super) fn review_socket(&mut self, now: Instant) {
        self.track_former_server();

        let state = &mut *self.stale_socket;
        state.silent.retain(|server| {
            state.former == Some(server.addr) || self.nat.is_responsive(server.addr) == Some(false)
        });
        for addr in self.nat.silent_servers().chain(state.former) {
            if state.silent.iter().all(|server| server.addr != addr) {
                state.silent.push(SilentServer { addr, tests: 0, test_at: now });
            }
        }

        let due = match &state.test {
            Some(test) => Some(test.step_at),
            None if self.survey.has_socket() => None,
            None => state.next_test().map(|(at, _)| at),
        };
        self.timers.set(Timer::StaleSocket, due);

        // Peers can only be told about the new mapping once the server has observed it.
        if state.awaited.is_some_and(|server| self.nat.is_responsive(server) == Some(true))
            && !self.nat.has_pending_request(now)
        {
            state.awaited = None;
            if state.former.is_none() {
                self.env.quiet = None;
            }
            self.on_nat_rebinding(now);
        }
    }

    /// Records that the flow between the main socket and `source` works.
    pub(super) fn on_main_datagram(&mut self, source: SocketAddr) {
        self.stale_socket.former.take_if(|former| *former == source);
        if let Some(quiet) = &mut self.env.quiet {
            quiet.on_received(source);
        }
    }

    fn track_former_server(&mut self) {
        let state = &mut self.stale_socket;
        let Some(server) = self.nat.server() else {
            state.former = None;
            return;
        };

        if server.is_ipv4()
            && let Some(mapped) = self.nat.mapping(false)
            && let Some((former, ip)) = state.observation.replace((server, mapped.ip()))
            && former != server
            && ip != mapped.ip()
        {
            state.former = Some(former);
        }

        state.former.take_if(|former| !self.network.may_probe(*former));
    }

    /// Starts a test, or takes the next step of the current one.
    pub(super) fn test_socket(&mut self, now: Instant) {
        let Some(mut test) = self.stale_socket.test.take() else { return self.start_socket_test(now) };
        let is_former = self.stale_socket.former == Some(test.server);
        let is_silent = is_former || self.nat.silent_servers().any(|server| server == test.server);

        match test.confirmations {
            Some(0) if is_silent => self.replace_socket(now, test.server),
            Some(remaining) if is_silent => {
                // The server may have just come back, so the main socket gets another chance.
                if is_former {
                    self.env.transmit_main(now, test.server, stun::binding(test.id));
                } else {
                    self.nat.suspect(now);
                }

                test.confirmations = Some(remaining - 1);
                test.step_at = now + CONFIRMATION_INTERVAL;
                self.stale_socket.test = Some(test);
                return;
            }
            Some(_) | None => {}
        }

        if !self.survey.has_socket() {
            self.env.push(Output::CloseSurvey);
        }
    }

    fn start_socket_test(&mut self, now: Instant) {
        let Some((_, silent)) = self.stale_socket.next_test() else { return };
        silent.test_at = now + RETEST_DELAY * 2u32.pow(silent.tests);
        silent.tests += 1;

        let server = silent.addr;
        let id = self.env.transaction_id();
        self.env.push(Output::OpenSurvey { ipv6: server.is_ipv6() });
        self.env.transmit(now, Socket::Survey, server, stun::binding(id), None);
        self.stale_socket.test =
            Some(Test { server, id, step_at: now + RESPONSE_TIMEOUT, confirmations: None });
    }

    fn replace_socket(&mut self, now: Instant, server: SocketAddr) {
        let state = &mut self.stale_socket;
        if state.hold_off_until.is_some_and(|until| until + STABLE_TIME <= now) {
            state.level = 0;
        }

        let hold_off = Duration::from_secs(HOLD_OFFS_S[state.level]);
        state.level = (state.level + 1).min(HOLD_OFFS_S.len() - 1);
        state.hold_off_until = Some(now + hold_off);
        state.awaited = if state.former == Some(server) { self.nat.server() } else { Some(server) };

        // The quiet period is cancelled as soon as the driver reports a new port.
        self.env.quiet = Some(QuietPeriod::new(server.is_ipv6(), now + hold_off.min(MAX_QUIET_PERIOD)));
        self.env.push(Output::ReplaceSocket { server });
        self.nat.suspect(now);
    }
}
