//! A folder of programs as a release has it, for `meetpoint serve --programs`.

use std::fs;
use std::path::Path;
use std::process::Command;

use data_encoding::HEXLOWER;
use ed25519_dalek::{Signer as _, SigningKey};
use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::command::succeeds;
use serde_json::json;
use sha2::{Digest as _, Sha256};

/// The system of this machine.
pub(crate) fn own_system() -> String {
    format!("linux-{}", std::env::consts::ARCH)
}

fn signing_key() -> SigningKey {
    SigningKey::from_bytes(&[7; 32])
}

/// The public key of these releases.
pub(crate) fn release_key() -> String {
    HEXLOWER.encode(signing_key().verifying_key().as_bytes())
}

/// A small program that reports this version, and is the real one in all else.
pub(crate) fn stand_in(version: &str) -> Vec<u8> {
    let real = meetpoint().display();
    format!("#!/bin/sh\n[ \"$1\" != --version ] || exec echo meetpoint {version}\nexec '{real}' \"$@\"\n")
        .into_bytes()
}

/// Writes a signed release with one program, and returns the name of its file.
pub(crate) fn write(folder: &Path, version: &str, system: &str, program: &[u8]) -> String {
    let name = format!("meetpoint-{system}{}", if system.starts_with("windows") { ".exe" } else { "" });
    fs::create_dir_all(folder).expect("a folder");
    fs::write(folder.join(&name), program).expect("a file");
    succeeds(Command::new("gzip").arg("-1f").arg(folder.join(&name)));
    let file = format!("{name}.gz");
    let content = fs::read(folder.join(&file)).expect("the file");
    let entry =
        json!({ "file": file, "sha256": HEXLOWER.encode(&Sha256::digest(&content)), "bytes": content.len() });
    let list =
        json!({ "product": "meetpoint", "version": version, "programs": { system: entry } }).to_string();
    fs::write(folder.join("release.json.sig"), signing_key().sign(list.as_bytes()).to_bytes())
        .expect("a file");
    fs::write(folder.join("release.json"), list).expect("a file");
    file
}
