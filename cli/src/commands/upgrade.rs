//! Implements `meetpoint upgrade`, which replaces the current binary with one downloaded from the
//! server.
//!
//! The server only acts as a mirror. Releases must be signed, so a compromised server can't
//! downgrade clients or run arbitrary code on them. Passing `--unsigned` skips signature
//! verification.

mod download;

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use ed25519_dalek::{Signature, VerifyingKey};
use flate2::read::GzDecoder;
use meetpoint_server::programs::{Program, ProgramList, RELEASE_FILE, SIGNATURE_FILE, own_system};
use semver::Version;
use serde::Deserialize;

use crate::args::UpgradeArgs;
use crate::exit::Failure;
use crate::join;
use crate::join::stored_login::Login;
use crate::os::program::Replacement;
use crate::output;
use crate::service;
use download::Source;

/// Parts of the paths at which package managers install, with the command that upgrades there.
const MANAGED_PATHS: [(&str, &str); 4] = [
    ("/usr/bin/", "your system's package manager"),
    ("/Cellar/", "`brew upgrade meetpoint`"),
    (r"\WinGet\", "`winget upgrade meetpoint`, then rerun `meetpoint up --install` if you use the service"),
    ("/nix/store/", "Nix"),
];
const UNSIGNED_REMEDY: &str = "use --unsigned to install the server's binary without verifying a signature";

/// The signed list of a release.
#[derive(Debug, Deserialize)]
struct Release {
    product: String,
    version: String,
    #[serde(flatten)]
    list: ProgramList,
}

/// Replaces the binary. `restart` then restarts the service, and returns whether there is one.
pub(crate) async fn upgrade(args: UpgradeArgs, restart: impl AsyncFn(&Login) -> bool) -> Result<(), Failure> {
    let (target, login) = (target()?, join::known(&args.join)?);
    let own = Version::parse(env!("CARGO_PKG_VERSION")).map_err(Failure::failed)?;
    let is_wanted = |version: &Version| args.force || *version > own;
    let stays =
        |version| output::print(format_args!("meetpoint {own} is up to date (the server offers {version})"));
    let source = Source::find(&login).await?;
    let (list, signed_version) = if args.unsigned {
        (source.list().await?, None)
    } else {
        let (list, version) = signed(&source, args.release_key.as_deref()).await?;
        if !is_wanted(&version) {
            return stays(version);
        }
        (list, Some(version))
    };
    let program = of_own_system(&list)?;
    let content = source.program(program).await?;
    let replacement = Replacement::write(&target, unpacked(program, &content))?;
    let version = replacement.version()?;
    if let Some(signed) = signed_version.filter(|signed| *signed != version) {
        return Err(Failure::failed(format!(
            "version mismatch: the signed release is {signed}, but its binary reports {version}; \
             nothing was changed"
        )));
    }
    if !is_wanted(&version) {
        return stays(version);
    }
    // Replace the service's copy first. That may fail without administrator rights, and a retry would find
    // nothing newer if this program were already replaced.
    if let Some(copy) =
        service::own_copy().filter(|copy| !same_file::is_same_file(copy, &target).unwrap_or(false))
    {
        Replacement::write(&copy, File::open(replacement.path()).map_err(Failure::failed)?)?.commit()?;
    }
    replacement.commit()?;
    // Printed before the restart, which may cut the session that shows it.
    let printed = output::print(format_args!("upgraded {} from {own} to {version}", target.display()));
    let restarts = restart(&login).await;
    printed.and(output::print(if restarts {
        "restarting the service"
    } else {
        "running processes will keep using the previous version until you restart them"
    }))
}

/// The file to replace. A link stays a link. A package manager would undo the upgrade, or report a damaged package.
fn target() -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(Failure::failed)?;
    let own = if own.is_symlink() { own.canonicalize().map_err(Failure::failed)? } else { own };
    match manager_of(&own) {
        Some(manager) => Err(Failure::usage(format!(
            "{} was installed by a package manager; upgrade it using {manager}",
            own.display()
        ))),
        None => Ok(own),
    }
}

fn manager_of(program: &Path) -> Option<&'static str> {
    let path = program.to_string_lossy();
    MANAGED_PATHS.iter().find(|(part, _)| path.contains(part)).map(|(_, manager)| *manager)
}

/// The programs and the version of the server's release, if `key` has signed it.
async fn signed(source: &Source, key: Option<&VerifyingKey>) -> Result<(ProgramList, Version), Failure> {
    let key = key.ok_or_else(|| {
        Failure::usage(format!(
            "cannot verify the upgrade because this build has no release key; provide one with \
             --release-key, or {UNSIGNED_REMEDY}"
        ))
    })?;
    let (Some(text), Some(signature)) =
        (source.small_file(RELEASE_FILE).await?, source.small_file(SIGNATURE_FILE).await?)
    else {
        return Err(Failure::failed(format!(
            "the server does not offer a signed release; ask its operator to provide one with \
             `meetpoint serve --binaries`, or {UNSIGNED_REMEDY}"
        )));
    };
    if Signature::from_slice(&signature).and_then(|signature| key.verify_strict(&text, &signature)).is_err() {
        return Err(Failure::failed(
            "signature verification failed: the server's release was signed with a different key \
             or modified after signing; nothing was changed",
        ));
    }
    let release =
        serde_json::from_slice::<Release>(&text).ok().filter(|release| release.product == "meetpoint");
    let release = release.and_then(|release| Some((release.list, release.version.parse().ok()?)));
    release.ok_or_else(|| {
        Failure::failed(format!("the server's {RELEASE_FILE} is not a valid Meetpoint release manifest"))
    })
}

fn of_own_system(list: &ProgramList) -> Result<&Program, Failure> {
    let system = own_system();
    list.programs.get(&system).ok_or_else(|| {
        Failure::failed(format!(
            "the server does not offer a binary for {system}; ask its operator to provide one \
             with `meetpoint serve --binaries`"
        ))
    })
}

fn unpacked<'a>(program: &Program, content: &'a [u8]) -> Box<dyn Read + 'a> {
    if program.file.ends_with(".gz") { Box::new(GzDecoder::new(content)) } else { Box::new(content) }
}
