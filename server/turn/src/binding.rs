//! Responds to STUN Binding requests (RFC 8489), including the extensions for NAT behavior
//! discovery (RFC 5780).

use meetpoint_stun::Writer;

use crate::attr;
use crate::auth::{Login, is_anonymous};
use crate::five_tuple::FiveTuple;
use crate::holder::node_presence;
use crate::io::Output;
use crate::listeners::{Change, ListenerInfo, response_port};
use crate::message::{ATTRIBUTE_HEADER_LEN, BINDING, Class, Message};
use crate::response::{FINGERPRINT_LEN, Failure, MAX_UNKNOWN, Request, protect, unknown_attributes};
use crate::server::StunServer;

pub(crate) mod classic;

/// The longest attribute value.
const MAX_VALUE_LEN: usize = u16::MAX as usize;
/// The value of PADDING.
static ZEROS: [u8; MAX_VALUE_LEN] = [0; MAX_VALUE_LEN];

/// The options of RFC 5780 in a request.
struct DiscoveryOptions {
    change: Option<Change>,
    response_port: Option<u16>,
    padding: bool,
}

impl DiscoveryOptions {
    /// `None` if one of them is malformed, or if RESPONSE-PORT comes with PADDING. RFC 5780, section 6.1 forbids that, since it
    /// would send long responses to somebody who did not ask.
    fn read(message: &Message<'_>) -> Option<Self> {
        let change = match message.attribute(attr::CHANGE_REQUEST) {
            Some(value) => Some(Change::from_attribute(value)?),
            None => None,
        };
        let response_port = match message.attribute(attr::RESPONSE_PORT) {
            Some(value) => Some(response_port(value)?),
            None => None,
        };
        let padding = message.attribute(attr::PADDING).is_some();
        (!padding || response_port.is_none()).then_some(Self { change, response_port, padding })
    }

    const fn is_any(&self) -> bool {
        self.change.is_some() || self.response_port.is_some() || self.padding
    }
}

impl StunServer {
    /// Responds to a Binding request, if its credentials are good or it has none, and its budget is not spent.
    pub(crate) fn binding(&mut self, request: &Request<'_>) {
        if is_anonymous(&request.message) {
            if self.take_source(request, request.payer_without_nonce()) {
                self.answer_binding(request, None);
            }
            return;
        }

        let Some(login) = self.authenticated(request) else { return };
        if !login.has_stream_nonce || request.listener.transport.is_stream() {
            return self.answer_binding(request, Some(&login));
        }

        // The source address may be spoofed, so nothing is sent to it.
        if let Some(presence) = node_presence(login.username()) {
            self.push(Output::Claimed { presence, source: request.source });
        }
    }

    fn answer_binding(&mut self, request: &Request<'_>, login: Option<&Login<'_>>) {
        let mut unknown = [0; MAX_UNKNOWN];
        let is_stream = request.listener.transport.is_stream();
        let is_known = |kind| attr::is_known_in_binding(kind) && !(is_stream && attr::is_redirection(kind));
        let unknown = unknown_attributes(&request.message, is_known, &mut unknown);
        if !unknown.is_empty() {
            return self.fail(request, login, Failure::UnknownAttributes(unknown));
        }
        let Some(options) = DiscoveryOptions::read(&request.message) else {
            return self.fail(request, login, Failure::BAD_REQUEST);
        };
        let Some(from) = self.response_origin(request, &options) else {
            return self.fail(request, login, Failure::UnknownAttributes(&[attr::CHANGE_REQUEST]));
        };
        let mut to = FiveTuple { listener: from.id, ..request.tuple };
        to.client.set_port(options.response_port.unwrap_or(to.client.port()));
        let is_redirected = to != request.tuple;
        let is_trusted = login.is_some() || request.is_exempt;
        if is_redirected && !is_trusted && !self.budgets.take_redirected(request.now) {
            self.counters.dropped.redirected_budget += 1;
            return;
        }
        let writer = self.success(request, &options, from, login);
        self.counters.binding.redirected += u64::from(is_redirected);
        match login {
            None => self.counters.binding.anonymous += 1,
            Some(_) => self.counters.binding.authenticated += 1,
        }
        self.transmit(to, writer.finish());
        // A peer's datagrams cannot be sent to the mapping of a TCP connection.
        if let Some(login) = login.filter(|_| !is_stream) {
            self.push(Output::Observed {
                username: login.username().to_owned(),
                source: request.source,
                listener: request.listener.id,
            });
        }
    }

    /// The listener to respond from (RFC 5780, section 6.1), if there is one.
    fn response_origin(&self, request: &Request<'_>, options: &DiscoveryOptions) -> Option<ListenerInfo> {
        let at = &request.listener;
        match options.change {
            None => Some(*at),
            Some(change) if self.listeners.has_alternates(at) => self.listeners.changed(at, change).copied(),
            Some(_) => None,
        }
    }

    /// Writes a success response, complete but for its length.
    fn success(
        &mut self,
        request: &Request<'_>,
        options: &DiscoveryOptions,
        from: ListenerInfo,
        login: Option<&Login<'_>>,
    ) -> Writer {
        let transaction_id = request.message.transaction_id();
        let mut writer = Writer::new(Class::Success, BINDING, transaction_id);
        writer.xor_address(attr::XOR_MAPPED_ADDRESS, request.source);
        let tail_len = tail_len(&request.message, login);
        let request_len = request.message.wire_len();
        if self.listeners.has_alternates(&from) || options.is_any() {
            let mut full = writer.clone();
            full.address(attr::MAPPED_ADDRESS, request.source);
            if !from.addr.ip().is_unspecified() {
                full.address(attr::RESPONSE_ORIGIN, from.addr);
            }
            if let Some(other) = self.listeners.other_address(&request.listener) {
                full.address(attr::OTHER_ADDRESS, other);
            }
            let is_short = full.wire_len() + tail_len <= request_len;
            let is_free = is_short || login.is_some() || request.is_unspoofed();
            if is_free || self.budgets.take_amplified(request.now) {
                writer = full;
            } else {
                self.counters.binding.trimmed += 1;
            }
        }
        if options.padding {
            pad(&mut writer, request_len, tail_len);
        }
        protect(&mut writer, login.map(|login| &login.key), request.message.has_fingerprint());
        writer
    }
}

/// The length of the attributes that [`protect`] will add.
fn tail_len(request: &Message<'_>, login: Option<&Login<'_>>) -> usize {
    let integrity = login.map_or(0, |login| ATTRIBUTE_HEADER_LEN + login.key.kind().value_len());
    let fingerprint = if request.has_fingerprint() { FINGERPRINT_LEN } else { 0 };
    integrity + fingerprint
}

/// Adds as much PADDING as fits a response that is no longer than its request. RFC 5780 suggests a whole MTU, with which
/// a short request would cause a long response.
fn pad(writer: &mut Writer, request_len: usize, tail_len: usize) {
    let used = writer.wire_len() + ATTRIBUTE_HEADER_LEN + tail_len;
    if let Some(room) = request_len.checked_sub(used) {
        writer.attribute(attr::PADDING, &ZEROS[..room.min(MAX_VALUE_LEN)]);
    }
}
