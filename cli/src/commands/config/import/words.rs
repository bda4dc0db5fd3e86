//! Splits a line into words, as a POSIX shell does. The brackets and commas of JSON and YAML lists
//! are removed too, because Dockerfiles and Compose files contain commands in that form.

use std::iter::Peekable;
use std::str::Chars;

/// A word of a command line, without its quotes.
#[derive(Default)]
pub(super) struct Word {
    /// The line number, counted from 1.
    pub(super) line: usize,
    pub(super) text: String,
    /// Whether a shell would replace a part of the word with a variable or a command's output.
    pub(super) is_expanded: bool,
}

/// Returns the words before any comment, or `None` if a quote is not closed.
pub(super) fn split(text: &str, line: usize) -> Option<Vec<Word>> {
    let item = text.strip_prefix("- ").map(str::trim_start);
    if let Some(word) = item.and_then(|item| plain_item(item, line)) {
        return Some(vec![word]);
    }

    // YAML and Compose give these a meaning even inside single quotes, unlike a shell.
    let has_escapes = item.is_some_and(|item| item.contains('$') || item.contains("''"));

    let mut chars = item.unwrap_or(text).chars().peekable();
    let mut words = Vec::new();

    loop {
        while chars.next_if(|c| c.is_whitespace() || matches!(c, '[' | ']' | ',')).is_some() {}
        if chars.peek().is_none_or(|c| *c == '#') {
            return Some(words);
        }

        let mut word = Word { line, text: String::new(), is_expanded: has_escapes };
        word.read(&mut chars, text.trim_end().ends_with([',', ']']))?;
        words.push(word);
    }
}

/// Reads an unquoted YAML list item of the form `--key=value`, whose value can contain spaces.
fn plain_item(item: &str, line: usize) -> Option<Word> {
    let text = item.split(" #").next()?.trim_end();
    let (key, value) = text.strip_prefix("--")?.split_once('=')?;
    if key.contains(' ') {
        return None;
    }

    Some(Word { line, text: text.to_owned(), is_expanded: value.contains('$') })
}

impl Word {
    /// Reads up to the next space. In a list, a comma or a closing bracket also ends the word.
    fn read(&mut self, chars: &mut Peekable<Chars<'_>>, is_list: bool) -> Option<()> {
        while let Some(c) = chars.next_if(|c| !c.is_whitespace()) {
            match c {
                '"' | '\'' => self.read_quoted(chars, c)?,
                '\\' => self.text.extend(chars.next()),
                ',' | ']' if is_list => break,
                '$' if chars.peek() == Some(&'(') => {
                    self.is_expanded = true;
                    self.text.push(c);
                    self.text.extend(chars.by_ref().take_while(|c| *c != ')').chain([')']));
                }
                _ => self.push(c, chars),
            }
        }
        Some(())
    }

    fn read_quoted(&mut self, chars: &mut Peekable<Chars<'_>>, quote: char) -> Option<()> {
        loop {
            match chars.next()? {
                c if c == quote => return Some(()),
                c if quote == '\'' => self.text.push(c),
                '\\' => self.text.push(chars.next_if(|c| "\"\\$`".contains(*c)).unwrap_or('\\')),
                c => self.push(c, chars),
            }
        }
    }

    fn push(&mut self, c: char, rest: &mut Peekable<Chars<'_>>) {
        let is_variable = c == '$' && rest.peek().is_some_and(|c| c.is_alphanumeric() || "_{($".contains(*c));
        self.is_expanded |= is_variable || c == '`';
        self.text.push(c);
    }
}
