//! When the server is told of a node's offers.

use std::time::Duration;

use meetpoint_agent::Input;
use meetpoint_proto::wire::{ClientMessage, Offer};

use crate::rig::Rig;

const MIN_SEND_INTERVAL: Duration = Duration::from_secs(1);

fn offer(rig: &mut Rig, names: &[&str]) {
    let offers = names.iter().map(|name| Offer { name: (*name).to_owned(), used_by: Vec::new() });
    rig.input(Input::Offers(offers.collect()));
}

/// The names in each message since the last call.
fn told(rig: &mut Rig) -> Vec<String> {
    let names = |offers: Vec<Offer>| offers.into_iter().map(|offer| offer.name).collect::<Vec<_>>().join(" ");
    let offers = |message| match message {
        ClientMessage::Offers { offers } => Some(names(offers)),
        _ => None,
    };
    rig.messages().into_iter().filter_map(offers).collect()
}

#[test]
fn offers_are_reported_once_a_second_at_most() {
    let mut rig = Rig::new(1);
    offer(&mut rig, &["ssh"]);
    assert_eq!(told(&mut rig), [""; 0], "it is no member yet");
    rig.join_with(|_| {});
    assert_eq!(told(&mut rig), ["ssh"]);
    for names in [&["ssh", "web"][..], &["web"], &["web", "no name"], &["web", "db"]] {
        offer(&mut rig, names);
    }
    assert_eq!(told(&mut rig), [""; 0]);
    rig.advance(MIN_SEND_INTERVAL);
    assert_eq!(told(&mut rig), ["web db"]);
    offer(&mut rig, &["ssh"]);
    offer(&mut rig, &["web", "db"]);
    rig.advance(MIN_SEND_INTERVAL);
    assert_eq!(told(&mut rig), [""; 0], "it is as before");
    offer(&mut rig, &[]);
    assert_eq!(told(&mut rig), [""]);
}

/// The server forgets offers with the presence, and one of the first release would close the connection.
#[test]
fn offers_are_reported_again_after_a_reconnect() {
    let mut rig = Rig::new(1);
    offer(&mut rig, &["ssh"]);
    rig.join_with(|_| {});
    assert_eq!(told(&mut rig), ["ssh"]);
    for (revision, expected) in [(0, &[][..]), (1, &["ssh"]), (7, &["ssh"])] {
        rig.input(Input::ControlClosed);
        rig.advance(Duration::from_secs(4));
        rig.revision = revision;
        rig.join_with(|_| {});
        rig.advance(MIN_SEND_INTERVAL);
        assert_eq!(told(&mut rig), expected, "revision {revision}");
    }
}
