//! Commands, flags and variables of the first release are still taken, with the values that they took.

use std::collections::BTreeMap;
use std::process::Command;

use meetpoint_test_support::binary::meetpoint;

const RELEASED: &str = include_str!("../../compat/flags.txt");

/// Follows the flag under test. If the command complains about this one, it has accepted that flag.
const UNKNOWN: &str = "--no-such-flag";

/// The help lists its successors instead. `loopback/servers/secret.rs` checks that it still works.
const DEPRECATED_VARIABLE: &str = "MEETPOINT_SECRET_FILE";

/// Returns the definition of a command, which may be given by an alias.
fn definition(names: &[&str]) -> Option<clap::Command> {
    let mut root = meetpoint_cli::command();
    root.build();
    names.iter().try_fold(&root, clap::Command::find_subcommand).cloned()
}

/// Returns a command's error output, or its help.
fn say(args: &[&str]) -> String {
    let output = Command::new(meetpoint()).args(args).output().expect("the binary runs");
    String::from_utf8_lossy(if output.stdout.is_empty() { &output.stderr } else { &output.stdout })
        .into_owned()
}

#[test]
fn each_command_of_the_release_is_there() {
    let commands = RELEASED.lines().filter_map(|line| line.strip_prefix("meetpoint "));
    let mut broken = vec![];
    for line in commands {
        let (arguments, names): (Vec<&str>, Vec<&str>) =
            line.split(' ').partition(|word| word.starts_with('<'));
        let help = say(&[&names[..], &["--help"]].concat());
        let usage = help.lines().find(|line| line.starts_with("Usage: ")).unwrap_or_default();
        if definition(&names).is_none() || usage.matches('<').count() < arguments.len() {
            broken.push(format!("{line}: {usage}"));
        }
    }
    assert!(broken.is_empty(), "scripts written for the first release break:\n{}", broken.join("\n"));
}

#[test]
fn each_flag_and_variable_of_the_release_is_taken() {
    let mut broken = vec![];
    let mut definitions = BTreeMap::new();
    let mut tried = 0;
    for line in RELEASED.lines().filter(|line| line.starts_with("--")) {
        let [flag, short, takes, variable, values, commands] = line.split(" | ").collect::<Vec<_>>()[..]
        else {
            panic!("{line}");
        };
        for command in commands.split(", ") {
            let command: Vec<&str> = command.split(' ').filter(|word| *word != "(all)").collect();
            let mut refused = |args: &[&str], expected: &str| {
                let said = say(&[&command[..], args].concat());
                tried += 1;
                if !said.contains(expected) {
                    broken.push(format!("{command:?} {args:?}: {said}"));
                }
            };
            let unknown = format!("'{UNKNOWN}'");
            match (takes, values) {
                ("-", _) => refused(&[flag, UNKNOWN], &unknown),
                (_, "-") => refused(&[flag], "a value is required"),
                _ => values
                    .split(' ')
                    .for_each(|value| refused(&[&format!("{flag}={value}"), UNKNOWN], &unknown)),
            }
            if short != "-" {
                refused(&[short, values, UNKNOWN], &unknown);
            }
            let defined = definitions.entry(command.clone()).or_insert_with(|| definition(&command));
            let mut args = defined.iter().flat_map(clap::Command::get_arguments);
            let is_read = args.any(|arg| arg.get_env().is_some_and(|name| name == variable));
            if variable != "-" && variable != DEPRECATED_VARIABLE && !is_read {
                broken.push(format!("{command:?}: {variable} is not read"));
            }
        }
    }
    assert!(broken.is_empty(), "scripts written for the first release break:\n{}", broken.join("\n"));
    assert!(tried > 300, "{tried}");
}

#[test]
fn former_spellings_are_hidden_aliases() {
    let former = [
        "nodes delete",
        "seeds delete",
        "revocations lift",
        "relay kill",
        "relay secrets drop",
        "relay sessions end",
        "leases break",
        "tokens drop-replaced",
        "node --rendezvous=https://127.0.0.1:1",
        "node --seed=main@127.0.0.1:1",
        "ping --rendezvous=https://127.0.0.1:1",
        "netcheck --rendezvous=https://127.0.0.1:1",
        "invite --url=https://127.0.0.1:1",
        "nodes --forget-away=1",
        "seeds drain --patience=1s",
        "servers restart --patience=1s",
        "serve --programs=off",
        "serve --public-key=key.pem",
    ];

    for line in former {
        let words: Vec<&str> = line.split(' ').collect();
        let said = say(&[&words[..], &[UNKNOWN]].concat());
        assert!(said.contains(&format!("'{UNKNOWN}'")), "{line}: {said}");

        let (last, parent) = words.split_last().expect("a word");
        let name = last.split('=').next().expect("a name");
        let help = say(&[parent, &["--help", "all"]].concat());
        assert!(
            !help.lines().any(|line| line.trim_start().starts_with(&format!("{name} "))),
            "{line}: {help}"
        );
    }
}

#[test]
fn former_variables_and_keys_still_apply() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("former.toml"), "programs = \"from-file\"").expect("a file");
    let explain = |variables: &[(&str, &str)]| {
        let mut command = Command::new(meetpoint());
        command.current_dir(directory.path()).args(["config", "explain", "serve", "--config", "former.toml"]);
        String::from_utf8(command.envs(variables.iter().copied()).output().expect("it runs").stdout)
            .expect("text")
    };
    for name in ["from-file", "from-former", "from-current"] {
        std::fs::create_dir(directory.path().join(name)).expect("a directory");
    }

    let former = ("MEETPOINT_PROGRAMS", "from-former");
    assert!(explain(&[]).contains("from-file"));
    assert!(explain(&[former]).contains("from-former"));
    assert!(explain(&[former, ("MEETPOINT_BINARIES", "from-current")]).contains("from-current"));
}
