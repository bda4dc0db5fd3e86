//! A lenient reader for the XML that routers produce.
//!
//! Namespace prefixes and attributes are ignored, because they vary between routers. The reader
//! tolerates malformed input, such as an unescaped ampersand in a URL, a mismatched closing tag or
//! a truncated document. Documents are limited to 64 KiB ([`crate::network::http`]).

use quick_xml::Reader;
use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::Event;

/// The maximum nesting depth. A router's description has about ten levels.
const MAX_DEPTH: usize = 64;

/// An element.
#[derive(Debug, Default)]
pub(super) struct Element {
    name: String,
    text: String,
    children: Vec<Element>,
}

impl Element {
    /// The descendants with this name, in document order. A match is not searched for nested matches.
    pub(super) fn all<'a>(&'a self, name: &str) -> Vec<&'a Element> {
        let within = |child: &'a Element| if child.name == name { vec![child] } else { child.all(name) };
        self.children.iter().flat_map(within).collect()
    }

    /// The text of the first descendant with this name that contains only text.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.children.iter().find_map(|child| {
            let is_it = child.name == name && child.children.is_empty();
            if is_it { Some(child.text.trim()) } else { child.text(name) }
        })
    }
}

/// Parses a document into an element that wraps its root. Unreadable parts are omitted.
pub(super) fn parse(document: &str) -> Element {
    let mut reader = Reader::from_str(document);
    let config = reader.config_mut();
    config.allow_dangling_amp = true;
    config.allow_unmatched_ends = true;
    config.check_end_names = false;
    config.expand_empty_elements = true;
    let mut open = vec![Element::default()];
    while let Ok(event) = reader.read_event() {
        let depth = open.len();
        let Some(current) = open.last_mut() else { break };
        match event {
            Event::Start(_) if depth > MAX_DEPTH => break,
            Event::Start(start) => {
                let name = start.local_name().as_ref().to_owned();
                open.push(Element { name, ..Element::default() });
            }
            Event::End(_) => close(&mut open),
            Event::Text(text) => current.text.push_str(&text),
            Event::CData(text) => current.text.push_str(&text),
            Event::GeneralRef(reference) => match reference.resolve_char_ref() {
                Ok(Some(character)) => current.text.push(character),
                _ => current.text.push_str(resolve_predefined_entity(&reference).unwrap_or_default()),
            },
            Event::Eof => break,
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::DocType(_) => {}
        }
    }
    while open.len() > 1 {
        close(&mut open);
    }
    open.pop().unwrap_or_default()
}

/// Puts the innermost open element into the one around it.
fn close(open: &mut Vec<Element>) {
    if open.len() > 1
        && let Some(closed) = open.pop()
        && let Some(parent) = open.last_mut()
    {
        parent.children.push(closed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_are_found_however_they_are_written() {
        for (document, expect) in [
            ("<a>text</a>", Some("text")),
            ("<x:a xmlns:x=\"urn:x\" x:type='string'> text\n</x:a>", Some("text")),
            ("<?xml version=\"1.0\"?><!-- <a>no</a> --><b><a><![CDATA[text]]></a></b>", Some("text")),
            ("<b><a><c/></a></b><a>text</a>", Some("text")),
            ("<a>1 &amp;&#32;&lt;2&gt;</a>", Some("1 & <2>")),
            // Not well-formed.
            ("<b>a & b</b><a>text</a>", Some("text")),
            ("<b>1</c><a>text</a>", Some("text")),
            ("<b><a>text</a>", Some("text")),
            ("</b><a>text", Some("text")),
            ("<a></a>", Some("")),
            ("<a/>", Some("")),
            ("<ab>text</ab>", None),
            ("<a", None),
            ("", None),
        ] {
            assert_eq!(parse(document).text("a"), expect, "{document}");
        }
    }

    #[test]
    fn a_deep_document_is_read_as_far_as_it_is_not_too_deep() {
        let document = format!("<a>text</a>{}<b>deep</b>", "<c>".repeat(20_000));
        let read = parse(&document);
        assert_eq!((read.text("a"), read.text("b")), (Some("text"), None));
    }
}
