//! Detects files that were replaced on the host after they had been mounted into a container.
//!
//! A bind mount refers to a file, not to its name. Most editors, `sed -i` and Ansible write a new
//! file and rename it, so the container keeps reading the old content until it is restarted. Linux
//! shows where the mounted file is now in `/proc/self/mountinfo` (see `proc_pid_mountinfo(5)`).

use std::path::{Path, PathBuf};

use crate::config::Setting;
use crate::types::warning::Warning;

/// The flags for the files that a reload reads.
const FILE_FLAGS: [&str; 6] =
    ["config", "tls-cert", "tls-key", "admin-token-file", "viewer-token-file", "relay-secret-file"];

/// The mounts of this process at one moment. There are none on other systems than Linux.
#[derive(Debug)]
pub(super) struct Mounts(Vec<Mount>);

#[derive(Debug, PartialEq, Eq)]
struct Mount {
    id: String,
    /// The path of the mounted file or directory within its file system.
    source: String,
    /// The path in this process, with the kernel's escapes.
    target: PathBuf,
}

impl Mounts {
    pub(super) fn read() -> Self {
        Self::parse(&String::from_utf8_lossy(&std::fs::read("/proc/self/mountinfo").unwrap_or_default()))
    }

    /// Returns a warning for each configured file whose mount has lost its source since these
    /// mounts were read.
    pub(super) fn replaced_files(&self, settings: &[Setting]) -> Vec<Warning> {
        let mut files = Vec::new();
        for flag in FILE_FLAGS {
            let values =
                settings.iter().filter(|setting| setting.name == flag).flat_map(|setting| &setting.values);
            let resolve = |value: &String| Path::new(value).canonicalize().unwrap_or_else(|_| value.into());
            files.extend(values.map(|value| (flag, resolve(value))));
        }

        if !files.is_empty() {
            let now = Self::read();
            files.retain(|(_, path)| self.is_replaced(&now, path));
        }
        files.into_iter().map(|(flag, _)| Warning::FileReplaced(flag)).collect()
    }

    fn is_replaced(&self, now: &Self, path: &Path) -> bool {
        let before = self.containing(path);
        before.zip(now.containing(path)).is_some_and(|(before, now)| before.id == now.id && before != now)
    }

    /// Of several mounts at the same path, the last one hides the others.
    fn containing(&self, path: &Path) -> Option<&Mount> {
        let path = PathBuf::from(path.to_string_lossy().replace('\\', r"\134").replace(' ', r"\040"));
        let candidates = self.0.iter().filter(|mount| path.starts_with(&mount.target));
        candidates.max_by_key(|mount| mount.target.as_os_str().len())
    }

    fn parse(text: &str) -> Self {
        let mount = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
            [id, _, _, source, target, ..] => {
                Some(Mount { id: id.to_owned(), source: source.to_owned(), target: target.into() })
            }
            _ => None,
        };
        Self(text.lines().filter_map(mount).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_if_the_source_of_its_mount_has_moved() {
        let mounts = |id: u8, source: &str| {
            Mounts::parse(&format!("1 0 0:1 / / rw\n{id} 1 8:1 {source} /etc/my\\040app ro\n"))
        };
        let before = mounts(2, "/srv/app");
        let check = |now: Mounts, path: &str| before.is_replaced(&now, Path::new(path));

        assert!(check(mounts(2, "/srv/app//deleted"), "/etc/my app"));
        assert!(check(mounts(2, "/srv/app.old"), "/etc/my app/secret"));
        assert!(!check(mounts(2, "/srv/app"), "/etc/my app"));
        assert!(!check(mounts(2, "/srv/app//deleted"), "/etc/my application"));
        assert!(!check(mounts(3, "/srv/new"), "/etc/my app"));
    }
}
