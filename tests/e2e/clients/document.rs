//! Generates and checks the result tables in `contributing/conformance.md`.
//!
//! Each table is the entire content of its section. The other sections are written by hand.

use std::fmt;
use std::fs::File;
use std::path::Path;

/// If this environment variable is set, the tests update the document instead of checking it.
const UPDATE_VARIABLE: &str = "MEETPOINT_UPDATE";

/// The result of one test case.
#[derive(Debug, Clone)]
pub(crate) enum Outcome {
    /// The client and the server behaved as the standards require.
    Passes,
    /// The test failed. The message is left out of the document because it can vary between runs.
    Fails(String),
    /// The test was skipped for the given reason.
    DoesNotApply(&'static str),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passes => f.write_str("Pass"),
            Self::Fails(_) => f.write_str("**Fail**"),
            Self::DoesNotApply(reason) => write!(f, "Skipped ({reason})"),
        }
    }
}

/// The results for one client, as a Markdown table.
pub(crate) struct Table {
    /// The heading of the section that contains this table.
    title: &'static str,
    text: String,
    failures: Vec<String>,
}

impl Table {
    pub(crate) fn new(title: &'static str, columns: &[&str]) -> Self {
        let mut table = Self { title, text: String::new(), failures: Vec::new() };
        table.line(columns.iter().copied().chain(["Result"]));
        table.line(columns.iter().copied().chain(["Result"]).map(|_| "---"));
        table
    }

    /// Adds a row, and prints it immediately to show progress during a long run.
    pub(crate) fn row(&mut self, cells: &[&str], outcome: &Outcome) {
        let name = cells.join(" | ");
        println!("{name} | {outcome}");
        if let Outcome::Fails(why) = outcome {
            println!("    {why}");
            self.failures.push(format!("{name}: {why}"));
        }
        let outcome = outcome.to_string();
        self.line(cells.iter().copied().chain([outcome.as_str()]));
    }

    fn line<'a>(&mut self, cells: impl Iterator<Item = &'a str>) {
        let cells: Vec<&str> = cells.collect();
        self.text += &format!("| {} |\n", cells.join(" | "));
    }

    /// Checks that the document contains this table, or updates it if `MEETPOINT_UPDATE` is set.
    ///
    /// # Panics
    /// Panics if the table differs from the one in the document.
    pub(crate) fn hold(&self) {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../contributing/conformance.md");
        // Tests in several processes may update the file concurrently.
        let lock = File::open(&path).expect("contributing/conformance.md");
        lock.lock().expect("failed to lock the document");

        let document = std::fs::read_to_string(&path).expect("contributing/conformance.md");
        let heading = format!("\n## {}\n", self.title);
        let section = format!("\n{}", self.text);
        let start = document.find(&heading).expect("section heading not found") + heading.len();
        let end = document[start..].find("\n## ").map_or(document.len(), |at| start + at);
        if std::env::var_os(UPDATE_VARIABLE).is_some() {
            let written = format!("{}{}{}", &document[..start], section, &document[end..]);
            return std::fs::write(&path, written).expect("failed to write contributing/conformance.md");
        }
        assert!(
            document[start..end] == section,
            "the section \"{}\" of contributing/conformance.md does not match the test results:\n{}\n{}\n\
             to accept these results, run:\n    \
             {UPDATE_VARIABLE}=1 cargo test --features privileged-tests --test privileged clients::",
            self.title,
            self.text,
            self.failures.join("\n")
        );
    }
}
