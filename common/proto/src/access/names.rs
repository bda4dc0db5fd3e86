//! Validation of room names and tags.
//!
//! Both are free text, because they come from titles that users type and from the groups of
//! identity providers. They are compared byte by byte, without case folding or normalization.

use thiserror::Error;

use super::pattern::Pattern;

/// The maximum length of a room name.
pub const MAX_ROOM_NAME_BYTES: usize = MAX_BYTES;
/// The maximum length of a tag.
pub const MAX_TAG_BYTES: usize = MAX_BYTES;
const MAX_BYTES: usize = 255;

/// The reason why a room name or a tag is invalid.
///
/// The message omits the text itself, so it is safe to log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("{what} {fault}; use 1 to {MAX_BYTES} bytes of text without control characters")]
pub struct InvalidName {
    what: &'static str,
    fault: Fault,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
enum Fault {
    #[error("is empty")]
    Empty,
    #[error("is {0} bytes long")]
    TooLong(usize),
    #[error("contains the control character U+{0:04X}")]
    Control(u32),
}

/// Validates the name of a room.
///
/// # Errors
///
/// Fails if the name is empty, exceeds [`MAX_ROOM_NAME_BYTES`] or contains a control character.
pub fn check_room_name(name: &str) -> Result<(), InvalidName> {
    check("room name", name)
}

/// Validates a room in a pass or a rule, where a trailing `*` is a wildcard and a trailing `\*`
/// is a literal asterisk.
///
/// # Errors
///
/// Fails if the pattern cannot match any valid room name.
pub fn check_room_pattern(pattern: &str) -> Result<(), InvalidName> {
    match Pattern::new(pattern) {
        Pattern::Prefix("") => Ok(()),
        Pattern::Prefix(prefix) => check_room_name(prefix),
        Pattern::Exact(name) => check_room_name(&name),
    }
}

/// Validates a tag.
///
/// # Errors
///
/// Fails if the tag is empty, exceeds [`MAX_TAG_BYTES`] or contains a control character.
pub fn check_tag(tag: &str) -> Result<(), InvalidName> {
    check("tag", tag)
}

fn check(what: &'static str, text: &str) -> Result<(), InvalidName> {
    let fault = match text.len() {
        0 => Some(Fault::Empty),
        1..=MAX_BYTES => text.chars().find(|c| c.is_control()).map(|c| Fault::Control(c.into())),
        len => Some(Fault::TooLong(len)),
    };
    fault.map_or(Ok(()), |fault| Err(InvalidName { what, fault }))
}
