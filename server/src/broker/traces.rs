//! Adds server-side spans to the traces started by nodes, based on the broker's inputs and outputs.
//!
//! The server never starts a trace itself. Spans are created for `connect` requests that carry a
//! sampled `traceparent`, never for individual packets. If no tracer is configured, the server
//! still propagates the trace context to the other node.

use std::collections::{BTreeMap, VecDeque};

use meetpoint_broker::{Broker, ConnId, Event, Output};
use meetpoint_proto::TicketId;
use meetpoint_proto::trace::{parent, traceparent};
use meetpoint_proto::wire::{CandidateKind, ClientMessage, Introduction, ServerMessage, TicketOutcome};
use opentelemetry::trace::{SpanBuilder, SpanKind, Status, TraceContextExt as _};
use opentelemetry::{Context, KeyValue, global};

use super::path_word;

/// Traced requests, and traced tickets, at a time. Further ones have no spans.
const MAX_TRACED: usize = 1024;
/// A node may send any text as the peer; a name or an id is shorter than this.
const MAX_PEER_CHARS: usize = 64;

/// The spans that have not ended. Each ends when its context is dropped.
#[derive(Default)]
pub(super) struct Traces {
    /// The span `introduce` of each request that waits.
    requests: BTreeMap<(ConnId, u32), Context>,
    /// The span `find path` of each ticket that runs.
    tickets: BTreeMap<TicketId, Context>,
    /// Outputs that were read ahead: the half of a ticket that names its request comes second.
    ahead: VecDeque<Output>,
}

impl Traces {
    /// Notes a node's message before the broker gets it.
    pub(super) fn message(&mut self, broker: &Broker, conn: ConnId, message: &ClientMessage) {
        match message {
            ClientMessage::Connect { request, peer, traceparent: Some(text), .. } => {
                let (Some(node), Some(parent)) = (broker.member(conn), parent(text)) else { return };
                let peer: String = peer.chars().take(MAX_PEER_CHARS).collect();
                let facts = [("meetpoint.node", node.to_string()), ("meetpoint.peer", peer)];
                if self.requests.len() < MAX_TRACED {
                    self.requests
                        .insert((conn, *request), start("introduce", SpanKind::Server, &parent, facts));
                }
            }
            ClientMessage::CancelConnect { request } => self.fail(conn, *request, "cancelled"),
            ClientMessage::TicketResult { ticket, outcome, .. } => {
                let Some(context) = self.tickets.get(ticket) else { return };
                context.span().set_attribute(KeyValue::new("meetpoint.path", path_word(*outcome)));
                if matches!(outcome, TicketOutcome::Direct { .. }) {
                    self.tickets.remove(ticket);
                }
            }
            _ => {}
        }
    }

    /// Ends the spans of a connection's requests.
    pub(super) fn closed(&mut self, conn: ConnId) {
        while let Some((&(_, request), _)) = self.requests.range((conn, 0)..=(conn, u32::MAX)).next() {
            self.fail(conn, request, "node disconnected");
        }
    }

    /// The broker's next output. Introductions get the context of their request.
    pub(super) fn poll_output(&mut self, broker: &mut Broker) -> Option<Output> {
        if self.requests.is_empty() && self.tickets.is_empty() && self.ahead.is_empty() {
            return broker.poll_output();
        }
        while let Some(output) = broker.poll_output() {
            if let Output::Send { conn, message: ServerMessage::Introduction(introduction) } = &output {
                self.introduced(*conn, introduction);
            }
            self.ahead.push_back(output);
        }
        let mut output = self.ahead.pop_front()?;
        match &mut output {
            Output::Send { conn, message } => self.sent(*conn, message),
            Output::Event(Event::TicketEnded { ticket, .. }) => drop(self.tickets.remove(ticket)),
            _ => {}
        }
        Some(output)
    }

    fn introduced(&mut self, conn: ConnId, introduction: &Introduction) {
        for request in &introduction.requests {
            let Some(context) = self.requests.remove(&(conn, *request)) else { continue };
            if self.tickets.len() < MAX_TRACED {
                let facts = [("meetpoint.ticket", introduction.ticket.to_string())];
                self.tickets
                    .insert(introduction.ticket, start("find path", SpanKind::Internal, &context, facts));
            }
        }
    }

    fn sent(&mut self, conn: ConnId, message: &mut ServerMessage) {
        match message {
            ServerMessage::Introduction(introduction) if introduction.requests.is_empty() => {
                let context = self.tickets.get(&introduction.ticket);
                introduction.traceparent =
                    context.and_then(|context| traceparent(context.span().span_context()));
            }
            ServerMessage::Candidates { ticket, candidates } => {
                let Some(context) = self.tickets.get(ticket) else { return };
                for relayed in candidates.iter().filter(|candidate| candidate.kind == CandidateKind::Relay) {
                    let facts = [("meetpoint.relay.address", relayed.addr.to_string())];
                    start("relay allocation", SpanKind::Internal, context, facts).span().end();
                }
            }
            ServerMessage::ConnectFailed { request, refusal } => {
                self.fail(conn, *request, refusal.code.as_str());
            }
            _ => {}
        }
    }

    fn fail(&mut self, conn: ConnId, request: u32, why: &'static str) {
        if let Some(context) = self.requests.remove(&(conn, request)) {
            context.span().set_status(Status::error(why));
        }
    }
}

fn start<const N: usize>(
    name: &'static str,
    kind: SpanKind,
    parent: &Context,
    facts: [(&'static str, String); N],
) -> Context {
    let attributes = facts.map(|(key, value)| KeyValue::new(key, value));
    let builder = SpanBuilder::from_name(name).with_kind(kind).with_attributes(attributes);
    parent.with_span(builder.start_with_context(&global::tracer("meetpoint"), parent))
}
