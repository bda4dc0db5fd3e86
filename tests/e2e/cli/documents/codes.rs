//! `docs/guides/troubleshooting.md` explains every reason code, and the messages that it quotes exist in the sources.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use meetpoint_proto::Code;

use super::{Document, root};

/// The header of the tables whose rows begin with a quoted message.
const MESSAGE_TABLE_HEADER: &str = "| message ";
/// Messages of the system or of libraries.
const EXTERNAL_MESSAGES: [&str; 3] =
    ["Connection refused", "Address already in use", "Cannot assign requested address"];

fn page() -> Document {
    Document::read(root().join("docs/guides/troubleshooting.md"))
}

#[test]
fn every_reason_code_is_explained() {
    let page = page();
    let rows = page.lines.iter().filter(|line| line.text.starts_with("| `"));
    let named = rows.flat_map(|row| row.spans().0).collect::<Vec<_>>();
    let missing = Code::ALL.iter().filter(|code| !named.contains(&code.as_str())).collect::<Vec<_>>();
    assert!(missing.is_empty(), "docs/guides/troubleshooting.md does not explain {missing:?}");
}

/// Collects the text of the sources. Strings that continue in the next line are joined.
fn sources(folder: &Path, text: &mut String) {
    for entry in fs::read_dir(folder).expect("a folder of the repository") {
        let path = entry.expect("an entry").path();
        let is_own = path.ends_with("documents") || path.ends_with("tests") || path.ends_with("target");
        if path.is_dir() && !is_own {
            sources(&path, text);
        } else if path.extension() == Some(OsStr::new("rs")) {
            let source = fs::read_to_string(&path).expect("a readable source");
            text.extend(source.split("\\\n").map(str::trim_start));
        }
    }
}

/// The quoted messages that the sources do not contain.
fn unknown_quotes(page: &Document, sources: &str) -> Vec<String> {
    let mut quotes = false;
    let mut found = Vec::new();
    for line in &page.lines {
        quotes = line.text.starts_with('|') && (quotes || line.text.starts_with(MESSAGE_TABLE_HEADER));
        let cell = line.text.split(" | ").next().filter(|cell| quotes && cell.starts_with("| `"));
        let Some((quoted, _)) = cell.and_then(|cell| cell.strip_prefix("| `")?.split_once('`')) else {
            continue;
        };
        if !EXTERNAL_MESSAGES.contains(&quoted) && !sources.contains(quoted) {
            found.push(format!("{}: {quoted}", page.location(line)));
        }
    }
    found
}

#[test]
fn quoted_messages_exist() {
    let mut text = String::new();
    for folder in ["addons", "cli", "common", "sdk", "server"] {
        sources(&root().join(folder), &mut text);
    }
    let unknown = unknown_quotes(&page(), &text);
    assert!(unknown.is_empty(), "no source contains this message:\n{}", unknown.join("\n"));
    let changed = text.replace("refusing plain HTTP to", "not by HTTP to");
    assert_eq!(unknown_quotes(&page(), &changed).len(), 1, "a changed message is found");
}
