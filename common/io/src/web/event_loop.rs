//! Drives a Tokio runtime from the host's event loop.
//!
//! A *turn* runs tasks until none is runnable. No input arrives and no timer expires during a turn,
//! so its work is finite. Events only queue their data and request a turn, which lets QUIC handle
//! and acknowledge a whole burst of packets together.
//!
//! Turns are requested using a `MessageChannel`, because browsers do not throttle its messages.
//! Timers take this detour too. A timer that is set from another timer's callback counts as nested,
//! and nested timers are delayed by 4 ms, or by up to a minute in a hidden tab.

use std::cell::Cell;
use std::sync::LazyLock;
use std::time::Duration;

use js_sys::Function;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use wasm_bindgen::prelude::*;
use web_sys::{MessageChannel, MessagePort};

use crate::time::{self, Instant};

/// After this many events, a turn runs without waiting for its place in the host's queue. This
/// limits the data that is buffered when the host delivers the backlog of a busy thread.
const MAX_EVENTS_PER_TURN: u32 = 32;
/// `setTimeout` fires immediately if its delay exceeds 24 days.
const MAX_ALARM_DELAY: Duration = Duration::from_secs(24 * 60 * 60);

static IDLE: Notify = Notify::const_new();
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().on_thread_park(|| IDLE.notify_waiters()).build();
    runtime.expect("a runtime without I/O needs no resources")
});

thread_local! {
    static EVENT_LOOP: EventLoop = EventLoop::new();
}

// These are the globals of any host. A timer's handle is a number or, in Node.js, an object.
#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_name = setTimeout)]
    fn set_timeout(callback: &JsValue, delay_ms: f64) -> JsValue;

    #[wasm_bindgen(js_name = clearTimeout)]
    fn clear_timeout(handle: &JsValue);

    #[wasm_bindgen(js_name = setImmediate)]
    fn set_immediate(callback: &JsValue);
}

/// Returns the runtime of all tasks. Never call `block_on` on it.
#[must_use]
pub fn runtime() -> &'static Runtime {
    &RUNTIME
}

/// Requests a turn of the runtime. Requests are combined until that turn has started.
pub fn wake() {
    EVENT_LOOP.with(EventLoop::wake);
}

/// Calls a function in the context of the runtime, and requests a turn.
pub fn enter<T>(call: impl FnOnce() -> T) -> T {
    let _context = RUNTIME.enter();
    wake();
    call()
}

/// Runs a turn before returning, for events after which the page cannot run any more code.
pub fn run_now() {
    EVENT_LOOP.with(EventLoop::turn);
}

/// Runs the handler of an event, and makes sure that a turn follows.
pub(super) fn dispatch(handler: impl FnOnce()) {
    EVENT_LOOP.with(|event_loop| {
        if event_loop.is_halted.get() {
            return;
        }
        enter(handler);

        event_loop.events.update(|events| events + 1);
        if event_loop.events.get() >= MAX_EVENTS_PER_TURN {
            event_loop.turn();
        }
    });
}

pub(super) fn halt() {
    EVENT_LOOP.with(|event_loop| {
        event_loop.is_halted.set(true);
        event_loop.set_alarm(None);
    });
}

struct EventLoop {
    is_requested: Cell<bool>,
    /// This stays set if a turn traps, which prevents further turns.
    is_running: Cell<bool>,
    is_halted: Cell<bool>,
    /// The number of events since the last turn.
    events: Cell<u32>,
    /// The deadline and the handle of the host's timer.
    alarm: Cell<Option<(Instant, JsValue)>>,
    /// The sending and the receiving port, or `None` in Node.js.
    ports: Option<(MessagePort, MessagePort)>,
    on_turn: JsValue,
    on_alarm: JsValue,
    /// Calling this via JavaScript catches the trap after a panic, which would terminate Node.js.
    run_tasks: Function,
}

impl EventLoop {
    fn new() -> Self {
        let callback =
            |call: fn(&Self)| Closure::<dyn Fn()>::new(move || EVENT_LOOP.with(call)).into_js_value();
        let on_turn = callback(|event_loop| {
            event_loop.is_requested.set(false);
            event_loop.turn();
        });
        let on_alarm = callback(|event_loop| {
            event_loop.alarm.set(None);
            event_loop.wake();
        });

        // In Node.js, a port with a listener would keep the process from exiting.
        let is_node = super::global("setImmediate").is_function() && super::global("location").is_undefined();
        let ports = (!is_node).then(|| {
            let channel = MessageChannel::new().expect("all browsers support MessageChannel");
            channel.port2().set_onmessage(Some(on_turn.unchecked_ref()));
            (channel.port1(), channel.port2())
        });

        Self {
            is_requested: Cell::new(false),
            is_running: Cell::new(false),
            is_halted: Cell::new(false),
            events: Cell::new(0),
            alarm: Cell::new(None),
            ports,
            on_turn,
            on_alarm,
            run_tasks: callback(|_| RUNTIME.block_on(IDLE.notified())).unchecked_into(),
        }
    }

    fn wake(&self) {
        if self.is_running.get() || self.is_requested.replace(true) {
            return;
        }

        match &self.ports {
            // This only throws if the message cannot be cloned.
            Some((port, _)) => _ = port.post_message(&JsValue::NULL),
            None => set_immediate(&self.on_turn),
        }
    }

    fn turn(&self) {
        if self.is_halted.get() || self.is_running.replace(true) {
            return;
        }
        self.events.set(0);

        time::expire(Instant::now());
        if let Err(trap) = self.run_tasks.call0(&JsValue::UNDEFINED) {
            // Traps such as running out of memory bypass the panic hook, which must still run.
            assert!(self.is_halted.get(), "WebAssembly trap: {}", super::describe(&trap));
            return;
        }

        self.is_running.set(false);
        self.set_alarm(time::next_deadline());
    }

    /// Makes sure that a turn runs by `deadline`. Without a deadline, Node.js is free to exit.
    fn set_alarm(&self, deadline: Option<Instant>) {
        if let Some((at, handle)) = self.alarm.take() {
            // Most deadlines are postponed many times, so an early turn is cheaper than a new
            // timer.
            if deadline.is_some_and(|deadline| at <= deadline) {
                return self.alarm.set(Some((at, handle)));
            }
            clear_timeout(&handle);
        }

        let Some(deadline) = deadline else { return };
        let delay = deadline.saturating_duration_since(Instant::now()).min(MAX_ALARM_DELAY);
        if delay.is_zero() {
            return self.wake();
        }

        let handle = set_timeout(&self.on_alarm, (delay.as_secs_f64() * 1000.0).ceil());
        self.alarm.set(Some((deadline, handle)));
    }
}
