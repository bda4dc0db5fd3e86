//! Readers of a cluster's events.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::Stream;

use super::Cluster;
use crate::event::Event;
use crate::member::Member;
use crate::reader::{Read, Reader};

impl Cluster {
    /// The members now, and what happens from now on. If this member had to end, because it was rejected or a task failed, the watch begins
    /// with the reason.
    #[must_use]
    pub fn watch(&self) -> Watch {
        // Subscribe first: an event in between is reported twice rather than not at all.
        let events = Reader::new(self.0.core.events());
        Watch { end_reason: self.0.core.end_reason(), events, members: self.members() }
    }
}

/// A reader of a cluster's events, also as a [`Stream`]. Made by [`Cluster::watch`].
#[derive(Debug)]
pub struct Watch {
    /// Why the member had ended when the watch began.
    end_reason: Option<Event>,
    events: Reader<Event>,
    members: Vec<Member>,
}

impl Watch {
    /// The members as they were when the watch began.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The next event; `None` once this member has left. A reader that is slow delays nobody, and is told what it missed.
    pub async fn next(&mut self) -> Option<Event> {
        match self.end_reason.take() {
            Some(reason) => Some(reason),
            None => self.events.next().await.map(told),
        }
    }
}

/// As [`Watch::next`].
impl Stream for Watch {
    type Item = Event;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        match self.end_reason.take() {
            Some(reason) => Poll::Ready(Some(reason)),
            None => self.events.poll_next(cx).map(|read| read.map(told)),
        }
    }
}

fn told(read: Read<Event>) -> Event {
    match read {
        Read::Next(event) => event,
        Read::Missed(missed) => Event::Missed(missed),
    }
}
