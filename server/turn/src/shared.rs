//! State shared by all shards of a server.
//!
//! A multi-core server runs one [`StunServer`](crate::StunServer) per core, and the kernel assigns
//! clients to them by hashing their address and port. A legitimate client always reaches the same
//! shard, but an attacker who spoofs source addresses and ports can choose any shard. All
//! per-source, per-user and global limits are therefore counted here, across all shards:
//!
//! * The response rate limits: the per-source table and the two global budgets ([`crate::budget`]).
//! * The quotas on allocations, permissions, channels and bytes per second
//!   ([`crate::RelayLimits`]).
//! * The owner of each relay port, so that even a small port range can be fully used.
//!
//! Unless allocations share ports, handling a packet only touches atomics. A lock protects the
//! allocation counts per user and per source. It is only taken when an allocation is created or
//! deleted.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use siphasher::sip::SipHasher13;

use crate::budget::SharedBudgets;
use crate::config::{Config, ConfigError, Limits};
use crate::listeners::Listeners;
use crate::relay::{ClientHasher, DEFAULT_PORTS, RelayConfig, RelayIp, SharedRelay};

/// The most shards of a server. The table of ports has one byte for the shard that has a port.
pub const MAX_SHARDS: u8 = 254;

/// A shard of a server, counted from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u8);

/// A handle to the state that all shards of a server share. Clones refer to the same state.
#[derive(Clone)]
pub struct Shared(Arc<Inner>);

struct Inner {
    shards: u8,
    seed: [u8; 32],
    nonce_key: [u8; 32],
    clients: ClientHasher,
    limits: Limits,
    relayed: Option<RelayedAddresses>,
    /// The time from which the budgets count nanoseconds.
    epoch: OnceLock<Instant>,
    budgets: SharedBudgets,
    relay: Option<Arc<SharedRelay>>,
}

/// The relayed addresses, which are the same for all shards.
#[derive(PartialEq, Eq)]
struct RelayedAddresses {
    ips: [Option<RelayIp>; 2],
    ports: RangeInclusive<u16>,
}

impl RelayedAddresses {
    fn of(config: &RelayConfig) -> Self {
        Self { ips: [config.ipv4, config.ipv6], ports: config.ports.clone().unwrap_or(DEFAULT_PORTS) }
    }
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Shared({} shards, ..)", self.0.shards)
    }
}

impl Shared {
    /// Creates the shared state for `shards` shards with this configuration. Each shard has random numbers of its own that come
    /// from `seed`. `epoch` must not be later than any `now` that a shard is given.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn new(config: &Config, seed: [u8; 32], epoch: Instant, shards: u8) -> Result<Self, ConfigError> {
        Self::with_epoch(config, seed, OnceLock::from(epoch), shards)
    }

    /// The shared state for a server of one shard. Its epoch is the first `now` that it is given.
    pub(crate) fn lone(config: &Config, seed: [u8; 32]) -> Result<Self, ConfigError> {
        Self::with_epoch(config, seed, OnceLock::new(), 1)
    }

    fn with_epoch(
        config: &Config,
        seed: [u8; 32],
        epoch: OnceLock<Instant>,
        shards: u8,
    ) -> Result<Self, ConfigError> {
        config.validate()?;
        if !(1..=MAX_SHARDS).contains(&shards) {
            return Err(ConfigError::Shards);
        }
        let listeners = Listeners::new(&config.listeners, &config.streams)?;
        let mut random = ChaCha20Rng::from_seed(seed);
        let mut nonce_key = [0; 32];
        random.fill_bytes(&mut nonce_key);
        let mut key = || {
            let mut key = [0; 16];
            random.fill_bytes(&mut key);
            key
        };
        let budgets = SharedBudgets::new(&config.limits, &key(), shards == 1);
        let holders = SipHasher13::new_with_key(&key());
        let clients = ClientHasher::new(&mut random);
        let relay = config.relay.as_ref();
        Ok(Self(Arc::new(Inner {
            shards,
            seed,
            nonce_key,
            clients,
            limits: config.limits,
            relayed: relay.map(RelayedAddresses::of),
            epoch,
            budgets,
            relay: relay.map(|relay| {
                Arc::new(SharedRelay::new(relay, config.limits.relay, &listeners, holders, shards))
            }),
        })))
    }

    /// Refuses an id that is too high, and a configuration that differs from that of the other shards.
    pub(crate) fn check(&self, config: &Config, id: ShardId) -> Result<(), ConfigError> {
        let is_same = self.0.limits == config.limits
            && self.0.relayed == config.relay.as_ref().map(RelayedAddresses::of);
        if id.0 < self.0.shards && is_same { Ok(()) } else { Err(ConfigError::Shards) }
    }

    /// How many shards there are.
    #[must_use]
    pub fn shards(&self) -> u8 {
        self.0.shards
    }

    pub(crate) fn nonce_key(&self) -> &[u8; 32] {
        &self.0.nonce_key
    }

    /// The shard's random numbers. Stream 0 was used for the keys.
    pub(crate) fn random(&self, id: ShardId) -> ChaCha20Rng {
        let mut random = ChaCha20Rng::from_seed(self.0.seed);
        random.set_stream(1 + u64::from(id.0));
        random
    }

    /// The hash function of the shards' tables of clients.
    pub(crate) fn client_hasher(&self) -> ClientHasher {
        self.0.clients
    }

    #[inline]
    pub(crate) fn budgets(&self) -> &SharedBudgets {
        &self.0.budgets
    }

    pub(crate) fn relay(&self) -> Option<&Arc<SharedRelay>> {
        self.0.relay.as_ref()
    }

    /// Nanoseconds since the epoch; 584 years of uptime fit.
    #[inline]
    pub(crate) fn nanos(&self, now: Instant) -> u64 {
        let epoch = *self.0.epoch.get_or_init(|| now);
        now.saturating_duration_since(epoch).as_nanos() as u64
    }

    /// The shard that has this relayed address.
    pub(crate) fn shard_of(&self, relayed: SocketAddr) -> Option<ShardId> {
        self.0.relay.as_ref()?.ports.shard_of(relayed)
    }
}
