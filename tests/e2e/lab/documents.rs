//! Runs every block of commands in the README, the quick start, and the guides to rooms, clusters and other languages, in order, each
//! in a shell and on a lab machine of its own.
//!
//! A line that begins with `$ ` is a command; a backslash continues it. It has to end with exit code 0. Placeholders
//! are replaced here (see [`PLACEHOLDERS`]). A comment on the line above a block says how to run it:
//!
//! ```text
//! <!-- runs until: TEXT -->    its commands run side by side and go on, once one of them has printed this
//! <!-- not run: REASON -->     it can't be run here; there are at most MAX_BLOCKS_NOT_RUN of these
//! <!-- repeated: COUNT -->     it is run so many times
//! <!-- file: NAME -->          it is no command, but a file in the directory of the commands
//! ```
//!
//! A `meetpoint` command that goes on is ended by the next one of the same name, as an operator ends a server before
//! starting it in another way.

mod four_steps;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::lab_or_skip;

/// Limit for blocks that are not run, since these prove nothing. The two run the tests, and build what the tests have built.
const MAX_BLOCKS_NOT_RUN: usize = 2;

/// Texts of the documents, and their replacements in the test's shell. Addresses are replaced because our classifier does not count
/// documentation addresses as public. The token is the one that the first start wrote, the fingerprint the one that each start prints,
/// and the binary the one under test. The container's server runs here as a process: `tests/scripts/docker` runs Docker's lines in a real engine.
const PLACEHOLDERS: [(&str, &str); 8] = [
    ("docker compose --file docker/compose.yaml up --detach --wait", "meetpoint serve"),
    ("docker cp meetpoint:/data/", "tar -cf - "),
    ("-token - |", "-token |"),
    ("cargo example ", "examples/"),
    ("203.0.113.", "20.0.0."),
    ("mpj1...", "$(cat meetpoint-data/join-token)"),
    ("--fingerprint ...", "--fingerprint $(sed -n 's/^fingerprint //p' said-* | tail -n 1)"),
    ("cargo meetpoint", "meetpoint"),
];

/// The addresses of the machine, as the documents have them.
const ADDRESSES: [&str; 4] = ["192.168.1.10", "203.0.113.10", "203.0.113.11", "203.0.113.20"];

/// The start of each document's script. The timeouts only detect commands that hang. On a busy
/// machine, linking a C program with the debug library takes minutes.
const PRELUDE: &str = r##"
set -u
mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns
ip link set lo up
declare -A running=()
finish() {
    # Without a number `wait` would wait for all that is running.
    [ -n "${running[$1]:-}" ] || return
    kill ${running[$1]}
    wait ${running[$1]}
    unset "running[$1]"
} 2>/dev/null
finish_all() { for name in "${!running[@]}"; do finish "$name"; done; }
trap finish_all EXIT
run() {
    echo "\$ $1"
    [[ $1 == export\ * ]] && eval "$1" && return
    timeout 600 bash -c "$1" </dev/null && return
    echo "FAILED with $?: $1"
    exit 1
}
start() {
    echo "\$ $2 &"
    bash -c "exec ${2% &}" </dev/null >"said-$3" 2>&1 &
    running[$1]="${running[$1]:-} $!"
}
said() {
    local text=$1 second
    shift
    for second in $(seq 300); do
        grep -qF -- "$text" "$@" && return
        sleep 0.2
    done
    tail -n 20 "$@"
    echo "FAILED: nobody said: $text"
    exit 1
}
"##;

/// A fenced block of commands, or of the lines of a file.
#[derive(Debug, PartialEq, Eq)]
struct Block {
    line: usize,
    mark: Mark,
    commands: Vec<String>,
}

/// The instruction in the comment above a block.
#[derive(Debug, PartialEq, Eq)]
enum Mark {
    Ends,
    Repeated(usize),
    RunsUntil(String),
    NotRun(String),
    File(String),
}

impl Mark {
    fn of(line: &str) -> Self {
        let said =
            |word| Some(line.strip_prefix("<!-- ")?.strip_prefix(word)?.strip_suffix(" -->")?.to_owned());
        let marks = [
            said("runs until: ").map(Self::RunsUntil),
            said("not run: ").map(Self::NotRun),
            said("repeated: ").map(|count| Self::Repeated(count.parse().expect("a number"))),
            said("file: ").map(Self::File),
        ];
        marks.into_iter().flatten().next().unwrap_or(Self::Ends)
    }
}

/// The blocks of a document, in order.
fn blocks(document: &str) -> Vec<Block> {
    let mut found = Vec::new();
    let mut before = "";
    let mut lines = document.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        let mark = Mark::of(before);
        let is_file = line.starts_with("```") && matches!(mark, Mark::File(_));
        if is_file || ["```console", "```sh", "```bash", "```shell"].contains(&line) {
            let inside: Vec<&str> =
                lines.by_ref().map(|(_, line)| line).take_while(|line| *line != "```").collect();
            let text = inside.join("\n").replace("\\\n", "");
            let typed = text.lines().filter_map(|line| line.strip_prefix("$ "));
            let lines = if is_file { inside } else { typed.collect() };
            let commands = lines.into_iter().map(str::to_owned).collect();
            found.push(Block { line: number + 1, mark, commands });
        }
        before = line;
    }
    found
}

/// The shell script that runs the blocks.
fn script(blocks: &[Block]) -> String {
    let mut script = PRELUDE.to_owned();
    for addr in ADDRESSES {
        writeln!(script, "ip addr add {}/32 dev lo", in_place(addr)).expect("a string takes it");
    }
    script + &steps(blocks)
}

/// Returns the part of a script that runs the blocks. It uses the functions in [`PRELUDE`].
fn steps(blocks: &[Block]) -> String {
    let mut script = String::new();
    for block in blocks {
        let commands: Vec<String> = block.commands.iter().map(|command| in_place(command)).collect();
        let runs = commands.iter().map(|command| format!("run {}\n", quoted(command)));
        match &block.mark {
            Mark::NotRun(_) => {}
            Mark::Ends => script.extend(runs),
            Mark::Repeated(count) => script.extend(std::iter::repeat_n(runs, *count).flatten()),
            Mark::RunsUntil(text) => script.push_str(&side_by_side(block.line, &commands, text)),
            Mark::File(name) => {
                writeln!(script, "printf '%s\\n' {} >{name}", quoted(&commands.join("\n")))
                    .expect("a string takes it");
            }
        }
    }
    script
}

fn side_by_side(line: usize, commands: &[String], text: &str) -> String {
    let names: Vec<String> = commands.iter().map(|command| quoted(&name(command))).collect();
    let mut script: String = names.iter().map(|name| format!("finish {name}\n")).collect();
    let mut said = String::new();
    for (at, (command, name)) in commands.iter().zip(&names).enumerate() {
        writeln!(script, "start {name} {} {line}-{at}", quoted(command)).expect("a string takes it");
        write!(said, " said-{line}-{at}").expect("a string takes it");
    }
    writeln!(script, "said {}{said}", quoted(text)).expect("a string takes it");
    script
}

/// The program and its subcommands.
fn name(command: &str) -> String {
    let words = command.split_whitespace().take_while(|word| !word.starts_with('-'));
    words.take(3).collect::<Vec<_>>().join(" ")
}

fn in_place(text: &str) -> String {
    PLACEHOLDERS.iter().fold(text.to_owned(), |text, (stands, is)| text.replace(stands, is))
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

fn repository() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().expect("it is there")
}

fn source(file: &str) -> String {
    let path = repository().join(file);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Runs a document's blocks on a machine without any other network.
fn check(file: &str) {
    check_in(&home_directory(), &[file]);
}

/// Like [`check`], in a home directory that the caller has prepared. The files run as one
/// document, so each can use the servers and programs of those before it.
fn check_in(home: &tempfile::TempDir, files: &[&str]) {
    let title = files.join(" and ");
    if lab_or_skip(&title).is_none() {
        return;
    }

    let document: String = files.iter().copied().map(source).collect();
    let script = script(&blocks(&document));
    let mut unshare = Command::new("unshare");
    unshare.arg("--net");
    let output = isolated_shell(unshare, home.path()).arg(&script).output().expect("unshare runs");

    let said = String::from_utf8_lossy(&output.stdout);
    let complaints = String::from_utf8_lossy(&output.stderr);
    println!("{said}");
    assert!(output.status.success(), "{title}:\n{said}\n{complaints}");
}

/// Creates the directory in which a document's commands run.
fn home_directory() -> tempfile::TempDir {
    let home = tempfile::tempdir().expect("a directory");
    let link = |to: &Path, name| std::os::unix::fs::symlink(to, home.path().join(name)).expect("a link");
    link(meetpoint(), "meetpoint");
    link(&meetpoint().with_file_name("examples"), "examples");
    // Makes curl fail on a status such as 401, and hides its progress meter.
    std::fs::write(home.path().join(".curlrc"), "fail\nsilent\nshow-error\n").expect("a file");
    home
}

/// Makes an `unshare` command run a shell. When the shell exits, all of its processes are killed.
fn isolated_shell(mut command: Command, home: &Path) -> Command {
    // The Python in which the package `meetpoint` is installed.
    let python = std::env::var("MEETPOINT_PYTHON").unwrap_or_default();
    let path = std::env::var("PATH").unwrap_or_default();
    let path = format!("{}:{python}:{path}:/usr/sbin:/sbin", home.display());
    command.args(["--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c"]);
    command.env_clear().env("PATH", path).env("HOME", home).env("TMPDIR", home).current_dir(home);
    // The script waits for the output of Python programs, so it must not be buffered.
    command.env("PYTHONUNBUFFERED", "1");
    command
}

#[test]
fn the_readme_runs() {
    check("README.md");
}

#[test]
fn the_readme_quotes_its_program_and_the_lines_of_the_compose_file() {
    let readme = source("README.md");
    let example = source("sdk/examples/upgrade.rs");
    let (_, program) = example.split_once("\n\n").expect("a comment and a program");
    assert!(readme.contains(program), "the README has another program");

    let compose = source("docker/compose.yaml");
    let commands = readme.lines().filter(|line| line.starts_with("$ "));
    let lines: Vec<&str> =
        commands.filter_map(|line| Some(line[line.find("docker ")?..].trim_end_matches(')'))).collect();
    assert!(!lines.is_empty());
    for line in lines {
        assert!(compose.contains(&format!("#   {line}\n")), "compose.yaml does not have: {line}");
    }
}

#[test]
fn the_demo_upgrades_a_private_cluster() {
    if lab_or_skip("the_demo_upgrades_a_private_cluster").is_none() {
        return;
    }
    let printed = succeeds(Command::new(meetpoint()).args(["demo", "--once"]));
    let mut rest = printed.as_str();
    for step in [
        "private only",
        "introduced to bob at 10.0.1.",
        "public_node_in_private_cluster",
        "curl -X PUT",
        "2 nodes will be upgraded",
        "hole punching, at 20.0.0.11:",
        "introduced to bob at 20.0.0.11:",
    ] {
        rest = rest.split_once(step).unwrap_or_else(|| panic!("{step}:\n{printed}")).1;
    }
}

#[test]
fn the_rooms_guide_runs() {
    check("docs/guides/rooms.md");
}

#[test]
fn the_quick_start_runs() {
    check("docs/start/quick-start.md");
}

#[test]
fn the_guide_to_clusters_runs() {
    check("addons/manual/cluster.md");
}

#[test]
#[ignore = "`tests/run --only languages` builds what it needs"]
fn the_guide_to_python_runs() {
    check_in(&home_directory(), &["docs/guides/python.md", "sdk/python/API.md"]);
}

#[test]
#[ignore = "`tests/run --only languages` builds what it needs"]
fn the_guide_to_c_runs() {
    let home = home_directory();
    let mut install = Command::new(repository().join("sdk/c/install"));
    install.arg("--prefix").arg(home.path().join(".local"));
    install.arg("--from").arg(meetpoint().parent().expect("a directory"));
    assert!(install.status().expect("the script runs").success());

    check_in(&home, &["docs/guides/c.md", "sdk/c/README.md"]);
}

#[test]
fn few_blocks_are_not_run_and_each_has_a_reason() {
    let all = [source("README.md"), source("docs/start/quick-start.md")].map(|document| blocks(&document));
    let all: Vec<&Block> = all.iter().flatten().collect();
    let left: Vec<_> = all.iter().filter(|block| matches!(&block.mark, Mark::NotRun(_))).collect();
    assert!(all.len() > 10, "that can't be all: {all:#?}");
    assert!(left.len() <= MAX_BLOCKS_NOT_RUN, "more than {MAX_BLOCKS_NOT_RUN} blocks are not run: {left:#?}");
    for block in &all {
        assert!(!block.commands.is_empty(), "a block without a command at line {}", block.line);
        assert_ne!(block.mark, Mark::NotRun(String::new()), "line {}", block.line);
    }
}

#[test]
fn blocks_and_their_marks_are_parsed() {
    let document = "x\n<!-- runs until: up -->\n```console\n$ a b \\\n    c\nanswer\n$ d\n```\n\
                    <!-- not run: slow -->\n```sh\n$ e\n```\n```rust\n$ f\n```\n```console\n$ meetpoint x 203.0.113.10\n```\n\
                    <!-- file: a.c -->\n```c\nint a;\n  $ 'b'\n```\n";
    let block = |line, mark, commands: &[&str]| Block {
        line,
        mark,
        commands: commands.iter().map(|c| (*c).to_owned()).collect(),
    };
    let read = blocks(document);
    assert_eq!(
        read,
        [
            block(3, Mark::RunsUntil("up".to_owned()), &["a b     c", "d"]),
            block(10, Mark::NotRun("slow".to_owned()), &["e"]),
            block(16, Mark::Ends, &["meetpoint x 203.0.113.10"]),
            block(20, Mark::File("a.c".to_owned()), &["int a;", "  $ 'b'"]),
        ]
    );
    let script = script(&read);
    let ran = script.strip_prefix(PRELUDE).expect("the prelude").lines().skip(ADDRESSES.len());
    assert_eq!(
        ran.collect::<Vec<_>>(),
        [
            "finish 'a b c'",
            "finish 'd'",
            "start 'a b c' 'a b     c' 3-0",
            "start 'd' 'd' 3-1",
            "said 'up' said-3-0 said-3-1",
            "run 'meetpoint x 20.0.0.10'",
            "printf '%s\\n' 'int a;",
            r"  $ '\''b'\''' >a.c",
        ]
    );
}
