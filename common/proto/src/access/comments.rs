//! Support for comments and trailing commas in rule files.

/// Converts JSON with `//` comments, `/* */` comments and trailing commas to standard JSON.
///
/// Each removed byte becomes a space and line breaks are kept, so the line and column of a syntax
/// error also apply to the original text. An unterminated comment is left for the parser to report.
#[must_use]
pub fn strip_comments(text: &[u8]) -> Vec<u8> {
    let mut json = text.to_vec();
    // The position of the last token, if it is a comma that follows a value.
    let mut comma: Option<usize> = None;
    let mut follows_value = false;
    let mut at = 0;

    while let Some(rest @ [first, ..]) = text.get(at..) {
        at += match rest {
            [b'/', b'/', ..] => {
                let len = rest.iter().position(|byte| is_line_break(*byte)).unwrap_or(rest.len());
                blank(&mut json[at..at + len])
            }
            [b'/', b'*', body @ ..] => {
                let Some(len) = body.windows(2).position(|pair| pair == b"*/") else { break };
                blank(&mut json[at..at + len + "/**/".len()])
            }
            _ if first.is_ascii_whitespace() => 1,
            _ => {
                if let (Some(comma), b']' | b'}') = (comma, first) {
                    json[comma] = b' ';
                }
                comma = (*first == b',' && follows_value).then_some(at);
                follows_value = !b"[{,:".contains(first);
                if *first == b'"' { string_len(rest) } else { 1 }
            }
        };
    }
    json
}

/// Overwrites a comment with spaces, and returns its length.
fn blank(comment: &mut [u8]) -> usize {
    for byte in comment.iter_mut().filter(|byte| !is_line_break(**byte)) {
        *byte = b' ';
    }
    comment.len()
}

const fn is_line_break(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

/// Returns the length of the string at the start of `text`, including its quotes.
fn string_len(text: &[u8]) -> usize {
    let mut len = 1;
    while let Some(byte) = text.get(len) {
        len += if *byte == b'\\' { 2 } else { 1 };
        if *byte == b'"' {
            break;
        }
    }
    len
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn parse(text: &str) -> serde_json::Result<Value> {
        serde_json::from_slice(&strip_comments(text.as_bytes()))
    }

    #[test]
    fn comments_and_trailing_commas_are_ignored() {
        let text = "// \"küche\r\n{\"a\": [1, /*/ ] */ 2, // two\n], /**/ } // end";
        assert_eq!(parse(text).unwrap(), json!({"a": [1, 2]}));
    }

    #[test]
    fn syntax_errors_keep_their_position() {
        for (text, position) in [
            ("/* a\nb */ [1, x]", (2, 10)),
            ("[1]\n/* open", (2, 1)),
            ("[,]", (1, 2)),
            ("[1,,]", (1, 4)),
            ("[1/**/2]", (1, 7)),
        ] {
            let error = parse(text).unwrap_err();
            assert_eq!((error.line(), error.column()), position, "{text}");
        }
    }

    proptest! {
        #[test]
        fn the_length_and_all_strings_are_preserved(text in r#"[/*"\\,\]\né ]{0,16}"#) {
            prop_assert_eq!(strip_comments(text.as_bytes()).len(), text.len());

            let json = json!([text, text]).to_string();
            prop_assert_eq!(strip_comments(json.as_bytes()), json.as_bytes());
        }
    }
}
