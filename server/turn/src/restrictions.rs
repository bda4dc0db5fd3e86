//! Rejects authenticated users who have been revoked or have exhausted their quota.
//!
//! Restrictions are checked for requests, not for each relayed packet.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::auth::Credential;
use crate::credentials::SecretId;
use crate::holder::is_node_user;
use crate::response::TurnError;
use crate::user_times::UserTimes;

/// Revoked credentials and exhausted quotas, by user. A node is listed as its [`crate::node_user`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restrictions {
    /// When the user's time-limited credentials were revoked, in milliseconds since 1970. Only those with this issue time or a later
    /// one are accepted ([`crate::Secrets::mint_issued`]).
    pub revoked_unix_ms: UserTimes,
    /// Until when the user's quota is used up, in seconds since 1970.
    pub exhausted_until_unix_s: UserTimes,
}

impl Restrictions {
    /// The error for requests with this credential, if it is refused.
    pub(crate) fn refusal(&self, credential: &Credential, unix_s: u64) -> Option<TurnError> {
        self.refusal_of(credential.named_user()?, credential, unix_s)
    }

    fn refusal_of(&self, user: &str, credential: &Credential, unix_s: u64) -> Option<TurnError> {
        if self.revoked_unix_ms.get(user).is_some_and(|revoked| credential.is_issued_before(*revoked)) {
            return Some(TurnError::Forbidden);
        }
        (unix_s < *self.exhausted_until_unix_s.get(user)?).then_some(TurnError::AllocationQuotaReached)
    }
}

/// The restrictions of each guest, see [`crate::StunServer::restrict_guest`].
#[derive(Clone, Default)]
pub(crate) struct GuestRestrictions(pub(crate) BTreeMap<SecretId, Arc<Restrictions>>);

impl GuestRestrictions {
    /// The error for requests with this credential, if its guest refuses it.
    pub(crate) fn refusal(&self, credential: &Credential, unix_s: u64) -> Option<TurnError> {
        let guest = credential.guest()?;
        let user = credential.named_user()?.split('/').next()?;
        match self.0.get(&guest) {
            Some(known) => known.refusal_of(user, credential, unix_s),
            None if is_node_user(user) => None,
            None => Some(TurnError::Forbidden),
        }
    }
}
