//! Responds to classic STUN Binding requests (RFC 3489, published in 2003), which have no magic
//! cookie.
//!
//! These requests are still used by Asterisk, SIP phones and the `stun` tool in Debian's
//! `stun-client` package.
//!
//! As required by RFC 5389, section 12.2, the response echoes the 128 bits that take the place of
//! the cookie and transaction ID, and reports the mapped address without XOR encoding. If the
//! server has alternate addresses, the response also includes the attributes that these clients use
//! to discover their NAT's filtering behavior (RFC 3489, sections 10.1 and 11.2). RESPONSE-ADDRESS
//! is not supported, because it would let a client direct responses at third parties.

use std::time::Instant;

use meetpoint_stun::{Payload, Writer};

use super::DiscoveryOptions;
use crate::attr;
use crate::five_tuple::FiveTuple;
use crate::listeners::ListenerInfo;
use crate::message::{BINDING, Class, HEADER_LEN, MAGIC_COOKIE, Message};
use crate::response::Request;
use crate::server::StunServer;

/// A request with CHANGE-REQUEST has 28 bytes, and no other attribute is supported.
const MAX_LEN: usize = 28;
/// Where the response comes from (RFC 3489, section 11.2.5).
const SOURCE_ADDRESS: u16 = 0x0004;
/// The address and port that a client asks for by CHANGE-REQUEST (RFC 3489, section 11.2.3).
const CHANGED_ADDRESS: u16 = 0x0005;
const COOKIE: std::ops::Range<usize> = 4..8;

/// True if the payload can be an RFC 3489 Binding request. Its type is 0x0001, so the first two bits are zero.
pub(crate) fn is_request(payload: &[u8]) -> bool {
    (HEADER_LEN..=MAX_LEN).contains(&payload.len()) && payload.starts_with(&BINDING.to_be_bytes())
}

impl StunServer {
    /// Responds to an RFC 3489 request, if it is well-formed apart from the missing cookie.
    pub(crate) fn classic_binding(
        &mut self,
        now: Instant,
        listener: ListenerInfo,
        tuple: FiveTuple,
        payload: &[u8],
    ) {
        let mut modern = [0; MAX_LEN];
        let modern = &mut modern[..payload.len()];
        modern.copy_from_slice(payload);
        modern[COOKIE].copy_from_slice(&MAGIC_COOKIE);
        let message = Message::parse(modern).ok();
        let is_known =
            |message: &Message<'_>| message.attributes().all(|one| one.kind == attr::CHANGE_REQUEST);
        let options = message.filter(is_known).and_then(|message| DiscoveryOptions::read(&message));
        let (Some(message), Some(options)) = (message, options) else {
            self.counters.dropped.malformed += 1;
            return;
        };
        let request = Request::new(now, listener, tuple, message);
        if !self.take_source(&request, request.payer_without_nonce()) {
            return;
        }
        // The tool sends CHANGE-REQUEST always, also to ask for no change.
        let change = options.change.filter(|change| change.ip || change.port);
        let from = match change {
            None => Some(listener),
            Some(change) => self.listeners.changed(&listener, change).copied(),
        };
        // If the server lacks the requested address, it sends no response, as the client expects.
        let Some(from) = from else { return };
        let is_redirected = from.id != listener.id;
        if is_redirected && !request.is_exempt && !self.budgets.take_redirected(now) {
            self.counters.dropped.redirected_budget += 1;
            return;
        }
        self.counters.binding.redirected += u64::from(is_redirected);
        self.counters.binding.anonymous += 1;
        let answer = self.classic_success(&request, &from);
        let mut classic = Payload::new();
        classic.push(&answer[..COOKIE.start]);
        classic.push(&payload[COOKIE]);
        classic.push(&answer[COOKIE.end..]);
        self.transmit(FiveTuple { listener: from.id, ..tuple }, classic);
    }

    fn classic_success(&mut self, request: &Request<'_>, from: &ListenerInfo) -> Payload {
        let mut writer = Writer::new(Class::Success, BINDING, request.message.transaction_id());
        writer.address(attr::MAPPED_ADDRESS, request.source);
        if let Some(other) = self.listeners.other_address(&request.listener)
            && (request.is_unspoofed() || self.budgets.take_amplified(request.now))
        {
            writer.address(SOURCE_ADDRESS, from.addr);
            writer.address(CHANGED_ADDRESS, other);
        }
        writer.finish()
    }
}
