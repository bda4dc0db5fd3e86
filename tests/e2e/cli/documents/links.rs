//! Every relative link has an existing file as its target, and every anchor a heading.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::{Document, all, root};

/// The anchors that Markdown viewers derive from the headings of a document.
fn anchors(document: &Document) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let headings = document.lines.iter().filter(|line| line.code.is_none());
    for heading in headings.filter_map(|line| line.text.strip_prefix('#')) {
        let title = heading.trim_start_matches('#').trim();
        let word = title.to_lowercase();
        let kept = word.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        let slug = kept.map(|c| if c == ' ' { '-' } else { c }).collect::<String>();
        // A repeated title gets a number.
        let again = (1..).map(|number| format!("{slug}-{number}"));
        let free = std::iter::once(slug.clone()).chain(again).find(|slug| !found.contains(slug));
        found.extend(free);
    }
    found
}

/// The targets of a line's links.
fn targets(text: &str) -> Vec<&str> {
    let ends = text.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
    ends.map(|(target, _)| target.split_whitespace().next().unwrap_or_default()).collect()
}

fn is_external(target: &str) -> bool {
    ["http://", "https://", "mailto:"].iter().any(|scheme| target.starts_with(scheme))
}

/// The fault of a link, if it has one.
fn broken(from: &Path, target: &str, anchors: &BTreeMap<PathBuf, BTreeSet<String>>) -> Option<String> {
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    let path = if file.is_empty() { from.to_owned() } else { from.parent()?.join(file) };
    let Ok(path) = path.canonicalize() else { return Some("there is no such file".to_owned()) };
    let known = anchors.get(&path);
    let leads = anchor.is_empty() || known.is_some_and(|known| known.contains(anchor));
    (!leads).then(|| format!("no heading makes the anchor {anchor}"))
}

#[test]
fn every_link_has_a_target() {
    let documents = all();
    let canonical = |document: &Document| document.path.canonicalize().expect("it was just read");
    let anchors = documents.iter().map(|document| (canonical(document), anchors(document))).collect();
    let (mut count, mut wrong) = (0, Vec::new());
    for document in &documents {
        for line in document.lines.iter().filter(|line| line.code.is_none()) {
            let (_, prose) = line.spans();
            for target in targets(&prose).into_iter().filter(|target| !is_external(target)) {
                count += 1;
                let why = broken(&document.path, target, &anchors);
                wrong.extend(why.map(|why| format!("{}: {target}: {why}", document.location(line))));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(count > 20, "links are not found: {count}");
}

#[test]
fn each_table_of_contents_lists_every_page() {
    let documents = all();

    for book in ["docs", "addons/manual", "spec"] {
        let directory = root().join(book);
        let summary = std::fs::read_to_string(directory.join("SUMMARY.md")).expect("the table of contents");

        let pages = documents.iter().filter_map(|document| document.path.strip_prefix(&directory).ok());
        let missing = pages
            .filter(|page| *page != Path::new("SUMMARY.md"))
            .filter(|page| !summary.contains(&format!("({})", page.display())))
            .collect::<Vec<_>>();

        assert!(missing.is_empty(), "{book}/SUMMARY.md does not list {missing:?}");
    }
}
