//! The Rust member, which `tests/messages/README.md` describes. It is part of the test binary.

use std::env;
use std::time::Duration;

use meetpoint::messages::{Channel, MessageError, MissedReason};
use meetpoint::{Node, Room};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::ROOM;

/// The arguments with which the test binary runs as a member.
pub(super) const ARGUMENTS: &str =
    "--ignored --exact --nocapture combinations::messages::rust_member::member";

pub(super) const MESSAGE_BYTES: usize = 600;
pub(super) const INTERVAL: Duration = Duration::from_secs(2);

pub(super) const FLOOD_RECIPIENT: &str = "rust-2";
const FLOOD_MESSAGES: usize = 256;
const FLOOD_MESSAGE_BYTES: usize = 1 << 20;

#[tokio::test]
#[ignore = "other tests start it"]
async fn member() {
    let Ok(name) = env::var("MEMBER_NAME") else { return };
    let variable = |name: &str| env::var(name).expect(name);
    let filter = env::var("MEETPOINT_LOG").unwrap_or_else(|_| "info".to_owned());
    tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).init();
    // This terminates the line that the test harness has begun.
    println!();

    let builder = Node::builder(variable("MEETPOINT_URL").as_str()).name(&name);
    let node = builder.join_token(variable("MEETPOINT_TOKEN")).start().await.expect("it joins");
    let room = node.room(ROOM).await.expect("it enters the room");
    let numbers = room.channel("numbers").expect("a channel");
    let bulk = room.channel("bulk").expect("a channel");

    tokio::join!(
        broadcast(&name, &room, &numbers, variable("ROOM_SIZE").parse().expect("a number")),
        flood(&room, &bulk),
        print_events(&numbers, &bulk),
    );
}

async fn broadcast(name: &str, room: &Room, channel: &Channel, room_size: usize) {
    while room.members().len() + 1 < room_size {
        sleep(INTERVAL).await;
    }

    for number in 1..usize::MAX {
        let members: Vec<_> = room.members().into_iter().map(|member| member.name).collect();
        let text = format!("{name} {number}");
        channel.broadcast(format!("{text:MESSAGE_BYTES$}")).await.expect("it is in the room");
        println!("sent {number} {}", members.join(" "));
        sleep(INTERVAL).await;
    }
}

async fn flood(room: &Room, bulk: &Channel) {
    signal(SignalKind::user_defined1()).expect("a signal handler").recv().await;
    let recipient =
        room.members().into_iter().find(|member| member.name == FLOOD_RECIPIENT).expect("a member");

    let mut accepted = 0;
    for _ in 0..FLOOD_MESSAGES {
        // Pages of zeros would not count as resident memory.
        match bulk.send(&recipient, vec![1_u8; FLOOD_MESSAGE_BYTES]).await {
            Ok(()) => accepted += 1,
            Err(MessageError::Undeliverable(missed)) if missed.reason == MissedReason::QueueFull => {}
            Err(error) => panic!("{error}"),
        }
    }
    println!("bulk-sent {accepted}");
}

async fn print_events(numbers: &Channel, bulk: &Channel) {
    loop {
        tokio::select! {
            message = numbers.recv() => {
                let message = message.expect("it is in the room");
                println!("received {} {}", message.from.name, message.data.as_text().expect("text").trim_end());
            }
            Some(missed) = numbers.missed() => {
                println!("missed {} {} {}", missed.member.name, missed.count, missed.reason.as_str());
            }
            Ok(_) = bulk.recv() => println!("bulk-received"),
            Some(missed) = bulk.missed() => println!("bulk-missed {} {}", missed.count, missed.reason.as_str()),
        }
    }
}
