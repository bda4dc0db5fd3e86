//! Creates, enters and removes network namespaces, also those whose owner was killed.

use std::fmt::Display;
use std::fs::{self, File};
use std::io;
use std::panic;
use std::path::{Path, PathBuf};
use std::thread;

use super::tools::Tools;
use super::{LabError, kernel};

/// Where `ip netns` keeps its names.
pub(super) const NAMESPACE_DIR: &str = "/run/netns";

/// Every namespace name consists of this prefix, the lab's id and a role.
const PREFIX: &str = "mp";

/// Holds a locked file for each running lab, named after the lab. The kernel unlocks the file when the lab's process
/// ends in any way. Process ids would not do: containers may share the names of namespaces, but each has process ids of
/// its own.
pub(super) const CLAIM_DIR: &str = "/run/meetpoint-lab";

/// The length of a lab's id: 32 bits in hexadecimal.
const ID_LEN: usize = 8;

/// The most random ids that are tried until one is free. Each collides by chance once in four billion.
const MAX_ID_ATTEMPTS: u32 = 8;

/// A lab's id, which is reserved for as long as this value lives.
#[derive(Debug)]
pub(super) struct Claim {
    id: String,
    /// The locked claim file.
    _file: File,
}

impl Claim {
    /// Reserves a random id, and removes the leftovers of dead labs.
    pub(super) fn new() -> Result<Self, LabError> {
        let failed = |error: io::Error| LabError::namespace(CLAIM_DIR, "failed to reserve a lab ID", &error);
        fs::create_dir_all(CLAIM_DIR).map_err(failed)?;
        sweep();
        let mut last = io::ErrorKind::AlreadyExists.into();
        for _ in 0..MAX_ID_ATTEMPTS {
            match Self::draw() {
                Ok(claim) => return Ok(claim),
                Err(error) => last = error,
            }
        }
        Err(failed(last))
    }

    fn draw() -> io::Result<Self> {
        let mut random = [0; ID_LEN / 2];
        getrandom::fill(&mut random).map_err(io::Error::other)?;
        let id = format!("{:08x}", u32::from_be_bytes(random));
        Ok(Self { _file: kernel::create_locked(&claim_path(&id))?, id })
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        // The next sweep removes what is left.
        let _ = fs::remove_file(claim_path(&self.id));
    }
}

fn claim_path(id: &str) -> PathBuf {
    Path::new(CLAIM_DIR).join(id)
}

/// A named network namespace whose loopback is up. Dropping it kills what still runs inside and removes the name; the
/// kernel then takes down its devices.
#[derive(Debug)]
pub(super) struct Namespace {
    name: String,
}

impl Namespace {
    pub(super) fn create(tools: &Tools, claim: &Claim, role: &str) -> Result<Self, LabError> {
        let name = format!("{PREFIX}{}-{role}", claim.id());
        match tools.ip(None, &format!("netns add {name}\n")) {
            Err(LabError::Tool { reason, .. }) if reason.contains("Operation not permitted") => {
                return Err(LabError::Refused { reason });
            }
            outcome => outcome?,
        }
        let namespace = Self { name };
        tools.ip(Some(&namespace.name), "link set lo up\n")?;
        Ok(namespace)
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        remove(&self.name);
    }
}

/// Removes the namespaces of labs whose owners are dead, that is, whose claim files are not locked. A namespace without a claim
/// stays: it is not a lab's, or its claim is not visible from here.
fn sweep() {
    let claims = fs::read_dir(CLAIM_DIR).into_iter().flatten().flatten();
    for id in claims.filter_map(|entry| entry.file_name().into_string().ok()) {
        let path = claim_path(&id);
        let Ok(claim) = File::open(&path) else { continue };
        if claim.try_lock().is_err() {
            continue;
        }
        let names = fs::read_dir(NAMESPACE_DIR).into_iter().flatten().flatten();
        for name in names.filter_map(|entry| entry.file_name().into_string().ok()) {
            if owner(&name) == Some(&id) {
                remove(&name);
            }
        }
        // Still locked, so that no other lab takes the name meanwhile.
        let _ = fs::remove_file(path);
    }
}

/// The lab's id in a namespace name, or `None` if the name is not a lab's.
fn owner(name: &str) -> Option<&str> {
    let (id, role) = name.strip_prefix(PREFIX)?.split_once('-')?;
    let is_id = id.len() == ID_LEN && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_id && !role.is_empty()).then_some(id)
}

/// Runs a closure on a fresh thread inside a namespace and hands back what it returns; its panic becomes the caller's.
/// A socket made in there keeps belonging to that namespace wherever it is used later.
pub(super) fn enter<R: Send>(name: &str, inside: impl FnOnce() -> R + Send) -> Result<R, LabError> {
    let failed = |what: &str, error: &dyn Display| LabError::namespace(name, what, error);
    let namespace = File::open(path(name)).map_err(|error| failed("failed to open the namespace", &error))?;
    let run = || kernel::enter(&namespace).map(|()| inside());
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name(name.to_owned())
            .spawn_scoped(scope, run)
            .map_err(|error| failed("failed to spawn a thread", &error))?;
        match thread.join() {
            Ok(outcome) => outcome.map_err(|error| failed("failed to enter the namespace", &error)),
            Err(payload) => panic::resume_unwind(payload),
        }
    })
}

fn path(name: &str) -> PathBuf {
    Path::new(NAMESPACE_DIR).join(name)
}

/// Removes one namespace and everything in it. Another process may be sweeping the same name, so that it is already
/// gone is no failure, and any other failure leaves the name to the next sweep.
fn remove(name: &str) {
    let path = path(name);
    kernel::release(&path);
    if let Err(error) = fs::remove_file(&path)
        && path.exists()
    {
        tracing::warn!(namespace = name, %error, "failed to remove network namespace");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_labs_own_names_have_an_owner() {
        let check = |name: &str, expected: Option<&str>| assert_eq!(owner(name), expected, "{name}");
        check("mp00c0ffee-server", Some("00c0ffee"));
        check("mp00c0ffee-host1x2", Some("00c0ffee"));
        check("mp00c0ffee-", None);
        check("mp00c0ffee", None);
        check("mp-server", None);
        check("mptcp-1-2", None);
        check("mp00c0ffe-server", None);
        check("mp00c0ffex-server", None);
        check("xmp00c0ffee-server", None);
        check("", None);
    }
}
