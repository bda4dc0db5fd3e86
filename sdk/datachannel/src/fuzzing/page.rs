//! Takes the roles of a browser: it sends checks, accepts DTLS and initiates SCTP.

use std::collections::VecDeque;
use std::time::Instant;

use dimpl::Dtls;
use meetpoint_stun::Message;

use super::{PAGE_ADDR, PAGE_TSN, init_packet};
use crate::dtls::{self, Event, Session};
use crate::ice::Checks;
use crate::sctp::LOCAL_TAG;
use crate::sctp::packet::{self, Writer};
use crate::{Identity, Parameters};

pub struct Page {
    checks: Checks,
    dtls: Session,
    next_tsn: u32,
    is_associated: bool,
    pub is_closed: bool,
    /// Datagrams for the node.
    pub transmits: VecDeque<Vec<u8>>,
    /// The payloads of the node's DATA chunks.
    pub payloads: Vec<Vec<u8>>,
}

impl Page {
    pub fn new(now: Instant, identity: Identity, node: &Parameters, supports_dtls13: bool) -> Self {
        let server = if supports_dtls13 { Dtls::new_13 } else { Dtls::new_12 };
        let config = dtls::config().expect("the provider passes dimpl's self-tests");

        Self {
            checks: Checks::new(&identity.parameters, node, [0; 32]),
            dtls: Session::new(server(config, identity.certificate, now), node.fingerprint),
            next_tsn: PAGE_TSN,
            is_associated: false,
            is_closed: false,
            transmits: VecDeque::new(),
            payloads: Vec::new(),
        }
    }

    pub fn check(&mut self) -> Vec<u8> {
        self.checks.request().1
    }

    /// Sends a check, and repeats the handshake messages that have had no response.
    pub fn tick(&mut self, now: Instant) {
        let check = self.check();
        self.transmits.push_back(check);

        self.is_closed |= self.dtls.handle_timeout(now).is_err();
        if !self.is_associated {
            self.send_packet(&init_packet());
        }
        self.drain();
    }

    pub fn handle(&mut self, now: Instant, datagram: &[u8]) {
        let Ok(message) = Message::parse(datagram) else {
            self.is_closed |= self.dtls.handle(now, datagram).is_err();
            return self.drain();
        };

        if self.checks.is_valid_request(&message) {
            self.transmits.push_back(self.checks.response(message.transaction_id(), PAGE_ADDR));
        }
    }

    pub fn send(&mut self, message: &[u8]) {
        let value = [&self.next_tsn.to_be_bytes()[..], &[0; 8], message].concat();
        self.next_tsn = self.next_tsn.wrapping_add(1);
        self.send_chunk(packet::DATA, packet::FIRST_FRAGMENT | packet::LAST_FRAGMENT, &value);
    }

    pub fn send_chunk(&mut self, kind: u8, flags: u8, value: &[u8]) {
        self.send_packet(&Writer::new(LOCAL_TAG).chunk(kind, flags, &[value]).finish());
    }

    pub fn close(&mut self) {
        self.is_closed |= self.dtls.close().is_err();
        self.drain();
    }

    fn send_packet(&mut self, bytes: &[u8]) {
        self.is_closed |= self.dtls.send(bytes).is_err();
        self.drain();
    }

    fn drain(&mut self) {
        loop {
            match self.dtls.poll_event() {
                Ok(Some(Event::Transmit(datagram))) => self.transmits.push_back(datagram),
                Ok(Some(Event::Plaintext(bytes))) => self.handle_packet(&bytes),
                Ok(None) => return,
                Err(_) => self.is_closed = true,
            }
        }
    }

    fn handle_packet(&mut self, bytes: &[u8]) {
        for chunk in packet::parse(bytes).into_iter().flat_map(|(_, chunks)| chunks) {
            match chunk.kind {
                packet::INIT_ACK => {
                    self.is_associated = true;
                    self.send_chunk(packet::COOKIE_ECHO, 0, &[0; 4]);
                }
                packet::HEARTBEAT => self.send_chunk(packet::HEARTBEAT_ACK, 0, chunk.value),
                packet::DATA => self.payloads.push(chunk.value[packet::DATA_FIELDS_LEN..].to_vec()),
                _ => {}
            }
        }
    }
}
