//! `meetpoint seed`: runs a seed until a signal, or installs it as a service.

use meetpoint_server::{Seed, Setting};
use tokio_util::sync::CancellationToken;

use crate::args::SeedCommand;
use crate::exit::Failure;
use crate::os::limits::allow_many_connections;
use crate::os::signals::Stop;
use crate::output;
use crate::reach::service;

/// `settings` are the command's flags, which a service keeps.
pub(crate) async fn run(args: SeedCommand, settings: &[Setting]) -> Result<(), Failure> {
    if args.uninstall {
        return service::seed::uninstall();
    }
    if args.install {
        return service::seed::install(args.seed, settings);
    }
    let mut stop = Stop::new()?;
    allow_many_connections();
    let seed = Seed::bind(args.seed).await.map_err(Failure::not_started)?;
    // The seed continues if its output has no reader.
    let _ = output::print(format_args!("listening http {}", seed.http()));
    if let Some(command) = seed.registration() {
        let _ = output::print(format_args!(
            "unless the home server knows this seed's address, run there: {command}"
        ));
    }
    let shutdown = CancellationToken::new();
    let mut running = Box::pin(seed.run(shutdown.clone()));
    tokio::select! {
        outcome = &mut running => return outcome.map_err(Failure::failed),
        _ = stop.wait() => shutdown.cancel(),
    }
    running.await.map_err(Failure::failed)
}
