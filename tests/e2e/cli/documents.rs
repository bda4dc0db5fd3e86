//! Tests of the documentation: `docs/reference/configuration.md` is generated from the flags (`MEETPOINT_UPDATE=1` writes it),
//! every command line in a document parses, every link has a target, and quoted messages exist.

mod codes;
mod commands;
mod limits;
mod links;
mod reference;

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

/// Large folders that hold none of this project's documents.
const SKIPPED_FOLDERS: [&str; 2] = ["target", "node_modules"];

/// A Markdown file of the repository, without the lines that open and close code blocks.
struct Document {
    path: PathBuf,
    lines: Vec<Line>,
}

/// A line of a document.
struct Line {
    number: usize,
    text: String,
    /// The language of the block, if the line is in a code block.
    code: Option<String>,
}

/// The repository's root.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Every document of the repository, in order.
fn all() -> Vec<Document> {
    let mut found = Vec::new();
    collect(&root(), &mut found);
    found.sort();
    assert!(found.iter().any(|path| path.ends_with("README.md")), "{found:?}");
    found.into_iter().map(Document::read).collect()
}

fn collect(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("a folder of the repository") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
        if path.is_dir() {
            if !name.starts_with('.') && !SKIPPED_FOLDERS.contains(&name) {
                collect(&path, found);
            }
        } else if path.extension() == Some(OsStr::new("md")) {
            found.push(path);
        }
    }
}

impl Document {
    fn read(path: PathBuf) -> Self {
        let text = fs::read_to_string(&path).expect("a readable document");
        let mut code: Option<String> = None;
        let mut lines = Vec::new();
        for (index, line) in text.lines().enumerate() {
            match line.trim_start().strip_prefix("```") {
                Some(_) if code.is_some() => code = None,
                Some(word) => code = Some(word.trim().to_owned()),
                None => lines.push(Line { number: index + 1, text: line.to_owned(), code: code.clone() }),
            }
        }
        assert!(code.is_none(), "{}: a block of code does not end", path.display());
        Self { path, lines }
    }

    /// File and line number, for messages.
    fn location(&self, line: &Line) -> String {
        let path = self.path.strip_prefix(root()).unwrap_or(&self.path);
        format!("{}:{}", path.display(), line.number)
    }
}

impl Line {
    /// The code spans of the line, and the text without them.
    fn spans(&self) -> (Vec<&str>, String) {
        let parts = self.text.split('`').collect::<Vec<_>>();
        let inside = parts.iter().skip(1).step_by(2).copied().collect();
        (inside, parts.into_iter().step_by(2).collect())
    }
}
