//! Loads the XDP program and divides its slots among the shards.

mod channels;
mod devices;
mod installer;
mod layout;
mod netlink;
mod network;

use std::error::Error;
use std::io;
use std::sync::{Arc, mpsc};

use aya::maps::HashMap;
use aya::programs::{ProgramError, Xdp};
use aya::{Ebpf, EbpfLoader, VerifierLogLevel};

use crate::{Config, StartError};
pub use channels::KernelChannels;
use devices::Devices;
use installer::Installer;
use layout::Slots;
use network::Network;

/// The most channels of all shards: four for each allocation that a server has by default. Their slots take 2 MB.
const MAX_CHANNELS: u32 = 32_768;
/// Two rules for each channel, and as many of stopped channels that are not removed yet. Only those in use take memory.
const MAX_RULES: u32 = 4 * MAX_CHANNELS;
/// The verifier's log ends with its reason and three lines of statistics.
const MAX_VERIFIER_LINES: usize = 6;
/// The name of the function in `bpf/relay.c`.
const PROGRAM: &str = "meetpoint_relay";

type AnyError = Box<dyn Error>;

/// Loads the program, and returns each shard's channels. The log says to which devices the program is attached, or why not. It is
/// detached when all channels are dropped.
///
/// # Errors
/// See [`StartError`].
pub fn start(config: Config) -> Result<Vec<KernelChannels>, StartError> {
    try_start(config).map_err(|error| explain(&*error))
}

fn explain(error: &(dyn Error + 'static)) -> StartError {
    if let Some(reason) = verifier_reason(error) {
        StartError::Refused(format!("{}; BPF verifier output: {reason}", root_cause(error)))
    } else if os_error(error).is_some_and(|error| error.raw_os_error() == Some(nix::libc::EPERM)) {
        StartError::NotPermitted
    } else {
        StartError::Refused(root_cause(error))
    }
}

/// The end of the verifier's log on one line, if the verifier has run.
fn verifier_reason(error: &(dyn Error + 'static)) -> Option<String> {
    let ProgramError::LoadError { verifier_log, .. } = error.downcast_ref()? else { return None };
    let log = verifier_log.to_string();
    let lines: Vec<&str> = log.lines().collect();
    Some(lines.rchunks(MAX_VERIFIER_LINES).next()?.join("; "))
}

fn load(object: &[u8]) -> Result<Ebpf, AnyError> {
    let mut ebpf = EbpfLoader::new()
        .verifier_log_level(VerifierLogLevel::STATS)
        .map_max_entries("rules", MAX_RULES)
        .map_max_entries("slots", MAX_CHANNELS)
        .load(object)?;
    program(&mut ebpf)?.load()?;
    Ok(ebpf)
}

fn try_start(Config { listeners, shards, relay_ips }: Config) -> Result<Vec<KernelChannels>, AnyError> {
    let mut ebpf = load(aya::include_bytes_aligned!("../../bpf/relay.o"))?;
    let rules = HashMap::try_from(ebpf.take_map("rules").ok_or("BPF map `rules` not found")?)?;
    let slots = Arc::new(Slots::map(&ebpf.take_map("slots").ok_or("BPF map `slots` not found")?)?);
    let (sender, receiver) = mpsc::sync_channel(installer::MAX_WAITING_RULES);
    let installer =
        Installer::new(Network::open()?, Devices::new(ebpf, relay_ips), rules, Arc::clone(&slots));
    std::thread::Builder::new().name("relay-kernel".to_owned()).spawn(move || installer.run(&receiver))?;
    let capacity = slots.len() / shards;
    let of_shard = |shard: usize| {
        let range = shard * capacity..(shard + 1) * capacity;
        KernelChannels::new(Arc::clone(&slots), range, listeners.clone(), sender.clone())
    };
    Ok((0..shards).map(of_shard).collect())
}

fn program(ebpf: &mut Ebpf) -> Result<&mut Xdp, AnyError> {
    Ok(ebpf.program_mut(PROGRAM).ok_or("XDP program not found in the BPF object")?.try_into()?)
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| (*error).source())
}

fn os_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a io::Error> {
    causes(error).find_map(|error| error.downcast_ref())
}

/// The innermost error, on one line.
fn root_cause(error: &(dyn Error + 'static)) -> String {
    causes(error).last().unwrap_or(error).to_string().replace('\n', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_has_the_reason_of_the_verifier() {
        /// The instruction that calls the helper `map_lookup_elem`.
        const CALL: [u8; 8] = [0x85, 0, 0, 0, 1, 0, 0, 0];
        let mut object = include_bytes!("../../bpf/relay.o").to_vec();
        let at = object.windows(CALL.len()).position(|bytes| bytes == CALL).unwrap();
        // No kernel has a helper with this number.
        object[at + 6] = 1;
        match explain(&*load(&object).unwrap_err()) {
            // An unprivileged user does not reach the verifier.
            StartError::NotPermitted => {}
            error => assert!(error.to_string().contains("BPF verifier output: invalid func"), "{error}"),
        }
    }
}
