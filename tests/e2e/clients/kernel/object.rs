//! The committed program for the kernel is the compiled form of its source.

use std::path::Path;
use std::process::Command;

use data_encoding::HEXLOWER;
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::{is_installed, skip};
use sha2::{Digest, Sha256};

#[test]
fn the_object_is_compiled_from_the_source() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../server/xdp/bpf");
    let read = |file: &Path| std::fs::read(file).expect("a file");
    let object = read(&folder.join("relay.o"));
    let names = |text: &str| String::from_utf8_lossy(&object).contains(text);
    let source = HEXLOWER.encode(&Sha256::digest(read(&folder.join("relay.c"))));
    assert!(names(&format!("source {source}")), "relay.c has changed: run server/xdp/bpf/build");

    let version = is_installed("clang").then(|| succeeds(Command::new("clang").arg("-dumpversion")));
    if !version.is_some_and(|version| names(&format!("clang {}\0", version.trim()))) {
        return skip(
            "the_object_is_compiled_from_the_source",
            "needs the release of clang that has compiled relay.o",
        );
    }
    let compiled = tempfile::NamedTempFile::new().expect("a file");
    succeeds(Command::new(folder.join("build")).arg(compiled.path()));
    assert!(read(compiled.path()) == object, "relay.o differs from its source: run server/xdp/bpf/build");
}
