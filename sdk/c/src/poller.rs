//! The set of handles that are ready, and the descriptor that signals this to an event loop.
//!
//! Handles are reported in rounds, in order of their IDs, so that a busy one cannot starve the
//! others or the event loop. If any are ready at the end of a round, the descriptor is signaled
//! anew. This works for both level-triggered and edge-triggered loops.

use std::collections::BTreeMap;
use std::ffi::c_void;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::Wake;
use std::{io, ptr};
#[cfg(windows)]
use std::{net::UdpSocket as Socket, os::windows::io::AsRawSocket as _};
#[cfg(unix)]
use std::{os::fd::AsRawFd as _, os::unix::net::UnixDatagram as Socket};

use meetpoint_bindings::{Failure, Kind};

use crate::call::{enter, free};
use crate::error::{Error, Status};
use crate::ffi::{AnyPollable, Out, given, handle};
use crate::wait::lock;

/// `meetpoint_fd`
#[cfg(unix)]
type Descriptor = std::os::fd::RawFd;
#[cfg(windows)]
type Descriptor = std::os::windows::io::RawSocket;

/// `meetpoint_poller`
pub(crate) struct Poller {
    descriptor: Descriptor,
    ready: Arc<Mutex<ReadySet>>,
}

/// Connects one handle to its poller. Waking it marks the handle as ready.
pub(crate) struct Registration {
    id: u64,
    target: Mutex<Target>,
}

#[derive(Default)]
struct Target {
    ready: Weak<Mutex<ReadySet>>,
    context: usize,
}

struct ReadySet {
    /// The application's context pointers, by the ID of the registration.
    contexts: BTreeMap<u64, usize>,
    /// The lowest ID that can still be reported in this round.
    cursor: u64,
    /// Whether `receiver` holds a datagram. It never holds more than one.
    is_signaled: bool,
    sender: Socket,
    receiver: Socket,
}

impl Poller {
    fn new() -> io::Result<Self> {
        let (sender, receiver) = socket_pair()?;
        sender.set_nonblocking(true)?;
        receiver.set_nonblocking(true)?;

        #[cfg(unix)]
        let descriptor = receiver.as_raw_fd();
        #[cfg(windows)]
        let descriptor = receiver.as_raw_socket();

        let ready = ReadySet { contexts: BTreeMap::new(), cursor: 0, is_signaled: false, sender, receiver };
        Ok(Self { descriptor, ready: Arc::new(Mutex::new(ready)) })
    }
}

impl Registration {
    pub(crate) fn new() -> Arc<Self> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Arc::new(Self { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), target: Mutex::default() })
    }

    /// Ensures that the handle is not reported again, even if it is already marked as ready.
    pub(crate) fn cancel(&self) {
        self.move_to(Target::default());
    }

    fn move_to(&self, new: Target) {
        let mut target = lock(&self.target);
        if let Some(ready) = target.ready.upgrade() {
            lock(&ready).contexts.remove(&self.id);
        }
        *target = new;
    }
}

impl Wake for Registration {
    fn wake(self: Arc<Self>) {
        let target = lock(&self.target);
        let Some(ready) = target.ready.upgrade() else { return };

        let mut ready = lock(&ready);
        ready.contexts.insert(self.id, target.context);
        ready.signal();
    }
}

impl ReadySet {
    fn next(&mut self) -> Option<usize> {
        if let Some((&id, _)) = self.contexts.range(self.cursor..).next() {
            self.cursor = id + 1;
            return self.contexts.remove(&id);
        }

        self.cursor = 0;
        if self.is_signaled {
            // On Windows, the datagram may still be on its way.
            self.is_signaled = self.receiver.recv(&mut [0]).is_err();
        }
        if !self.contexts.is_empty() {
            self.signal();
        }
        None
    }

    fn signal(&mut self) {
        if !self.is_signaled {
            self.is_signaled = self.sender.send(&[0]).is_ok();
        }
    }
}

#[cfg(unix)]
fn socket_pair() -> io::Result<(Socket, Socket)> {
    Socket::pair()
}

/// Windows has no socket pairs, so this connects a socket to itself.
#[cfg(windows)]
fn socket_pair() -> io::Result<(Socket, Socket)> {
    let socket = Socket::bind("127.0.0.1:0")?;
    socket.connect(socket.local_addr()?)?;
    Ok((socket.try_clone()?, socket))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_poller_new(poller: Out<'_, *mut Poller>) -> Status {
    enter(|| {
        let out = given(poller, "poller")?;
        let failed = |error| Failure::new(Kind::Start, format_args!("failed to create a poller: {error}"));

        out.write(handle(Poller::new().map_err(failed)?));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_poller_fd(poller: Option<&Poller>) -> Descriptor {
    poller.map_or(!0, |poller| poller.descriptor)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_poller_add(
    poller: Option<&Poller>,
    handle: AnyPollable<'_>,
    context: *mut c_void,
) -> Status {
    enter(|| {
        let ready = Arc::downgrade(&given(poller, "poller")?.ready);
        let registration = handle.read()?.register();

        registration.move_to(Target { ready, context: context.expose_provenance() });
        registration.wake_by_ref();
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_poller_next(poller: Option<&Poller>, context: Out<'_, *mut c_void>) -> Status {
    enter(|| {
        let poller = given(poller, "poller")?;
        let out = given(context, "context")?;

        let context = lock(&poller.ready).next().ok_or(Error::WouldBlock)?;
        out.write(ptr::with_exposed_provenance_mut(context));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_poller_free(poller: Option<Box<Poller>>) {
    free(poller);
}
