//! The native end of a page's data channel.

use std::time::Instant;

use meetpoint_datachannel::fuzzing::{self, Network, PAGE_ADDR};
use meetpoint_datachannel::{Output, is_ice, requested_ufrag};

use crate::input::Input;

const MAX_DATAGRAM_LEN: usize = 1_500;

/// Gives packets to SCTP, which must not invent data, amplify traffic or write malformed packets.
pub fn sctp(bytes: &[u8]) {
    fuzzing::sctp(Instant::now(), datagrams(Input::new(bytes)));
}

/// Injects datagrams from the page's address into a channel, at any stage of its handshakes.
///
/// Their sender has no keys. It can disrupt a DTLS handshake, but it must not be able to deliver a
/// message or to affect an open channel.
pub fn data_channel(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let mut network = Network::new(Instant::now(), input.pick(&[true, false]));
    network.run(input.below(5));
    let was_open = network.channel.is_open();

    for datagram in datagrams(input) {
        assert!(is_ice(datagram) || requested_ufrag(datagram).is_none());
        network.channel.handle(network.now, PAGE_ADDR, datagram);
    }
    network.run(4);

    for output in &network.outputs {
        match output {
            Output::Open { .. } => {}
            Output::Closed(reason) => assert!(!reason.to_string().contains("panicked")),
            output => panic!("unexpected {output:?}"),
        }
    }

    if was_open {
        // This is more than DTLS can queue, in case an injected record blocks its queue.
        for _ in 0..40 {
            network.page.send(b"genuine");
            network.run(1);
            assert_eq!(network.outputs.pop(), Some(Output::Message(b"genuine".to_vec())));
        }
    }
}

/// Splits the input into datagrams, each of which follows its length.
fn datagrams(mut input: Input<'_>) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let len = usize::from(input.u16()) % MAX_DATAGRAM_LEN;
        (!input.is_empty()).then(|| input.take(len))
    })
}
