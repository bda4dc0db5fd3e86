//! The fuzz target for the signaling of data channels.

use meetpoint_agent::data_channel::{Description, IceCandidate, MAX_CANDIDATES, Signal, SignalBody};

/// The number of lines in the SDP template.
const SDP_LINES: usize = 15;

/// Parses the input as a signal, as SDP and as a candidate. Anything that is accepted must survive
/// a round trip, and must not change the structure of the SDP that a page gives to its browser.
pub fn signal(bytes: &[u8]) {
    if let Some(signal) = Signal::decode(bytes) {
        assert!(bytes.starts_with(&signal.encode().expect("a decoded signal is valid")));
        if let SignalBody::Description(description) = signal.body {
            check_description(description);
        }
    }

    let text = String::from_utf8_lossy(bytes);
    if let Some(description) = Description::from_sdp(&text) {
        check_description(description);
    }
    if let Some(candidate) = IceCandidate::from_sdp(&text) {
        check_candidate(candidate);
    }
}

fn check_description(mut description: Description) {
    assert!(description.candidates.len() <= MAX_CANDIDATES);
    description.candidates.drain(..).for_each(check_candidate);

    let sdp = description.to_sdp(true).expect("a parsed description is valid");
    assert!(sdp.is_ascii());
    assert_eq!(sdp.bytes().filter(u8::is_ascii_control).count(), 2 * SDP_LINES);
    assert_eq!(Description::from_sdp(&sdp), Some(description));
}

fn check_candidate(candidate: IceCandidate) {
    let attribute = candidate.to_sdp(0);
    assert_eq!(attribute.split_whitespace().count(), 8);
    assert_eq!(IceCandidate::from_sdp(&attribute), Some(candidate));
}
