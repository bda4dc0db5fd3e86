//! Implements `meetpoint seed`, which runs a seed in the foreground or installs it as a service.
//!
//! A seed is an additional entry point that nodes can use to reach the server.

use meetpoint_server::{Seed, Setting};

use super::lifecycle::{self, Started};
use crate::args::SeedCommand;
use crate::exit::Failure;
use crate::service;

/// `settings` are the command's flags, which a service keeps.
pub(crate) async fn run(args: SeedCommand, settings: &[Setting]) -> Result<(), Failure> {
    if args.uninstall {
        return service::seed::uninstall();
    }
    if args.install {
        return service::seed::install(args.seed, settings);
    }

    lifecycle::run(None, async || {
        let seed = Seed::bind(args.seed.clone()).await.map_err(Failure::not_started)?;
        let note = |command| {
            format!(
                "if you have not registered this seed's address yet, run this on the home server: \
                 {command}"
            )
        };
        let notes = seed.registration().map(note).into_iter().collect();
        let started = Started::new(seed.listening().clone(), seed.controls().clone(), |stop| seed.run(stop));
        Ok(Started { notes, ..started })
    })
    .await
}
