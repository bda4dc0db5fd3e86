//! `meetpoint upgrade`.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::process::Command;

use meetpoint_test_support::command::{fails, started, succeeds};

use super::Site;
use crate::common::release_folder::{self, own_system, release_key, stand_in};

impl Site {
    fn upgrade(&self, flags: &[&str]) -> Command {
        let mut upgrade = self.command(self.program());
        upgrade.arg("upgrade").args(flags).env("MEETPOINT_RELEASE_KEY", release_key());
        upgrade
    }

    fn inode(&self) -> u64 {
        self.program().metadata().expect("the program").ino()
    }
}

#[test]
fn a_newer_signed_release_replaces_the_running_program_and_keeps_mode_and_links() {
    let site = Site::new();
    site.log_in();
    site.publish("9.0.0");
    fs::set_permissions(site.program(), fs::Permissions::from_mode(0o751)).expect("a mode");
    symlink(site.program(), site.path("link")).expect("a link");
    let _up = started(site.command(site.program()).arg("up"), "home offers");
    let said =
        succeeds(site.shell("umask 077; exec ./link upgrade").env("MEETPOINT_RELEASE_KEY", release_key()));
    assert!(
        said.contains("upgraded ")
            && said.contains(" to 9.0.0")
            && said.contains("keep using the previous version"),
        "{said}"
    );
    assert_eq!(succeeds(site.command(site.path("link")).arg("--version")).trim(), "meetpoint 9.0.0");
    assert!(site.path("link").is_symlink());
    assert_eq!(site.program().metadata().expect("the program").mode() & 0o777, 0o751);
    assert_eq!(site.installed(), ["meetpoint"]);
}

#[test]
fn nothing_but_a_newer_release_with_the_right_signature_is_taken() {
    let site = Site::new();
    site.log_in();
    let before = site.inode();
    let refuses = |command: &mut Command, words| {
        fails(command, words);
        assert_eq!((site.inode(), site.installed().len()), (before, 1), "{words}");
    };
    refuses(&mut site.upgrade(&[]), "does not offer a signed release");

    let file = site.publish("9.0.0");
    refuses(site.upgrade(&[]).env_remove("MEETPOINT_RELEASE_KEY"), "has no release key");
    let other_key = data_encoding::HEXLOWER
        .encode(ed25519_dalek::SigningKey::from_bytes(&[8; 32]).verifying_key().as_bytes());
    refuses(&mut site.upgrade(&["--release-key", &other_key]), "signed with a different key");
    let mut content = fs::read(&file).expect("the file");
    content[20] ^= 1;
    fs::write(&file, content).expect("a file");
    refuses(&mut site.upgrade(&[]), "checksum mismatch");

    let list = site.path("programs/release.json");
    site.publish("0.0.1");
    let said = succeeds(&mut site.upgrade(&[]));
    assert!(said.contains("is up to date (the server offers 0.0.1)") && site.inode() == before, "{said}");
    fs::write(&list, fs::read_to_string(&list).expect("the list").replace("0.0.1", "9.0.1")).expect("a file");
    refuses(&mut site.upgrade(&[]), "modified after signing");

    release_folder::write(&site.path("programs"), "9.0.0", &own_system(), &stand_in("0.0.1"));
    refuses(&mut site.upgrade(&[]), "its binary reports 0.0.1");
    release_folder::write(&site.path("programs"), "9.0.0", &own_system(), b"\x7fELF for another processor\0");
    refuses(&mut site.upgrade(&[]), "failed to run on this machine");
}

#[test]
fn flags_take_an_unsigned_or_an_older_program() {
    let site = Site::new();
    site.log_in();
    site.publish("0.0.1");
    fs::remove_file(site.path("programs/release.json.sig")).expect("the file");
    assert!(succeeds(&mut site.upgrade(&["--unsigned"])).contains("is up to date"));
    let said = succeeds(&mut site.upgrade(&["--unsigned", "--force"]));
    assert!(said.contains("upgraded ") && said.contains(" to 0.0.1"), "{said}");
}

#[test]
fn the_program_of_a_package_manager_is_left_alone() {
    let site = Site::new();
    site.log_in();
    site.publish("9.0.0");
    fs::rename(site.path("my programs"), site.path("Cellar")).expect("a new name");
    fails(site.command(site.path("Cellar/meetpoint")).arg("upgrade"), "brew upgrade");
}
