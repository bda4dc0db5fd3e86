//! Handles *dial-backs*: test packets that prove this node can receive unsolicited traffic.
//!
//! The server sends a nonce from an address that the node's main socket has never sent to. The node
//! echoes each nonce once over the control connection for the server to verify. If the server has
//! no suitable second address, it asks a third party (the *witness*) to send the nonce instead. The
//! witness is either another of the server's endpoints (a *seed*) or a publicly reachable node.
//!
//! A witness does not send from its main socket. That would open its own firewall to the tested
//! node, so a later connection from that node would no longer count as unsolicited.

use std::collections::VecDeque;
use std::net::SocketAddr;

use meetpoint_proto::id::DialBackNonce;
use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::wire::ClientMessage;
use web_time::{Duration, Instant};

use crate::api::Socket;
use crate::env::Env;
use crate::stun::{self, Datagram};

/// Dial-backs passed on within [`RATE_WINDOW`]. A server sends three copies of one at a time; others that
/// write such datagrams must not make the node talk.
const MAX_DIAL_BACKS: u32 = 8;
/// Dial-backs sent as a witness within [`RATE_WINDOW`].
const MAX_WITNESSED: u32 = 256;
/// Copies of each of those, since one may get lost.
const WITNESS_COPIES: usize = 2;
const RATE_WINDOW: Duration = Duration::from_secs(10);

/// Passes dial-backs on to the server, each once and not too many.
#[derive(Debug)]
pub(super) struct DialBacks {
    rate: FixedWindow,
    witnessed: FixedWindow,
    /// The reported nonces, and whether each report was a proof.
    seen: VecDeque<(DialBackNonce, bool)>,
}

impl Default for DialBacks {
    fn default() -> Self {
        Self {
            rate: FixedWindow::new(MAX_DIAL_BACKS, RATE_WINDOW),
            witnessed: FixedWindow::new(MAX_WITNESSED, RATE_WINDOW),
            seen: VecDeque::new(),
        }
    }
}

impl DialBacks {
    pub(super) fn send(&mut self, env: &mut Env, now: Instant, to: SocketAddr, nonce: DialBackNonce) {
        if self.witnessed.take(now).is_ok() {
            let payload = stun::dial_back(env.transaction_id(), nonce);
            for _ in 0..WITNESS_COPIES {
                env.transmit(now, Socket::Survey, to, payload.clone(), None);
            }
        }
    }

    pub(super) fn handle(&mut self, env: &mut Env, now: Instant, datagram: &Datagram<'_>, is_proof: bool) {
        let Some(nonce) = datagram.dial_back_nonce().filter(|nonce| !self.seen.contains(&(*nonce, is_proof)))
        else {
            return;
        };
        if self.rate.take(now).is_err() {
            env.counters.dial_backs_refused += 1;
            return;
        }
        self.seen.push_back((nonce, is_proof));
        if self.seen.len() > MAX_DIAL_BACKS as usize {
            self.seen.pop_front();
        }
        env.counters.dial_backs += 1;
        env.send(if is_proof {
            ClientMessage::DialBackSeen { nonce }
        } else {
            ClientMessage::DialBackInconclusive { nonce }
        });
    }
}
