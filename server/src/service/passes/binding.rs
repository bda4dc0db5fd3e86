//! Checks that a pass (JWT) belongs to the node that presents it.
//!
//! A pass normally contains the node's ID. However, a refreshed ID token should not have a nonce
//! (OpenID Connect Core, section 12.2). The server therefore remembers the login with which a node
//! has proven its nonce, and accepts further tokens of that login from that node only.

use meetpoint_proto::NodeId;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Verified, bad};
use crate::service::{Service, ServiceError};
use crate::store::StoreError;
use crate::store::logins::{self, Login};
use crate::util::clock::UnixMs;

/// How long a node may be offline before it has to log in again. This is 30 days.
const LOGIN_LIFETIME_MS: i64 = 30 * 24 * 3_600_000;
/// The number of nodes per user for which a login is remembered.
const MAX_LOGINS_PER_USER: u32 = 256;

impl Verified<'_> {
    /// Returns the login that an ID token belongs to, or `None` for other passes.
    fn login(&self) -> Option<Login> {
        let payload = &self.jwt.claims.payload;
        if self.mapping.node != "nonce" || payload["sub"].is_null() {
            return None;
        }

        let session = if payload["sid"].is_null() { &payload["auth_time"] } else { &payload["sid"] };
        let digest = |value: Value| -> [u8; 32] { Sha256::digest(value.to_string()).into() };
        Some(Login {
            user: digest(json!([self.jwt.claims.iss, payload["sub"]])),
            session: digest(json!([self.audience, session])),
        })
    }
}

impl Service {
    /// Checks a pass of a node that has proven possession of its key.
    pub(super) async fn check_binding(
        &self,
        now: UnixMs,
        pass: &Verified<'_>,
        node: NodeId,
    ) -> Result<(), ServiceError> {
        if pass.reader().node() == Some(node) {
            return Ok(());
        }

        // A logout token has no nonce either, but is marked by its `events` claim.
        let payload = &pass.jwt.claims.payload;
        if payload["nonce"].is_null()
            && payload["events"].is_null()
            && let Some(login) = pass.login()
            && logins::has_used(self.store.reads(), pass.cluster, node, login, now.0 - LOGIN_LIFETIME_MS)
                .await?
        {
            return Ok(());
        }
        Err(bad(pass.reader().binding_error(&format!("this node's ID ({node})"))))
    }

    /// Records the login of a pass that has passed [`Self::check_binding`]. The write is queued
    /// ahead of the join or renewal, so it is committed before the node receives a response.
    pub(super) fn remember_login(&self, now: UnixMs, pass: &Verified<'_>, node: NodeId) {
        let Some(login) = pass.login().filter(|_| !self.is_leaderless) else { return };
        let cluster = pass.cluster;

        self.store.post::<(), StoreError, _>(move |tx| {
            Box::pin(async move {
                logins::prune(tx, now.0 - LOGIN_LIFETIME_MS).await?;
                logins::put(tx, cluster, node, login, now.0, MAX_LOGINS_PER_USER).await
            })
        });
    }
}
