//! Reads coturn's options from a command line, which may start with `turnserver` or `docker run`.

use std::collections::VecDeque;

use super::options;
use super::syntax::Line;
use super::words::Word;

/// The key of the lines that represent Docker's own options.
pub(super) const DOCKER_OPTION: &str = "docker option";
/// The key of the lines that represent published ports.
pub(super) const DOCKER_PORT: &str = "docker port";

/// Words that introduce a command in a script, a Dockerfile, a Compose file or a systemd unit.
const PREFIXES: [&str; 12] =
    ["$", "sudo", "exec", "CMD", "ENTRYPOINT", "command:", "entrypoint:", "args:", "|", "|-", ">", ">-"];
/// The long options of `docker run` that take no value.
const DOCKER_SWITCHES: [&str; 9] = [
    "detach",
    "init",
    "interactive",
    "no-healthcheck",
    "privileged",
    "publish-all",
    "read-only",
    "rm",
    "tty",
];

/// Returns `true` if a command line can start with this word.
pub(super) fn is_start(word: &str) -> bool {
    word.starts_with(['-', '[', '"', '\'']) || PREFIXES.contains(&word) || is_program(word)
}

/// Returns `true` if the word starts coturn or a container.
pub(super) fn is_program(word: &str) -> bool {
    word == "sudo" || program(word).is_some()
}

/// Returns the program's name if the word is the path of coturn or of a container engine.
fn program(word: &str) -> Option<&str> {
    let path = word.strip_prefix("ExecStart=").unwrap_or(word);
    let name = path.rsplit('/').next().filter(|_| !path.contains('='))?;
    ["turnserver", "docker", "podman"].contains(&name).then_some(name)
}

/// Converts words to options. A word that is not understood becomes an unknown option.
pub(super) fn parse(words: Vec<Word>) -> Result<Vec<Line>, String> {
    if let Some(word) = second_command(&words) {
        return Err(format!(
            "line {} starts a second command; import only the one that runs coturn",
            word.line
        ));
    }

    let mut words = VecDeque::from(words);
    let mut lines = Vec::new();

    while let Some(word) = words.pop_front() {
        let text = word.text.as_str();
        let name = text.split('=').next().unwrap_or(text);

        if let Some(option) = text.strip_prefix("--") {
            lines.push(long_option(&word, option, &mut words));
        } else if options::is_known(name) {
            // This is a line of a file, in which coturn does not remove quotes or backslashes.
            lines.push(Line { is_ambiguous: true, ..long_option(&word, text, &mut words) });
        } else if let Some(letters) = text.strip_prefix('-').filter(|letters| !letters.is_empty()) {
            short_options(&word, letters, &mut words, &mut lines);
        } else if program(text).is_some_and(|name| name != "turnserver") {
            docker_options(&mut words, &mut lines);
        } else if program(text).is_none() && !PREFIXES.contains(&text) {
            lines.push(line(&word, name, ""));
        }
    }
    Ok(lines)
}

/// Returns the word that starts another command, whose flags must not be applied.
fn second_command(words: &[Word]) -> Option<&Word> {
    let separated = words.windows(2).find(|pair| {
        let text = pair[0].text.as_str();
        text.ends_with(';') || ["&", "&&", "||"].contains(&text)
    });
    let repeated = ["command:", "CMD", "docker", "podman"]
        .into_iter()
        .find_map(|start| words.iter().filter(|word| word.text == start).nth(1));

    separated.map(|pair| &pair[1]).or(repeated)
}

fn long_option(word: &Word, option: &str, rest: &mut VecDeque<Word>) -> Line {
    if let Some((key, value)) = option.split_once('=') {
        return line(word, options::complete(key), value);
    }
    let option = options::complete(option);

    // The value of a misspelled option may be a password, so it must not be reported on its own.
    let is_value_next = rest.front().is_some_and(|next| !next.text.starts_with('-'));
    if options::takes_value(option) || (is_value_next && !options::is_known(option)) {
        with_next_word(word, option, rest)
    } else {
        line(word, option, "")
    }
}

/// Reads a group such as `-nfp3478`, in which only the last flag can have a value.
fn short_options(word: &Word, letters: &str, rest: &mut VecDeque<Word>, lines: &mut Vec<Line>) {
    // A long option with a single dash must not be mistaken for a group.
    let name = letters.split('=').next().unwrap_or(letters);
    if name.len() > 2 && options::is_known(name) {
        return lines.push(long_option(word, letters, rest));
    }

    let mut chars = letters.chars();
    while let Some(letter) = chars.next() {
        let Some(key) = options::long_name(letter) else { return lines.push(line(word, &word.text, "")) };

        if !options::takes_value(key) {
            lines.push(line(word, key, ""));
        } else if chars.as_str().is_empty() {
            return lines.push(with_next_word(word, key, rest));
        } else {
            return lines.push(line(word, key, chars.as_str().trim_start_matches('=')));
        }
    }
}

/// Takes the words up to and including the image. Docker's flags have other meanings than coturn's.
fn docker_options(words: &mut VecDeque<Word>, lines: &mut Vec<Line>) {
    while let Some(word) = words.pop_front() {
        let Some(flag) = word.text.strip_prefix('-') else {
            if ["container", "run", "create"].contains(&word.text.as_str()) {
                continue;
            }
            return;
        };

        let (name, has_value) = match flag.strip_prefix('-') {
            Some(long) => long.split_once('=').map_or((long, false), |(name, _)| (name, true)),
            None => {
                let letters = flag.trim_start_matches(['d', 'i', 't', 'P']);
                (letters.get(..1).unwrap_or("detach"), letters.len() > 1)
            }
        };
        if !has_value && !DOCKER_SWITCHES.contains(&name) {
            words.pop_front();
        }

        match name {
            "p" | "publish" => lines.push(line(&word, DOCKER_PORT, "")),
            "detach" | "init" | "interactive" | "name" | "restart" | "rm" | "tty" => {}
            _ => lines.push(line(&word, DOCKER_OPTION, name)),
        }
    }
}

fn with_next_word(word: &Word, key: &str, rest: &mut VecDeque<Word>) -> Line {
    // If the value is missing, the next option must not take its place.
    let is_option = |next: &Word| {
        let name = next.text.strip_prefix("--").and_then(|option| option.split('=').next());
        name.is_some_and(options::is_known)
    };
    if rest.front().is_some_and(is_option) {
        return line(word, key, "");
    }

    let value = rest.pop_front().unwrap_or_default();
    Line { is_expanded: value.is_expanded, ..line(word, key, &value.text) }
}

fn line(word: &Word, key: &str, value: &str) -> Line {
    Line {
        number: word.line,
        key: key.to_owned(),
        value: value.to_owned(),
        is_ambiguous: false,
        is_expanded: word.is_expanded,
    }
}
