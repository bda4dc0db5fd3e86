//! Placeholder arguments for builds without the `reach` feature.

use std::ffi::OsString;

use clap::Args;

/// Accepts any arguments, so that the command can report which feature is missing.
#[derive(Debug, Args)]
pub(crate) struct AbsentArgs {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    ignored: Vec<OsString>,
}

pub(crate) type ForwardArgs = AbsentArgs;
pub(crate) type LinkArgs = AbsentArgs;
pub(crate) type OfferArgs = AbsentArgs;
pub(crate) type OffersArgs = AbsentArgs;
pub(crate) type PipeArgs = AbsentArgs;
pub(crate) type ProxyArgs = AbsentArgs;
pub(crate) type PublishingArgs = AbsentArgs;
pub(crate) type SendFilesArgs = AbsentArgs;
pub(crate) type SshConfigArgs = AbsentArgs;
pub(crate) type UpArgs = AbsentArgs;
