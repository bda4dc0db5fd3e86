//! Arguments for `meetpoint upgrade`.

use clap::Args;
use data_encoding::HEXLOWER_PERMISSIVE;
use ed25519_dalek::VerifyingKey;

use super::JoinArgs;

/// `meetpoint upgrade`.
#[derive(Debug, Args)]
pub(crate) struct UpgradeArgs {
    #[command(flatten)]
    pub(crate) join: JoinArgs,
    /// Public key for verifying the new binary's signature, as 64 hex digits.
    ///
    /// Defaults to the release key built into this binary.
    #[arg(
        long,
        env = "MEETPOINT_RELEASE_KEY",
        value_name = "KEY",
        default_value = option_env!("MEETPOINT_RELEASE_KEY").filter(|key| !key.is_empty()),
        hide_default_value = true,
        value_parser = key
    )]
    pub(crate) release_key: Option<Box<VerifyingKey>>,
    /// Install the server's binary without verifying its signature.
    ///
    /// This gives anyone who controls the server full control of this machine.
    #[arg(long)]
    pub(crate) unsigned: bool,
    /// Install the binary even if it is not newer than the current one.
    #[arg(long)]
    pub(crate) force: bool,
}

fn key(text: &str) -> Result<Box<VerifyingKey>, String> {
    let bytes = HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).unwrap_or_default();
    VerifyingKey::try_from(bytes.as_slice())
        .map(Box::new)
        .map_err(|_| "expected an Ed25519 public key as 64 hexadecimal digits".to_owned())
}
