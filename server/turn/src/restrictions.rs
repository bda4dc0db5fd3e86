//! The users whom the relay refuses although their credentials are genuine. Requests are checked, and packets are not.

use std::collections::BTreeMap;

use crate::auth::Credential;
use crate::response::TurnError;

/// Revoked credentials and exhausted quotas, by user. They do not apply to nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restrictions {
    /// When the user's time-limited credentials were revoked, in milliseconds since 1970. Only those with this issue time or a later
    /// one are accepted ([`crate::Secrets::mint_issued`]).
    pub revoked_unix_ms: BTreeMap<String, u64>,
    /// Until when the user's quota is used up, in seconds since 1970.
    pub exhausted_until_unix_s: BTreeMap<String, u64>,
}

impl Restrictions {
    /// The error for requests with this credential, if it is refused.
    pub(crate) fn refusal(&self, credential: &Credential, unix_s: u64) -> Option<TurnError> {
        let user = credential.account()?;
        if self.revoked_unix_ms.get(user).is_some_and(|revoked| credential.is_issued_before(*revoked)) {
            return Some(TurnError::Forbidden);
        }
        (unix_s < *self.exhausted_until_unix_s.get(user)?).then_some(TurnError::AllocationQuotaReached)
    }
}
