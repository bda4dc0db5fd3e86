//! The inbox: which senders are accepted, and when a file replaces another.

use std::io::Write as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use super::Cluster;

/// `send` by a node called laptop.
fn send(cluster: &Cluster, file: &Path) -> Child {
    let mut command = cluster.command(&["send", "--as", "laptop", &file.display().to_string(), "home"]);
    command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it runs")
}

fn outcome(sending: Child) -> (bool, String) {
    let output = sending.wait_with_output().expect("it ends");
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn the_inbox_asks_for_confirmation_on_a_terminal() {
    let cluster = Cluster::start();
    let [inbox, file, keyboard] =
        ["inbox", "film.mp4", "keyboard"].map(|name| cluster.data.path().join(name));
    std::fs::write(&file, "a film").expect("a file");
    mkfifo(&keyboard, Mode::S_IRWXU).expect("a pipe");
    let up = format!("{} up --name home --inbox {}", meetpoint().display(), inbox.display());
    // `script` gives the command a terminal.
    let mut command = cluster.command_at("home", &[]);
    let environment =
        command.get_envs().filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned())));
    let environment: Vec<_> = environment.collect();
    command = Command::new("sh");
    let line =
        format!("exec script --quiet --flush --return --command '{up}' /dev/null <{}", keyboard.display());
    let mut up = Process::spawn("home", command.envs(environment).args(["-c", &line])).expect("it starts");
    let mut keys = std::fs::File::options().write(true).open(&keyboard).expect("a pipe");
    let mut expect = |text: &'static str| {
        up.expect_line(text, STEP_TIMEOUT, |line| line.contains(text).then_some(()))
            .unwrap_or_else(|error| panic!("{error}"));
    };
    expect("home offers an inbox");
    for (answer, is_taken) in [("n", false), ("y", true)] {
        let sending = send(&cluster, &file);
        expect("laptop wants to send 1 file, 0.0 MB (film.mp4). Accept?");
        writeln!(keys, "{answer}").expect("it reads");
        let (is_sent, why) = outcome(sending);
        assert_eq!(is_sent, is_taken, "{why}");
        assert_eq!(inbox.join("film.mp4").exists(), is_taken);
    }
}

#[test]
fn files_replace_others_only_by_force() {
    let cluster = Cluster::start();
    let (inbox, file) = (cluster.data.path().join("inbox"), cluster.data.path().join("film.mp4"));
    std::fs::create_dir(&inbox).expect("a folder");
    let folder = inbox.display().to_string();
    for (force, is_replaced) in [(&[][..], false), (&["--force"], true)] {
        let _home = cluster.up("home", &[&["--inbox", &folder, "--accept-from", "laptop"], force].concat());
        // The new file has the same length, or another one.
        for text in ["a new film", "a longer new film"] {
            std::fs::write(inbox.join("film.mp4"), "an old one").expect("a file");
            std::fs::write(&file, text).expect("a file");
            let (is_sent, why) = outcome(send(&cluster, &file));
            assert_eq!(is_sent, is_replaced, "{why}");
            let there = std::fs::read_to_string(inbox.join("film.mp4")).expect("a file");
            assert_eq!(there, if is_replaced { text } else { "an old one" });
        }
    }
}
