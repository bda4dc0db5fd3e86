//! Restorations that are killed, interrupted or refused, or whose directory is in use.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::backup::{INTERRUPTED, interrupt};
use super::server::{Server, meetpoint, read_registry, run};
use crate::cli::scratch::Scratch;

/// Number of killed restorations.
const KILLS: u32 = 24;
/// Number of interrupted restorations.
const INTERRUPTS: u32 = 16;
/// Limit on the restorations until one is interrupted at work.
const MAX_RUNS: usize = 200;

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

/// Creates a data directory with one token of this label, and a backup of it.
fn prepared(dir: &Path, label: &str) -> (std::path::PathBuf, std::path::PathBuf) {
    let (data, file) = (dir.join(label), dir.join(format!("{label}.backup")));
    let mut server = Server::start(&data, 0);
    let body = format!("{{\"label\":\"{label}\"}}");
    let made = server.caller().call("POST", "/v1/clusters/default/join-tokens", &body).expect("an answer");
    assert_eq!(made.0, 201);
    let output = server.operate(&["backup"]).arg(&file).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let refused = run(&["restore", "--force", "--data", text(&data), text(&file)]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(1) && said.contains("in use by another server"), "{said}");
    server.process.terminate().expect("a clean end");
    (data, file)
}

fn labels(data: &Path) -> Vec<String> {
    read_registry(&data.join("meetpoint.db")).tokens.into_values().collect()
}

fn join_token(data: &Path) -> String {
    std::fs::read_to_string(data.join("join-token")).expect("a token")
}

/// After a kill at any moment, the directory has either the complete old or the complete new content.
#[test]
fn killed_restore_leaves_old_or_new_content() {
    let dir = Scratch::new();
    let (old, _) = prepared(dir.path(), "w0-1");
    let (new, file) = prepared(dir.path(), "w1-1");
    let tokens = [join_token(&old), join_token(&new)];
    let whole = Instant::now();
    let copy = dir.path().join("copy");
    let begin = |data: &Path| {
        let mut command = meetpoint();
        command.args(["restore", "--force", "--data", text(data), text(&file)]).stdout(Stdio::null());
        command.stderr(Stdio::null()).spawn().expect("it starts")
    };
    let fresh = || {
        std::fs::remove_dir_all(&copy).unwrap_or_default();
        let copied = Command::new("cp").arg("-a").arg(&old).arg(&copy).status().expect("cp runs");
        assert!(copied.success());
    };
    fresh();
    assert!(begin(&copy).wait().expect("an end").success());
    let span = whole.elapsed();
    let mut outcomes = [0, 0];
    for kill in 0..KILLS {
        fresh();
        let mut process = begin(&copy);
        std::thread::sleep(span * kill / KILLS);
        process.kill().expect("a kill");
        process.wait().expect("an end");
        // The next command completes an interrupted replacement, and then refuses to replace the registry again.
        let next = run(&["restore", "--data", text(&copy), text(&file)]);
        assert_eq!(next.status.code(), Some(2), "{}", String::from_utf8_lossy(&next.stderr));
        let is_new = labels(&copy) == ["w1-1"];
        assert!(is_new || labels(&copy) == ["w0-1"], "{:?}", labels(&copy));
        assert_eq!(
            join_token(&copy),
            tokens[usize::from(is_new)],
            "one directory's registry with the other's keys"
        );
        outcomes[usize::from(is_new)] += 1;
        if is_new {
            assert_eq!(labels(&copy.join("replaced")), ["w0-1"], "what was there is kept");
        }
    }
    println!("killed within {span:.0?}: {} undone, {} done", outcomes[0], outcomes[1]);
    assert!(outcomes[0] > 0, "no kill came early enough");
}

fn names(dir: &Path) -> BTreeSet<String> {
    let entries = dir.read_dir().expect("a directory");
    entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect()
}

/// After Ctrl-C, the command says that nothing was changed, and that is true; or it had finished before.
#[test]
fn an_interrupted_restoration_changes_nothing() {
    let dir = Scratch::new();
    let (old, _) = prepared(dir.path(), "w0-1");
    let (_, file) = prepared(dir.path(), "w1-1");
    let copy = dir.path().join("copy");
    let (mut span, mut interrupted) = (Duration::ZERO, 0);
    for (run, at) in (0..=INTERRUPTS).cycle().enumerate() {
        // The duration varies with the machine's load, so all signals of a series may miss the work.
        if at == 0 && interrupted > 0 {
            break;
        }
        assert!(run < MAX_RUNS, "no signal came in time");
        std::fs::remove_dir_all(&copy).unwrap_or_default();
        let copied = Command::new("cp").arg("-a").arg(&old).arg(&copy).status().expect("cp runs");
        assert!(copied.success());
        let before = names(&copy);
        let begun = Instant::now();
        let mut command = meetpoint();
        command.args(["restore", "--force", "--data", text(&copy), text(&file)]);
        let mut process = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
        // The first run of a series measures the duration.
        if at > 0 {
            std::thread::sleep(span * at / (INTERRUPTS + 1));
            interrupt(&process);
        }
        let status = process.wait().expect("an end");
        span = if at == 0 { begun.elapsed() } else { span };
        let mut said = String::new();
        process.stderr.take().expect("a pipe").read_to_string(&mut said).expect("text");
        if status.success() {
            assert_eq!(labels(&copy), ["w1-1"]);
            continue;
        }
        // The signal's default action, before the command handles signals.
        assert!(status.code().is_none() || status.code() == Some(INTERRUPTED), "{status}: {said}");
        assert!(status.code().is_none() || said.contains("interrupted; nothing was changed"), "{said}");
        assert_eq!(names(&copy), before, "something is left behind");
        assert_eq!((labels(&copy), join_token(&copy)), (vec!["w0-1".to_owned()], join_token(&old)));
        interrupted += usize::from(status.code().is_some());
    }
}

#[test]
fn a_registry_is_replaced_only_by_force() {
    let dir = Scratch::new();
    let (old, _) = prepared(dir.path(), "w0-1");
    let (_, file) = prepared(dir.path(), "w1-1");
    let before = std::fs::read(old.join("meetpoint.db")).expect("a registry");
    let refused = run(&["restore", "--data", text(&old), text(&file)]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(2) && said.contains("--force"), "{said}");
    assert_eq!(std::fs::read(old.join("meetpoint.db")).expect("a registry"), before);
    for kept in ["replaced", "replaced.1"] {
        let restored = run(&["restore", "--force", "--data", text(&old), text(&file)]);
        assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
        assert!(old.join(kept).join("meetpoint.db").exists(), "{kept}");
    }
    let mut server = Server::start(&old, 0);
    assert_eq!(labels(&old), ["w1-1"]);
    server.process.terminate().expect("a clean end");
}
