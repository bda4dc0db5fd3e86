//! The C API for reading a channel's messages, and its reports about missed messages.

use std::ffi::{CString, c_char};
use std::ptr;
use std::sync::Arc;

use crate::call::free;
use crate::error::c_text;
use crate::ffi::text_or_null;
use crate::member::Member;

/// `meetpoint_message`
pub(crate) struct Message {
    sender: Member,
    /// The content and a terminating zero. Text can contain zeros, so this is not a `CString`.
    terminated: Vec<u8>,
    is_text: bool,
}

impl Message {
    pub(crate) fn new(message: sdk::messages::Message) -> Self {
        Self {
            sender: Member::new(Arc::unwrap_or_clone(message.from)),
            terminated: [&message.data[..], &[0]].concat(),
            is_text: message.data.as_text().is_some(),
        }
    }
}

/// `meetpoint_missed`
pub(crate) struct Missed {
    text: CString,
    member: Member,
    count: u64,
    reason: CString,
}

impl Missed {
    pub(crate) fn new(missed: sdk::messages::Missed) -> Self {
        Self {
            text: c_text(missed.to_string()),
            member: Member::new(Arc::unwrap_or_clone(missed.member)),
            count: missed.count,
            reason: c_text(missed.reason.as_str()),
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_message_sender(message: Option<&Message>) -> Option<&Member> {
    Some(&message?.sender)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_message_data(message: Option<&Message>) -> *const u8 {
    message.map_or(ptr::null(), |message| message.terminated.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_message_length(message: Option<&Message>) -> usize {
    message.map_or(0, |message| message.terminated.len() - 1)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_message_text(message: Option<&Message>) -> *const c_char {
    meetpoint_message_data(message.filter(|message| message.is_text)).cast()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_message_free(message: Option<Box<Message>>) {
    free(message);
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_missed_member(missed: Option<&Missed>) -> Option<&Member> {
    Some(&missed?.member)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_missed_count(missed: Option<&Missed>) -> u64 {
    missed.map_or(0, |missed| missed.count)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_missed_reason(missed: Option<&Missed>) -> *const c_char {
    text_or_null(missed.map(|missed| &missed.reason))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_missed_text(missed: Option<&Missed>) -> *const c_char {
    text_or_null(missed.map(|missed| &missed.text))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_missed_free(missed: Option<Box<Missed>>) {
    free(missed);
}
