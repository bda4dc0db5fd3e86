//! Fuzzes the messages between a home server and a remote seed.

use meetpoint_server::fuzzing::seed_link_messages;
use serde_json::Value;

use crate::input::Input;

/// Accepted messages must survive a round trip. The first byte selects the stage of the link. The
/// rest is read both as a raw stream and as one message per line, which mutations keep intact.
pub fn seed_link(bytes: &[u8]) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    let mut input = Input::new(bytes);
    let stage = input.byte();
    let read = |stream: &[u8]| {
        let messages = runtime.block_on(seed_link_messages(stage, stream));
        messages.into_iter().map(without_free_form_part).collect::<Vec<_>>()
    };

    let lines: Vec<u8> = input.rest().split(|byte| *byte == b'\n').flat_map(frame).collect();
    for stream in [input.rest(), &lines] {
        let messages = read(stream);
        let encoded: Vec<u8> = messages.iter().flat_map(|json| frame(json.to_string().as_bytes())).collect();
        assert_eq!(read(&encoded), messages);
    }
}

/// A fleet response may contain floats, which do not always survive a round trip.
fn without_free_form_part(mut message: Value) -> Value {
    if let Some(response) = message.get_mut("answer") {
        response.take();
    }
    message
}

fn frame(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u16).to_be_bytes(), message].concat()
}
