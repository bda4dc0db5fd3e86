//! The C API for sending and receiving messages in a room.
//!
//! The SDK queues a message and then waits for space. Here, that wait is left to the next send to
//! the same recipient, so a call that times out or would block has not queued anything.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::sync::{Arc, Mutex};
use std::task::Waker;

use meetpoint_bindings::{Failure, Kind};
use sdk::messages::Payload;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::call::enter;
use crate::error::{Error, Status};
use crate::ffi::{Input, Out, Text, given, handle};
use crate::member::{Member, Members};
use crate::message::{Message, Missed};
use crate::node::{KeepAlive, has_shut_down};
use crate::pollable::{Pollable, Suspended};
use crate::room::{LeaveOnDrop, Room};
use crate::wait::{lock, poll_once, wait};

/// `meetpoint_channel`
pub(crate) struct Channel {
    channel: meetpoint_bindings::Channel,
    /// The recipients whose queues are full. The key `None` stands for broadcasts.
    backlogs: Mutex<BTreeMap<Option<String>, Backlog>>,
    receiving: Suspended<Message>,
    reporting: Suspended<Missed>,
    awaiting_gap: Suspended<Member>,
    flushing: Suspended<Members>,
    _room: Arc<LeaveOnDrop>,
    _node: KeepAlive,
}

/// A task that waits until a recipient has space again.
struct Backlog {
    task: AbortOnDropHandle<()>,
    /// Blocking calls wait for this, because a task can only wake one of them.
    cleared: CancellationToken,
}

impl Backlog {
    fn new(space: impl Future<Output = ()> + Send + 'static) -> Self {
        let cleared = CancellationToken::new();
        let guard = cleared.clone().drop_guard();

        let task = tokio::spawn(async move {
            space.await;
            drop(guard);
        });
        Self { task: AbortOnDropHandle::new(task), cleared }
    }
}

impl Pollable<Channel> {
    fn send(&self, to: Option<&str>, data: &Payload) -> Result<(), Error> {
        if self.waker().is_some() {
            return if self.try_send(to, data)?.is_none() { Ok(()) } else { Err(Error::WouldBlock) };
        }

        Ok(wait(async {
            while let Some(cleared) = self.try_send(to, data)? {
                cleared.cancelled().await;
            }
            Ok(())
        })?)
    }

    /// Queues the message, or returns a token that is canceled when it is time to try again.
    fn try_send(&self, to: Option<&str>, data: &Payload) -> Result<Option<CancellationToken>, Failure> {
        let key = to.map(str::to_owned);
        let mut backlogs = lock(&self.backlogs);
        backlogs.retain(|_, backlog| !backlog.task.is_finished());

        if let Some(backlog) = backlogs.get_mut(&key) {
            let is_full = match self.waker() {
                Some(waker) => poll_once(&mut backlog.task, &waker).is_pending(),
                None => !backlog.cleared.is_cancelled(),
            };
            if is_full {
                return Ok(Some(backlog.cleared.clone()));
            }
        }

        let mut space = Box::pin(self.channel.send(to, data)?);
        if poll_once(&mut space, Waker::noop()).is_pending() {
            backlogs.insert(key, Backlog::new(space));
        }
        Ok(None)
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_room_channel(
    room: Option<&Pollable<Room>>,
    name: Text<'_>,
    reliable: c_int,
    channel: Out<'_, *mut Pollable<Channel>>,
) -> Status {
    enter(|| {
        let room = given(room, "room")?;
        let out = given(channel, "channel")?;

        out.write(room.child(Channel {
            channel: room.room.channel(name.read("name")?, reliable != 0)?,
            backlogs: Mutex::default(),
            receiving: Suspended::default(),
            reporting: Suspended::default(),
            awaiting_gap: Suspended::default(),
            flushing: Suspended::default(),
            _room: Arc::clone(&room.leave_on_drop),
            _node: room.keep_alive.upgrade().ok_or_else(has_shut_down)?,
        }));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_send(
    channel: Option<&Pollable<Channel>>,
    member: Text<'_>,
    data: Input<'_>,
    length: usize,
) -> Status {
    enter(|| given(channel, "channel")?.send(Some(member.read("member")?), &data.read(length)?.into()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_send_text(
    channel: Option<&Pollable<Channel>>,
    member: Text<'_>,
    text: Text<'_>,
) -> Status {
    enter(|| given(channel, "channel")?.send(Some(member.read("member")?), &text.read("text")?.into()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_broadcast(
    channel: Option<&Pollable<Channel>>,
    data: Input<'_>,
    length: usize,
) -> Status {
    enter(|| given(channel, "channel")?.send(None, &data.read(length)?.into()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_broadcast_text(
    channel: Option<&Pollable<Channel>>,
    text: Text<'_>,
) -> Status {
    enter(|| given(channel, "channel")?.send(None, &text.read("text")?.into()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_receive(
    channel: Option<&Pollable<Channel>>,
    message: Out<'_, *mut Message>,
) -> Status {
    enter(|| {
        let channel = given(channel, "channel")?;
        let out = given(message, "message")?;
        let shared = channel.channel.clone();

        let receive = async move { shared.recv().await.map(Message::new) };
        out.write(handle(channel.resume(&channel.receiving, receive)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_missed(
    channel: Option<&Pollable<Channel>>,
    missed: Out<'_, *mut Missed>,
) -> Status {
    enter(|| {
        let channel = given(channel, "channel")?;
        let out = given(missed, "missed")?;
        let shared = channel.channel.clone();

        let report = async move {
            let text = "this node is no longer in the room, and all reports have been read";
            shared.missed().await.map(Missed::new).ok_or_else(|| Failure::new(Kind::NodeEnded, text))
        };
        out.write(handle(channel.resume(&channel.reporting, report)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_next_gap(
    channel: Option<&Pollable<Channel>>,
    sender: Out<'_, *mut Member>,
) -> Status {
    enter(|| {
        let channel = given(channel, "channel")?;
        let out = given(sender, "sender")?;
        let shared = channel.channel.clone();

        let gap = async move {
            let sender = shared.next_gap().await.map(Arc::unwrap_or_clone);
            sender
                .map(Member::new)
                .ok_or_else(|| Failure::new(Kind::NodeEnded, "this node is no longer in the room"))
        };
        out.write(handle(channel.resume(&channel.awaiting_gap, gap)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_flush(
    channel: Option<&Pollable<Channel>>,
    unconfirmed: Out<'_, *mut Members>,
) -> Status {
    enter(|| {
        let channel = given(channel, "channel")?;
        let out = given(unconfirmed, "unconfirmed")?;
        let shared = channel.channel.clone();

        let flush = async move {
            let members = shared.flush().await;
            Ok(Members(members.into_iter().map(Arc::unwrap_or_clone).map(Member::new).collect()))
        };
        out.write(handle(channel.resume(&channel.flushing, flush)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_channel_free(channel: Option<Box<Pollable<Channel>>>) {
    Pollable::free(channel);
}
