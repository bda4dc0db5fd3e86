//! The options of a test server, and the server configuration that results from them.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use meetpoint_server::{ServeArgs, ServeConfig};

use crate::error::Error;

/// Keeps the server from checking its simulated public seed, which would log a misleading warning.
const SEED_CHECK_DELAY: Duration = Duration::from_hours(24);

/// The flags that apply unless the test overrides them.
const DEFAULT_FLAGS: &[(&str, &str)] = &[
    ("--http", "127.0.0.1:0"),
    ("--stun", "127.0.0.1:0"),
    ("--stun-alt-port", "0"),
    ("--stun-threads", "1"),
    ("--relay-ip", "127.0.0.1"),
    ("--admit-relayed", "true"),
    // Without these listeners, a node reaches the relay through its link, which a test can cut.
    ("--stun-tcp", "off"),
    ("--stun-tls", "off"),
    ("--drain-timeout", "0s"),
    // The server would otherwise offer the test's executable for download.
    ("--programs", "off"),
    // All nodes share one source address, and tests act much faster than real users.
    ("--nodes-per-source", "100000"),
    ("--limit-connections", "100000"),
    ("--limit-joins", "100000"),
    ("--limit-join-failures", "1000000/1s"),
    ("--limit-introductions", "1000000/1s"),
    ("--limit-rest", "1000000/1s"),
    ("--stun-budget", "1000000"),
    ("--relay-allocations-per-source", "8192"),
    ("--relay-peers", "4096"),
    ("--relay-rate", "1G"),
    ("--relay-rate-per-user", "1G"),
    ("--relay-rate-per-source", "1G"),
    ("--relay-rate-total", "1G"),
];

/// The options for [`TestServer::start_with`](crate::TestServer::start_with).
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Options {
    pub(crate) is_relay_only: bool,
    flags: Vec<String>,
}

impl Options {
    /// Sets whether nodes send all traffic through the relay. Defaults to `false`.
    pub fn relay_only(mut self, relay_only: bool) -> Self {
        self.is_relay_only = relay_only;
        self
    }

    /// Adds `meetpoint serve` flags, such as `["--relay-rate", "100k"]`.
    ///
    /// They override the test server's defaults.
    pub fn flags(mut self, flags: impl IntoIterator<Item: Into<String>>) -> Self {
        self.flags.extend(flags.into_iter().map(Into::into));
        self
    }

    pub(crate) fn config(&self, data: &Path) -> Result<ServeConfig, Error> {
        let defaults = DEFAULT_FLAGS.iter().map(|&(flag, value)| (flag, OsString::from(value)));

        // Links use the PROXY protocol. This flag is repeatable, so a test can only add to it.
        let mut flags = vec![OsString::from("--trusted-proxy=127.0.0.1/32")];
        for (flag, value) in defaults.chain([("--data", data.into())]) {
            if !self.flags.iter().any(|given| given.split('=').next() == Some(flag)) {
                flags.extend([flag.into(), value]);
            }
        }
        flags.extend(self.flags.iter().map(OsString::from));

        let args = ServeArgs::of_flags(flags).map_err(Error::start)?;
        let mut config = args.validate().map_err(Error::start)?;
        if self.is_relay_only {
            config.simulates_public_seed = true;
            config.seed_timing.settle = SEED_CHECK_DELAY;
        }
        Ok(config)
    }
}
