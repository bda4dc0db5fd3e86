//! The host's WebSocket, with limits on the data that is buffered in each direction.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use js_sys::{Array, Function, Set, Uint8Array};
use parking_lot::Mutex;
use tokio::sync::Notify;
use wasm_bindgen::{JsCast as _, JsValue};
use web_sys::{BinaryType, MessageEvent};

use super::{Listener, describe, global};
use crate::time::timeout;

/// The limit on messages that have not been read. The host cannot be told to pause, so exceeding it
/// closes the socket. A busy thread does not cause this, because turns run between the messages.
const MAX_UNREAD_BYTES: usize = 4 << 20;
/// The approximate memory that a queued message needs in addition to its contents.
const MESSAGE_OVERHEAD_BYTES: usize = 64;
/// Sending fails if the host has this much data that it has not passed to the network.
const MAX_UNSENT_BYTES: u32 = 1 << 20;
/// Bulk data waits at this lower limit, so that it does not delay other messages for long.
const DRAINED_BYTES: u32 = 128 << 10;
/// How often a waiting sender checks the host's buffer, for which there is no event.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(2);

thread_local! {
    /// All sockets that have not been dropped.
    static SOCKETS: Set = Set::default();
    static TAKE_PRECONNECTED: RefCell<Option<Function>> = const { RefCell::new(None) };
}

/// A message of a [`WebSocket`].
#[derive(Debug)]
pub enum Message {
    /// A text message.
    Text(String),
    /// A binary message.
    Binary(Vec<u8>),
}

impl Message {
    fn cost(&self) -> usize {
        let len = match self {
            Self::Text(text) => text.len(),
            Self::Binary(bytes) => bytes.len(),
        };
        len + MESSAGE_OVERHEAD_BYTES
    }
}

/// A WebSocket that tasks can share. Dropping it closes it.
#[derive(Debug)]
pub struct WebSocket {
    socket: web_sys::WebSocket,
    shared: Arc<Shared>,
    _listeners: Vec<Listener>,
}

impl WebSocket {
    /// Lets [`connect`](Self::connect) use sockets that were opened before the module was loaded.
    ///
    /// `take` is called with a URL, and may return a socket for it. It must then dispatch that
    /// socket's earlier events again in a microtask.
    pub fn use_preconnected(take: Function) {
        TAKE_PRECONNECTED.set(Some(take));
    }

    /// Starts connecting to `url`.
    ///
    /// # Errors
    /// Returns the reason if the host does not even make an attempt.
    pub fn connect(url: &str, protocols: &[&str]) -> Result<Self, String> {
        if !global("WebSocket").is_function() {
            return Err("this JavaScript runtime has no WebSocket; use Node.js 26 or newer".to_owned());
        }

        let socket = open(url, protocols).map_err(|error| {
            format!(
                "{}; an https:// page needs an https:// server (mixed content), and the page's \
                 Content-Security-Policy must allow the server in connect-src",
                describe(&error).trim_end_matches('.')
            )
        })?;
        socket.set_binary_type(BinaryType::Arraybuffer);
        SOCKETS.with(|sockets| sockets.add(&socket));

        let shared = Arc::new(Shared::default());
        let listen = |name, handle: fn(&mut State, &MessageEvent)| {
            let shared = Arc::clone(&shared);
            Listener::new(&socket, name, move |event| {
                handle(&mut shared.state.lock(), event.unchecked_ref());
                shared.changed.notify_waiters();
            })
        };
        let listeners = vec![
            listen("open", |state, _| state.has_opened = true),
            listen("message", |state, event| state.receive(&event.data())),
            listen("error", |state, _| state.is_closed = true),
            listen("close", |state, _| state.is_closed = true),
        ];

        Ok(Self { socket, shared, _listeners: listeners })
    }

    /// Waits for the handshake, and returns whether it succeeded. Browsers hide why it failed.
    pub async fn opened(&self) -> bool {
        self.wait_for(|state| state.has_opened.then_some(())).await.is_some()
    }

    /// Waits for the next message. Returns `None` once the socket has closed. This is cancel safe.
    pub async fn recv(&self) -> Option<Message> {
        self.wait_for(|state| {
            let message = state.unread.pop_front()?;
            state.unread_bytes -= message.cost();
            Some(message)
        })
        .await
    }

    /// Sends a text message. Returns `false` if the socket is closed or stuck.
    #[must_use]
    pub fn send_text(&self, text: &str) -> bool {
        self.can_send() && self.socket.send_with_str(text).is_ok()
    }

    /// Sends a binary message. Returns `false` if the socket is closed or stuck.
    #[must_use]
    pub fn send_binary(&self, bytes: &[u8]) -> bool {
        self.can_send() && self.socket.send_with_u8_array(bytes).is_ok()
    }

    /// Waits until the host has sent most of the earlier messages, or the socket has closed.
    pub async fn drained(&self) {
        while self.socket.buffered_amount() >= DRAINED_BYTES && self.can_send() {
            // Incoming messages trigger a check too, because timers are slow in a hidden tab.
            let _ = timeout(DRAIN_POLL_INTERVAL, self.shared.changed.notified()).await;
        }
    }

    /// Closes the socket. The host still sends the messages that it has accepted.
    pub fn close(&self) {
        self.shared.state.lock().is_closed = true;
        self.shared.changed.notify_waiters();

        // This only throws for an invalid close code.
        let _ = self.socket.close();
    }

    fn can_send(&self) -> bool {
        !self.shared.state.lock().is_closed && self.socket.buffered_amount() < MAX_UNSENT_BYTES
    }

    /// Waits until `take` returns a value or the socket has closed.
    async fn wait_for<T>(&self, take: fn(&mut State) -> Option<T>) -> Option<T> {
        loop {
            let changed = self.shared.changed.notified();
            {
                let mut state = self.shared.state.lock();
                let value = take(&mut state);
                if value.is_some() || state.is_closed {
                    return value;
                }
            }
            changed.await;
        }
    }
}

impl Drop for WebSocket {
    fn drop(&mut self) {
        SOCKETS.with(|sockets| sockets.delete(&self.socket));
        self.close();
    }
}

fn open(url: &str, protocols: &[&str]) -> Result<web_sys::WebSocket, JsValue> {
    if let Some(take) = TAKE_PRECONNECTED.with_borrow(Clone::clone)
        && let Ok(socket) = take.call1(&JsValue::UNDEFINED, &url.into())?.dyn_into()
    {
        return Ok(socket);
    }

    let protocols: Array = protocols.iter().copied().map(JsValue::from_str).collect();
    web_sys::WebSocket::new_with_str_sequence(url, &protocols)
}

pub(super) fn close_all() {
    for socket in SOCKETS.with(|sockets| Array::from(sockets)) {
        let _ = socket.unchecked_ref::<web_sys::WebSocket>().close();
    }
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    has_opened: bool,
    is_closed: bool,
    unread: VecDeque<Message>,
    unread_bytes: usize,
}

impl State {
    fn receive(&mut self, data: &JsValue) {
        let message = match data.as_string() {
            Some(text) => Message::Text(text),
            None => Message::Binary(Uint8Array::new(data).to_vec()),
        };

        self.is_closed |= self.unread_bytes + message.cost() > MAX_UNREAD_BYTES;
        if !self.is_closed {
            self.unread_bytes += message.cost();
            self.unread.push_back(message);
        }
    }
}
