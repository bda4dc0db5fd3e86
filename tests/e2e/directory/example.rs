//! The example `store`, as people run it.

use std::path::Path;
use std::process::Command;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, example};

use super::{Rig, TOKEN};

#[tokio::test(flavor = "multi_thread")]
async fn the_store_gets_a_file_from_whoever_has_it() {
    let folder = tempfile::tempdir().expect("a directory");
    let rig = Rig::start(folder.path()).await;
    let [films, copies, more] = ["films", "copies", "more"].map(|name| {
        let path = folder.path().join(name);
        std::fs::create_dir(&path).expect("a directory");
        path
    });
    std::fs::write(films.join("holiday.mp4"), "sun").expect("a file");
    let mut alice = store(&rig, "alice", &films, &[]);
    let mut bob = store(&rig, "bob", &copies, &["holiday.mp4"]);
    assert_eq!(std::fs::read_to_string(copies.join("holiday.mp4")).expect("a file"), "sun");
    alice.kill().expect("it ends");
    let _carol = store(&rig, "carol", &more, &["holiday.mp4"]);
    assert_eq!(std::fs::read_to_string(more.join("holiday.mp4")).expect("a file"), "sun");
    bob.kill().expect("it ends");
}

/// A node of the store that has the files and shares its folder.
pub(crate) fn store(rig: &Rig, name: &str, folder: &Path, files: &[&str]) -> Process {
    let mut command = Command::new(example("store"));
    command.arg(name).arg(folder).args(files);
    command.env("MEETPOINT_URL", &rig.front.url).env("MEETPOINT_JOIN_TOKEN", TOKEN);
    let mut process = Process::spawn(name, &mut command).expect("it starts");
    let sharing = |line: &str| line.starts_with("sharing").then_some(());
    process.expect_line("its folder", STEP_TIMEOUT, sharing).unwrap_or_else(|error| panic!("{error}"));
    process
}
