//! Finds out what the user's own configuration of OpenSSH says about a host (ssh_config(5)).
//!
//! `ssh -G` can't do that: it runs the commands of `Match exec`, and does not tell a host's entry from the defaults.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use glob::Pattern;

/// How much the user's entries say about a host. Defaults for all hosts do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Claim {
    None,
    /// An entry has options, such as the user's name, which may be meant for a machine of the cluster.
    Options,
    /// An entry says where the name leads.
    Route,
}

/// The host patterns of each entry, with what it says.
#[derive(Default)]
pub(super) struct OwnEntries {
    entries: Vec<(Vec<String>, Claim)>,
    /// The files that are being read, so that a cycle of `Include` ends.
    open_files: BTreeSet<PathBuf>,
}

impl OwnEntries {
    /// Reads a configuration, and the files that it includes.
    pub(super) fn read(text: &str, home: &Path) -> Self {
        let mut own = Self::default();
        own.add(text, home, Vec::new());
        own
    }

    /// Adds a file, whose first lines apply to the hosts of `patterns`.
    fn add(&mut self, text: &str, home: &Path, mut patterns: Vec<String>) {
        for words in text.trim_start_matches('\u{feff}').lines().map(words) {
            let Some((keyword, values)) = words.split_first() else { continue };
            match keyword.to_ascii_lowercase().as_str() {
                "host" => patterns = values.to_vec(),
                "match" => {
                    let lists = values
                        .windows(2)
                        .filter(|pair| matches!(&*pair[0].to_ascii_lowercase(), "host" | "originalhost"));
                    patterns = lists.flat_map(|pair| pair[1].split(',')).map(str::to_owned).collect();
                }
                "include" => values.iter().for_each(|files| self.include(files, home, &patterns)),
                "hostname" | "proxycommand" | "proxyjump" => {
                    self.entries.push((patterns.clone(), Claim::Route));
                }
                _ => self.entries.push((patterns.clone(), Claim::Options)),
            }
        }
    }

    fn include(&mut self, files: &str, home: &Path, patterns: &[String]) {
        let base = PathBuf::from(Pattern::escape(&home.to_string_lossy()));
        let files =
            files.strip_prefix("~/").map_or_else(|| base.join(".ssh").join(files), |files| base.join(files));
        for file in glob::glob(&files.to_string_lossy()).into_iter().flatten().flatten() {
            if let Ok(text) = fs::read(&file)
                && self.open_files.insert(file.clone())
            {
                self.add(&String::from_utf8_lossy(&text), home, patterns.to_vec());
                self.open_files.remove(&file);
            }
        }
    }

    pub(super) fn claim(&self, host: &str) -> Claim {
        let host = host.to_ascii_lowercase();
        let fits = |pattern: &str| {
            Pattern::new(&pattern.to_ascii_lowercase()).is_ok_and(|pattern| pattern.matches(&host))
        };
        let applying = self.entries.iter().filter(|(patterns, _)| {
            patterns.iter().any(|pattern| pattern != "*" && fits(pattern))
                && !patterns.iter().filter_map(|pattern| pattern.strip_prefix('!')).any(fits)
        });
        applying.map(|(_, claim)| *claim).max().unwrap_or(Claim::None)
    }
}

/// The words of a line, without quotes and without a comment.
fn words(line: &str) -> Vec<String> {
    let mut is_quoted = false;
    let words = line.split(|c: char| {
        is_quoted ^= c == '"';
        !is_quoted && (c.is_whitespace() || c == '=')
    });
    let words = words.filter(|word| !word.is_empty()).take_while(|word| !word.starts_with('#'));
    words.map(|word| word.trim_matches(['"', '\'']).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_found_however_it_is_written() {
        let home = tempfile::tempdir().expect("a directory");
        fs::create_dir_all(home.path().join(".ssh/at work")).expect("a folder");
        let included = "Include \"at work/*\"\nHost nas\nHostName a";
        fs::write(home.path().join(".ssh/at work/hosts"), included).expect("a file");
        for (text, claim) in [
            ("Host a nas\r\n\tHostName a\r\n", Claim::Route),
            ("HOST=\"NAS\"\nproxyjump = a", Claim::Route),
            ("Match user a host b,n?s\nProxyCommand a", Claim::Route),
            ("Include missing \"at work/*\"", Claim::Route),
            ("Include \"~/.ssh/at work/hosts\"", Claim::Route),
            ("Host n*\nUser a\nHost b\nHostName c", Claim::Options),
            ("Host n* !nas\nHostName a", Claim::None),
            ("Host nas2 # nas\nHostName a", Claim::None),
            ("User a\nHost *\nProxyJump b", Claim::None),
        ] {
            assert_eq!(OwnEntries::read(text, home.path()).claim("Nas"), claim, "{text}");
        }
    }
}
