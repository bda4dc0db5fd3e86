//! Checks that `docs/reference/error-codes.md` has an entry for every reason code, and that the
//! codes and messages on that page and the troubleshooting pages exist in the source code.
//!
//! An entry is a list item that starts with a bold label. The label contains one or more codes or
//! messages, each in a code span, and must fit on the first line of the item:
//!
//! ```text
//! - **`first_code`, `a message with ... in it`**: The cause. The fix.
//! ```

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use meetpoint_proto::Code;

use super::{Document, Line, root};

/// Stands for a variable part of a quoted message.
const PLACEHOLDER: &str = "...";
/// Messages that come from the operating system.
const EXTERNAL_MESSAGES: [&str; 2] = ["Address already in use", "Cannot assign requested address"];

/// The page that explains every reason code.
const CODES_PAGE: &str = "docs/reference/error-codes.md";
/// All pages that contain entries.
const PAGES: [&str; 3] =
    [CODES_PAGE, "docs/guides/troubleshooting.md", "addons/manual/cluster-troubleshooting.md"];

/// Returns the codes and messages in the label of an entry, or nothing if the line does not start one.
fn quotes(line: &Line) -> Vec<&str> {
    let Some(entry) = line.text.strip_prefix("- **") else { return Vec::new() };
    let (label, _) = entry.split_once("**:").unwrap_or_else(|| panic!("unterminated label: {}", line.text));
    label.split('`').skip(1).step_by(2).collect()
}

#[test]
fn every_reason_code_is_explained() {
    let page = Document::read(root().join(CODES_PAGE));
    let explained = page.lines.iter().flat_map(quotes).collect::<Vec<_>>();

    let missing = Code::ALL.iter().filter(|code| !explained.contains(&code.as_str())).collect::<Vec<_>>();
    assert!(missing.is_empty(), "{CODES_PAGE} does not explain {missing:?}");
}

/// Appends the Rust code in a directory to `text`. Comment lines are skipped, and string literals
/// that continue on the next line are joined.
fn collect_sources(directory: &Path, text: &mut String) {
    for entry in fs::read_dir(directory).expect("the directory should be readable") {
        let path = entry.expect("the directory entry should be readable").path();
        let is_skipped = path.ends_with("tests") || path.ends_with("target");

        if path.is_dir() && !is_skipped {
            collect_sources(&path, text);
        } else if path.extension() == Some(OsStr::new("rs")) {
            let source = fs::read_to_string(&path).expect("the source file should be readable");
            for line in source.lines().map(str::trim_start).filter(|line| !line.starts_with("//")) {
                match line.strip_suffix('\\') {
                    Some(continued) => text.push_str(continued),
                    None => text.extend([line, "\n"]),
                }
            }
        }
    }
}

/// Returns the quoted codes and messages that do not appear in `sources`, with their locations.
fn unknown_quotes(page: &Document, sources: &str) -> Vec<String> {
    let mut unknown = Vec::new();
    for line in &page.lines {
        for quote in quotes(line) {
            let exists = quote.split(PLACEHOLDER).all(|part| sources.contains(part));
            if !exists && !EXTERNAL_MESSAGES.contains(&quote) {
                unknown.push(format!("{}: {quote}", page.location(line)));
            }
        }
    }
    unknown
}

#[test]
fn quoted_messages_exist() {
    let mut sources = String::new();
    for directory in ["addons", "cli", "common", "sdk", "server"] {
        collect_sources(&root().join(directory), &mut sources);
    }

    let pages = PAGES.map(|path| Document::read(root().join(path)));
    let unknown = pages.iter().flat_map(|page| unknown_quotes(page, &sources)).collect::<Vec<_>>();
    assert!(unknown.is_empty(), "these messages are not in the source code:\n{}", unknown.join("\n"));

    let changed = sources.replace("refusing plain HTTP to", "not using HTTP for");
    let detected = pages.iter().flat_map(|page| unknown_quotes(page, &changed)).count();
    assert_eq!(detected, 1, "a changed message should be detected");
}
