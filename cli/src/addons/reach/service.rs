//! `meetpoint up --install`: a service that runs the same command from now on, also after a reboot.

pub(super) mod variables;

use std::path::{Path, absolute};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::local::Client;
use super::manage;
use crate::args::UpArgs;
use crate::exit::Failure;
use crate::join;
use crate::os::program;
use crate::output;
use crate::service::{POLL_INTERVAL, manager, remove};

/// Timeout for the service to join the cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Installs and starts the service.
pub(super) async fn install(args: &UpArgs, summary: &str) -> Result<(), Failure> {
    if args.join.right.join_token.is_some() {
        return Err(Failure::usage(
            "--install does not store join tokens in service files; save the token with `meetpoint \
             login URL`, then rerun this command without the token",
        ));
    }
    // A service that knows no server would be restarted forever.
    let login = join::known(&args.join)?;
    let name = args.name();
    let manager = manager()?;
    if Client::id_of(&login, name).await.is_some() && !manager.is_running() {
        return Err(Failure::usage(format!(
            "`meetpoint up` is already running on this machine as {name}; stop it first"
        )));
    }
    let program = program::path()?;
    #[cfg(unix)]
    crate::service::warn_of_owner(&program);
    variables::save()?;
    manager.install(&program, words(args)?)?;
    let joined = async {
        while Client::id_of(&login, name).await.is_none() {
            sleep(POLL_INTERVAL).await;
        }
    };
    let log = manager.log();
    if timeout(JOIN_TIMEOUT, joined).await.is_err() {
        output::warn(format_args!(
            "the service is running but has not joined the cluster yet; see `{log}` for details"
        ));
    }
    output::print(format_args!(
        "{summary}; the service will start automatically after a reboot (logs: {log})"
    ))?;
    if !args.published.is_empty() {
        manage::print_published(&login).await;
    }
    Ok(())
}

/// Stops and removes the service.
pub(super) fn uninstall() -> Result<(), Failure> {
    remove(&*manager()?)?;
    variables::remove()
}

/// Whether the process with these flags is the service.
pub(super) fn has_flags(args: &UpArgs) -> bool {
    args.keep_trying
        && manager().is_ok_and(|manager| words(args).is_ok_and(|words| manager.has_words(&words)))
}

/// Makes the service use these flags from its next start on. `false` if the process with the former flags is not the service.
pub(super) fn update(former: &UpArgs, args: &UpArgs) -> Result<bool, Failure> {
    if !has_flags(former) {
        return Ok(false);
    }
    manager()?.replace_words(&words(former)?, words(args)?).map(|()| true)
}

/// Reconstructs the command's flags, whether they came from the command line or from the environment.
fn words(args: &UpArgs) -> Result<Vec<String>, Failure> {
    let path = |path: &Path| absolute(path).map(|path| path.display().to_string()).map_err(Failure::failed);
    let right = &args.join.right;
    let mut words = vec!["up".to_owned(), format!("--name={}", args.name())];
    let mut add = |flag: &str, values: &mut dyn Iterator<Item = String>| {
        words.extend(values.map(|value| format!("--{flag}={value}")));
    };
    add("server", &mut args.join.rendezvous.iter().cloned());
    add("cluster", &mut right.cluster.iter().cloned());
    // The service has another working directory, which lacks the default file.
    let token_file = Some(&*right.join_token_file).filter(|file| file.is_absolute() || file.exists());
    add("join-token-file", &mut token_file.map(path).transpose()?.into_iter());
    add("fingerprint", &mut right.fingerprints.iter().map(ToString::to_string));
    // Sort the offers by name, as `meetpoint up` does.
    let mut offers: Vec<String> = args.offers.iter().map(ToString::to_string).collect();
    offers.sort_unstable();
    let mut allowed: Vec<String> = args.allowed.iter().map(ToString::to_string).collect();
    allowed.sort_unstable();
    allowed.dedup();
    add("offer", &mut offers.into_iter());
    add("tag", &mut args.tags.iter().cloned());
    add("allow", &mut allowed.into_iter());
    add("publish", &mut args.published.iter().map(ToString::to_string));
    add("publish-with", &mut args.published_with.iter().map(ToString::to_string));
    add(
        "acme-directory",
        &mut args.acme_directory.iter().map(|directory| directory.url().unwrap_or("off").to_owned()),
    );
    add("accept-from", &mut args.accepted.iter().cloned());
    add("port", &mut args.port.iter().map(ToString::to_string));
    add("max-peers", &mut args.max_peers.iter().map(ToString::to_string));
    add("receive-budget", &mut args.receive_budget.iter().map(ToString::to_string));
    add("key", &mut args.key.as_deref().map(path).transpose()?.into_iter());
    add("pass-file", &mut args.pass.file.as_deref().map(path).transpose()?.into_iter());
    add("pass-command", &mut args.pass.command.iter().cloned());
    add(
        "pass-timeout",
        &mut args.pass.command.iter().map(|_| format!("{}ms", args.pass.timeout.as_millis())),
    );
    add("inbox", &mut args.inbox.as_deref().map(path).transpose()?.into_iter());
    // The service manager would start a refused machine again every few seconds, for years.
    let switches = [
        ("--insecure-http", right.insecure_http),
        ("--force", args.force),
        ("--no-port-mapping", args.no_port_mapping),
        ("--relay-only", args.relay_only),
        ("--keep-trying", true),
    ];
    words.extend(switches.iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| (*flag).to_owned()));
    Ok(words)
}
