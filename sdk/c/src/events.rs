//! The C API for subscriptions to the events of a node or a room.

use std::ffi::{CString, c_char};
use std::sync::Arc;

use meetpoint_bindings::{Failure, RoomEvents, events};
use tokio::sync::Mutex;

use crate::call::{enter, free};
use crate::error::{Status, c_text};
use crate::ffi::{Out, Text, given, handle, text_or_null};
use crate::fields::Fields;
use crate::member::Member;
use crate::node::{Node, has_shut_down};
use crate::pollable::{Pending, Pollable};
use crate::room::Room;

/// `meetpoint_events`
struct Events {
    source: Arc<Source>,
    reading: Pending<Event>,
}

enum Source {
    Node(Mutex<sdk::Events>),
    Room(RoomEvents),
}

/// `meetpoint_event`
struct Event {
    kind: CString,
    fields: Fields,
    member: Option<Member>,
}

impl Events {
    fn new(source: Source) -> Self {
        Self { source: Arc::new(source), reading: Pending::default() }
    }
}

impl Source {
    async fn next(self: Arc<Self>) -> Result<Event, Failure> {
        match &*self {
            Self::Node(events) => {
                events.lock().await.next().await.map(Event::of_node).ok_or_else(has_shut_down)
            }
            Self::Room(events) => {
                let (is_present, member) = events.next().await?;
                let kind = if is_present { "MemberJoined" } else { "MemberLeft" };
                Ok(Event::new(kind, Some(Member::new(member))))
            }
        }
    }
}

impl Event {
    fn new(kind: &str, member: Option<Member>) -> Self {
        Self { kind: c_text(kind), fields: Fields::default(), member }
    }

    fn of_node(event: sdk::Event) -> Self {
        let (kind, fields) = events::named(&event);
        let member = match event {
            sdk::Event::PeerJoined(peer) => Some(Member::of_peer(peer)),
            _ => None,
        };

        Self { fields: Fields::new(fields), ..Self::new(kind, member) }
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_events(
    node: Option<&Pollable<Node>>,
    events: Out<'_, *mut Pollable<Events>>,
) -> Status {
    enter(|| {
        let node = given(node, "node")?;
        let source = Source::Node(Mutex::new(node.endpoint.node.events()));

        given(events, "events")?.write(node.child(Events::new(source)));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_events(
    room: Option<&Pollable<Room>>,
    events: Out<'_, *mut Pollable<Events>>,
) -> Status {
    enter(|| {
        let room = given(room, "room")?;
        given(events, "events")?.write(room.child(Events::new(Source::Room(room.subscribe()))));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_events_next(events: Option<&Pollable<Events>>, event: Out<'_, *mut Event>) -> Status {
    enter(|| {
        let events = given(events, "events")?;
        let out = given(event, "event")?;

        out.write(handle(events.run(&events.reading, Arc::clone(&events.source).next())?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_events_free(events: Option<Box<Pollable<Events>>>) {
    free(events);
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_event_kind(event: Option<&Event>) -> *const c_char {
    text_or_null(event.map(|event| &event.kind))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_event_field(event: Option<&Event>, name: Text<'_>) -> *const c_char {
    text_or_null(event.and_then(|event| event.fields.get(&name)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_event_member(event: Option<&Event>) -> Option<&Member> {
    event?.member.as_ref()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_event_free(event: Option<Box<Event>>) {
    free(event);
}
