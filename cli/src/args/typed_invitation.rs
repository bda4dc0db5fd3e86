//! Parser for invitations entered on the command line, in either short or full form.

use std::str::FromStr;

use meetpoint_proto::JoinToken;
use meetpoint_proto::token::ShortToken;

/// An invitation, as people type it.
#[derive(Debug, Clone)]
pub(crate) enum TypedInvitation {
    /// The short form, of 32 characters.
    Short(ShortToken),
    /// The whole token, which earlier releases print.
    Whole(JoinToken),
}

impl FromStr for TypedInvitation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let whole = text.parse::<JoinToken>().ok().filter(|token| token.fingerprint().is_some());
        let typed = whole.map(Self::Whole).or_else(|| text.parse().ok().map(Self::Short));
        typed.ok_or_else(|| {
            "the invitation is incomplete or mistyped; copy the whole line printed by `meetpoint invite`"
                .to_owned()
        })
    }
}
