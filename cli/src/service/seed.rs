//! Implements `meetpoint seed --install`, which installs the seed as a systemd service.
//!
//! The seed's invitation is stored in the data directory rather than in the unit file.

use std::path::absolute;

use meetpoint_server::{Origin, Seed, SeedArgs, Setting};

use super::{Manager, remove, system};
use crate::exit::Failure;
use crate::os::config_dir;
use crate::os::program;
use crate::output;

fn manager() -> Result<Box<dyn Manager + Send>, Failure> {
    system::seed_manager(config_dir::folder().ok_or_else(config_dir::missing)?).ok_or_else(|| {
        Failure::failed(
            "installing a seed as a service requires systemd; configure this machine to run \
             `meetpoint seed INVITATION` at boot, or use Docker",
        )
    })
}

/// Installs and starts the service, with the flags and variables of `settings`.
pub(crate) fn install(mut args: SeedArgs, settings: &[Setting]) -> Result<(), Failure> {
    let manager = manager()?;
    let given = || settings.iter().filter(|setting| setting.origin != Origin::Default);
    if given().all(|setting| setting.name != "data") {
        args.data = config_dir::folder().ok_or_else(config_dir::missing)?.join("seed");
    }

    // The service has another working directory.
    let paths = [("data", Some(&args.data)), ("acme-eab-key-file", args.acme.acme_eab_key_file.as_ref())];
    let mut words = vec!["seed".to_owned()];
    for (name, path) in paths {
        if let Some(path) = path {
            words.push(format!("--{name}={}", absolute(path).map_err(Failure::failed)?.display()));
        }
    }
    for Setting { name, values, .. } in given() {
        if name != "install" && paths.iter().all(|(flag, _)| flag != name) {
            words.extend(values.iter().map(|value| format!("--{name}={value}")));
        }
    }

    Seed::check(&args).map_err(Failure::not_started)?;
    // A seed that runs has locked its data directory.
    manager.uninstall()?;
    Seed::store_invitation(&args).map_err(Failure::not_started)?;
    manager.install(&program::path()?, words)?;
    output::print(format_args!(
        "started the seed service and enabled it at boot; check it with `{}`",
        manager.log()
    ))
}

/// Stops and removes the service. The data directory stays.
pub(crate) fn uninstall() -> Result<(), Failure> {
    remove(&*manager()?)
}
