//! Every `meetpoint` command line in a document parses: commands, flags, and values that are not placeholders.

use clap::Command;
use clap::builder::ValueParser;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::{Document, Line, all};

/// Languages of code blocks that contain shell commands.
const SHELLS: [&str; 4] = [CONSOLE, "sh", "bash", "shell"];
/// A block with commands, marked by a prompt, and their output.
const CONSOLE: &str = "console";
/// An ellipsis in a command line.
const ELLIPSIS: &str = "...";

/// A command line in a document, and whether it is complete.
#[derive(Debug, Clone)]
struct CommandLine {
    location: String,
    words: Vec<String>,
    is_whole: bool,
}

/// Splits a shell line into commands and words. Quotes keep words together; operators end a command.
fn commands(line: &str) -> Vec<Vec<String>> {
    let mut all = vec![vec![]];
    let (mut word, mut quote): (Option<String>, Option<char>) = (None, None);
    for c in line.chars().chain(['\n']) {
        match (c, quote) {
            (c, Some(end)) if c == end => quote = None,
            (c, Some(_)) => word.get_or_insert_default().push(c),
            ('"' | '\'', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (c, None) if c.is_whitespace() || matches!(c, ';' | '|' | '&' | '>' | '(' | ')') => {
                let last = all.len() - 1;
                all[last].extend(word.take());
                if !c.is_whitespace() {
                    all.push(vec![]);
                }
            }
            (c, None) => word.get_or_insert_default().push(c),
        }
    }
    all
}

/// The arguments of `meetpoint`, if these words run it.
fn arguments(words: &[String]) -> Option<Vec<String>> {
    let is_variable = |word: &&String| word.split_once('=').is_some_and(|(name, _)| !name.contains('-'));
    let before = words.iter().take_while(|word| *word == "$" || *word == "sudo" || is_variable(word)).count();
    let words = &words[before..];
    let own = match words.first()?.as_str() {
        "meetpoint" => &words[1..],
        "cargo" if words.get(1)? == "meetpoint" => &words[2..],
        "cargo" => after_cargo(words)?,
        _ => return None,
    };
    // The rest is a comment or a placeholder.
    let is_open = |word: &str| word.starts_with(['#', '<', '[']) || word == "COMMAND";
    Some(own.iter().take_while(|word| !is_open(word)).cloned().collect())
}

/// The arguments after `cargo run ... --`, if that runs `meetpoint`.
fn after_cargo(words: &[String]) -> Option<&[String]> {
    let end = words.iter().position(|word| word == "--")?;
    let names_another =
        |word: &String| ["-p", "--package", "--bin", "--example", "--manifest-path"].contains(&word.as_str());
    let is_ours = words.get(1)? == "run" && !words[..end].iter().any(names_another);
    is_ours.then(|| &words[end + 1..])
}

/// Joins lines that end with a backslash with the next one.
fn joined<'a>(lines: impl Iterator<Item = &'a Line>) -> Vec<(&'a Line, String)> {
    let mut whole: Vec<(&Line, String)> = Vec::new();
    let mut is_continued = false;
    for line in lines {
        let text = line.text.trim_end();
        let (part, more) = text.strip_suffix('\\').map_or((text, false), |part| (part, true));
        match whole.last_mut().filter(|_| is_continued) {
            Some((_, former)) => former.push_str(part),
            None => whole.push((line, part.to_owned())),
        }
        is_continued = more;
    }
    whole
}

/// All command lines that alternatives such as `a|b` stand for.
fn alternatives(words: &[String]) -> Vec<Vec<String>> {
    let mut all = vec![vec![]];
    for word in words {
        let choices = if word.starts_with('-') { vec![word.as_str()] } else { word.split('|').collect() };
        let with =
            |choice: &&str, former: &Vec<String>| [former.clone(), vec![(*choice).to_owned()]].concat();
        all = choices.iter().flat_map(|choice| all.iter().map(move |former| with(choice, former))).collect();
    }
    all
}

fn command_lines(document: &Document) -> Vec<CommandLine> {
    let is_shell = |line: &&Line| line.code.as_deref().is_some_and(|word| SHELLS.contains(&word));
    // In a console block, commands follow a prompt; the rest is output.
    let is_typed = |line: &Line, text: &str| line.code.as_deref() != Some(CONSOLE) || text.starts_with("$ ");
    let mut found = Vec::new();
    let lines = joined(document.lines.iter().filter(is_shell));
    for (line, text) in lines.into_iter().filter(|(line, text)| is_typed(line, text)) {
        let all = commands(&text).into_iter().filter_map(|words| arguments(&words));
        found.extend(all.map(|words| CommandLine {
            location: document.location(line),
            words,
            is_whole: true,
        }));
    }
    for line in document.lines.iter().filter(|line| line.code.is_none()) {
        let (spans, _) = line.spans();
        for span in spans.into_iter().filter(|span| span.starts_with("meetpoint ")) {
            let words = span.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
            let words = arguments(&words).unwrap_or_default();
            let location = document.location(line);
            let some = |words| CommandLine { location: location.clone(), words, is_whole: false };
            found.extend(alternatives(&words).into_iter().map(some));
        }
    }
    found
}

/// The program's command line, accepting any text as a value, so that a placeholder does not hide errors after it.
fn lenient(command: Command) -> Command {
    command
        .mut_args(|arg| {
            let takes_values = arg.get_action().takes_values();
            if takes_values { arg.value_parser(ValueParser::os_string()) } else { arg }
        })
        .mut_subcommands(lenient)
}

/// A value that stands for another: `NAME`, `mpj1...`, `HOST:PORT`, `$URL`.
fn is_placeholder(value: &str) -> bool {
    let mut words = value.split(|c: char| !c.is_ascii_alphanumeric());
    value.contains(ELLIPSIS)
        || value.contains('$')
        || words.any(|word| word.len() > 1 && word.bytes().all(|b| b.is_ascii_uppercase()))
}

/// The words without ellipses, except those that stand for the value of a flag and are not the last word.
fn without_ellipses(words: &[String]) -> Vec<String> {
    let is_value = |at: usize| {
        let follows_flag = at.checked_sub(1).is_some_and(|before| words[before].starts_with("--"));
        follows_flag && at + 1 < words.len()
    };
    let kept = words.iter().enumerate().filter(|(at, word)| *word != ELLIPSIS || is_value(*at));
    kept.map(|(_, word)| word.clone()).collect()
}

/// The error in a command line, if there is one.
fn parse_error(shown: &CommandLine) -> Option<String> {
    let kept = without_ellipses(&shown.words);
    let is_part = !shown.is_whole || kept.len() < shown.words.len();
    let words = [vec!["meetpoint".to_owned()], kept].concat();
    for command in [lenient(meetpoint_cli::command()), meetpoint_cli::command()] {
        let Err(error) = command.try_get_matches_from(&words) else { continue };
        let value = match error.get(ContextKind::InvalidValue) {
            Some(ContextValue::String(value)) => value,
            _ => "",
        };
        let is_tolerated = match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
            ErrorKind::MissingRequiredArgument
            | ErrorKind::MissingSubcommand
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => is_part,
            // A flag without its value is one that is only named.
            ErrorKind::InvalidValue | ErrorKind::ValueValidation if value.is_empty() => is_part,
            ErrorKind::InvalidValue | ErrorKind::ValueValidation => is_placeholder(value),
            _ => false,
        };
        if !is_tolerated {
            return Some(format!("{}: {}: {error}", shown.location, words.join(" ")));
        }
    }
    None
}

#[test]
fn every_documented_command_line_parses() {
    let lines = all().iter().flat_map(command_lines).collect::<Vec<_>>();
    let errors = lines.iter().filter_map(parse_error).collect::<Vec<_>>();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
    assert!(lines.len() > 40, "command lines are not found: {}", lines.len());
}

#[test]
fn invalid_command_lines_are_detected() {
    let check = |line: &str, is_whole: bool, expect: bool| {
        let words =
            commands(line).iter().find_map(|words| arguments(words)).expect("a command of the program");
        let shown = CommandLine { location: "here".to_owned(), words, is_whole };
        assert_eq!(parse_error(&shown).is_some(), expect, "{line}: {:?}", parse_error(&shown));
    };
    check("$ meetpoint serve --seed main@203.0.113.10:8080 --data /tmp/x", true, false);
    check("$ meetpoint serve --sed main@203.0.113.10:8080", true, true);
    check("$ meetpoint serve --seed main", true, true);
    check("$ meetpoint serve --seed NAME@HOST:PORT --data", true, true);
    check("$ meetpoint node --rendezvous https://203.0.113.10:8080", true, true);
    check("$ meetpoint node --rendezvous https://203.0.113.10:8080 ...", true, false);
    check("$ X=1 meetpoint node --name a --rendezvous $URL --fingerprint ... --ech", true, true);
    check("$ cargo meetpoint demo --onse", true, true);
    check("$ cargo run -- demo --once | tee file", true, false);
    check("$ meetpoint node --fingerprint ... --name a --seed NAME@HOST:PORT", true, false);
    check("$ meetpoint nodes [OPTIONS]", true, false);
    check("meetpoint COMMAND --help", false, false);
    check("meetpoint tokens", false, false);
    check("meetpoint tokens mint", false, true);
    check("meetpoint audit verify --head", false, false);
}
