//! Runs whole nodes of the SDK, with the real QUIC implementation, in a [`World`].
//!
//! A [`Network`] lets the world follow Tokio's clock, which is virtual if the runtime is paused.
//! Each node is a [`Process`] on a machine of the world. The runtime must have only one thread.
//!
//! Timers have a resolution of one millisecond. `select!`, hash maps and TLS stay random, so two
//! runs of one scenario differ in their details.

mod listeners;
mod machine;
mod process;
mod tcp;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint::Builder;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

pub(crate) use machine::Attached;
pub use machine::{Hardware, MAX_POLL_BUDGET, MachineId, PUBLISHED_PORT, Place};
pub use process::{Process, last_polled_machine};

use crate::transport::{SERVER, SERVER_SITE};
use crate::world::{CONTROL_PORT, ServerLocation, World};

/// A shared handle to a world that advances with the runtime's clock.
#[derive(Clone)]
pub struct Network(Arc<Shared>);

struct Shared {
    world: Mutex<World>,
    /// Notified if the world's next event has moved forward.
    rescheduled: Notify,
    /// When the world's task wakes up by itself.
    wakes_at: Mutex<Duration>,
    start: Instant,
}

impl Network {
    /// Starts a task that runs the world until the runtime shuts down.
    pub fn start(world: World) -> Self {
        let network = Self(Arc::new(Shared {
            start: world.start.into(),
            world: Mutex::new(world),
            rescheduled: Notify::new(),
            wakes_at: Mutex::default(),
        }));

        tokio::spawn(network.clone().run());
        network
    }

    /// Returns the time since the world began.
    pub fn now(&self) -> Duration {
        self.0.start.elapsed()
    }

    /// Reads or changes the world at the current time.
    pub fn with_world<T>(&self, action: impl FnOnce(&mut World) -> T) -> T {
        let mut world = self.0.world.lock();
        world.now = world.now.max(self.now());
        let output = action(&mut world);

        if world.next_at().is_some_and(|next| next < *self.0.wakes_at.lock()) {
            self.0.rescheduled.notify_one();
        }
        output
    }

    /// Returns a builder that is set up to join the world's server from a machine, and that uses
    /// nothing which the world lacks. It has no credentials.
    pub fn builder(&self, machine: MachineId) -> Builder {
        let (server, is_published) = self.with_world(|world| {
            let place = world.place(machine);
            (world.control_addr(place.site), place.is_published)
        });

        let builder = meetpoint::Node::builder(format!("http://{server}"))
            .insecure_http(true)
            .proxy("")
            .port_mapping(false);
        if is_published { builder.port(PUBLISHED_PORT) } else { builder }
    }

    async fn run(self) {
        // A world without deadlines still wakes up, which is simpler than waiting forever.
        const MAX_SLEEP: Duration = Duration::from_secs(60);

        loop {
            let next = {
                let mut world = self.0.world.lock();
                world.advance(self.now());
                world.next_at().unwrap_or(world.now + MAX_SLEEP)
            };

            *self.0.wakes_at.lock() = next;
            let _ = timeout_at(self.0.start + next, self.0.rescheduled.notified()).await;
        }
    }
}

impl World {
    /// Returns the join token that is valid now.
    pub fn join_token(&self) -> String {
        crate::shells::join_token_text(self.token_number)
    }

    /// Returns the address at which the nodes of a site join.
    pub fn control_addr(&self, site: usize) -> SocketAddr {
        let ip = match self.server_location {
            ServerLocation::Inside(ip) => ip,
            ServerLocation::Both(ip) | ServerLocation::BehindNat(ip) if site == SERVER_SITE => ip,
            _ => SERVER[0].into(),
        };
        SocketAddr::new(ip, CONTROL_PORT)
    }
}
