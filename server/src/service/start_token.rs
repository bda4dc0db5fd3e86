//! Registers the join token that a server starts with, and revokes the tokens that it replaces.
//!
//! The token comes from `--join-token`, or otherwise from the data directory. These rules apply:
//!
//! * A new value revokes the old one. Setting `--join-token` also revokes the token in the file.
//! * Omitting `--join-token` revokes nothing, because a variable can go missing by accident.
//! * An upgrade revokes nothing, although older releases have left replaced tokens valid.
//! * A standalone server can return to a replaced value. A replicated server cannot, because it may
//!   just have missed the change.
//!
//! The server warns about every token of an earlier start that these rules leave valid.

use meetpoint_proto::JoinToken;
use meetpoint_proto::access::Attributes;
use meetpoint_proto::id::TokenId;
use serde_json::json;
use sqlx::SqliteConnection;
use tracing::{info, warn};

use super::audit::{Action, Actor, record};
use super::tokens::add;
use super::{Cluster, DEFAULT_CLUSTER, NewToken, Service, ServiceError, TOKEN_OF_START};
use crate::store::credentials::{self, TokenSource};
use crate::store::tokens::{self, TokenRow};
use crate::types::warning::Warning;
use crate::util::clock::UnixMs;

/// The circumstances under which a server starts with a join token.
#[derive(Debug)]
pub(crate) enum StartToken {
    /// The token is in the data directory.
    Stored,
    /// A standalone server is configured with the token.
    Configured,
    /// A replicated server is configured with the token.
    ConfiguredOnReplica {
        /// The tokens that this server was configured with before.
        former: Vec<TokenId>,
        /// The token in the data directory, which all servers share.
        stored: Option<TokenId>,
    },
}

/// The result of registering the token.
#[derive(Debug, Default)]
struct Outcome {
    is_valid: bool,
    replaced: Vec<TokenId>,
    /// The tokens of earlier starts that are still valid.
    leftovers: Vec<TokenId>,
}

impl StartToken {
    const fn source(&self) -> TokenSource {
        match self {
            Self::Stored => TokenSource::File,
            Self::Configured | Self::ConfiguredOnReplica { .. } => TokenSource::Setting,
        }
    }

    /// Returns whether this token replaces another one. `is_new` means it was invalid before.
    fn replaces(&self, is_new: bool, other: TokenId, source: Option<TokenSource>) -> bool {
        match self {
            Self::Stored => source == Some(TokenSource::File),
            Self::Configured => is_new || source.is_some(),
            Self::ConfiguredOnReplica { former, stored } => {
                former.contains(&other) || (is_new && *stored == Some(other))
            }
        }
    }
}

impl Service {
    /// Registers the server's own join token. Returns `false` if that token has been revoked.
    pub(crate) async fn register_start_token(
        &self,
        now: UnixMs,
        token: &JoinToken,
        start: StartToken,
    ) -> Result<bool, ServiceError> {
        let cluster = self.cluster(DEFAULT_CLUSTER)?;
        let row = NewToken::unlimited(TOKEN_OF_START).row(now, token.id(), token.public_key());
        let work = self
            .store
            .write(move |tx| Box::pin(async move { register(tx, now, &cluster, row, &start).await }));
        let Outcome { is_valid, replaced, leftovers } = work.await?;

        for id in replaced {
            info!(
                "join token {id} was replaced and has been revoked; to also remove the nodes that \
                 joined with it, run `meetpoint tokens revoke {id} --with-nodes`"
            );
        }
        for id in &leftovers {
            warn!(
                code = Warning::OldJoinTokens(leftovers.len()).code(),
                "join token {id} from an earlier start is still valid; if new nodes no longer need \
                 it, run `meetpoint tokens revoke {id}`"
            );
        }

        *self.leftover_tokens.lock() = leftovers;
        Ok(is_valid)
    }

    /// Returns whether a token that an operator has created admits new nodes to `default`.
    pub(crate) async fn has_created_join_token(&self, now: UnixMs) -> Result<bool, ServiceError> {
        let cluster = self.cluster(DEFAULT_CLUSTER)?.id;
        let query = credentials::has_created_token(self.store.reads(), cluster, TOKEN_OF_START, now.0);
        Ok(self.store.timed(query).await?)
    }

    /// Returns a warning if join tokens from earlier starts are still valid.
    pub(crate) async fn leftover_token_warning(&self) -> Option<Warning> {
        let leftovers = self.leftover_tokens.lock().clone();

        let mut count = 0;
        for id in leftovers {
            match self.token(DEFAULT_CLUSTER, &id).await {
                Ok(TokenRow { revoked_ms: Some(_), .. }) | Err(ServiceError::UnknownToken) => {}
                Ok(_) | Err(_) => count += 1,
            }
        }

        (count > 0).then_some(Warning::OldJoinTokens(count))
    }
}

async fn register(
    tx: &mut SqliteConnection,
    now: UnixMs,
    cluster: &Cluster,
    row: TokenRow,
    start: &StartToken,
) -> Result<Outcome, ServiceError> {
    let known = tokens::find(&mut *tx, cluster.id, &row.id).await?;
    let was_valid = known.as_ref().is_some_and(|known| known.revoked_ms.is_none());

    let mut outcome = Outcome { is_valid: was_valid, ..Outcome::default() };
    if known.is_none() {
        add(tx, now, &Actor::SERVER, cluster, &row, Attributes::default()).await?;
        outcome.is_valid = true;
    } else if matches!(start, StartToken::Configured)
        && credentials::reinstate(tx, cluster.id, &row.id).await?
    {
        let detail = json!({ "label": row.label, "reinstated": true });
        record(tx, now, &Actor::SERVER, Action::TokenCreate, &target(cluster, row.id), detail).await?;
        outcome.is_valid = true;
    }
    credentials::set_source(tx, cluster.id, &row.id, start.source()).await?;

    let others = credentials::start_tokens(tx, cluster.id, TOKEN_OF_START).await?;
    for (other, source) in others.into_iter().filter(|(other, _)| *other != row.id) {
        // A revoked token replaces nothing, so that an outdated setting cannot lock nodes out.
        if !outcome.is_valid || !start.replaces(!was_valid, other, source) {
            outcome.leftovers.push(other);
            continue;
        }

        tokens::revoke(tx, cluster.id, &other, now.0).await?;
        credentials::set_replaced(tx, cluster.id, &other, true).await?;
        let detail = json!({ "replaced_by": row.id.to_string() });
        record(tx, now, &Actor::SERVER, Action::TokenRevoke, &target(cluster, other), detail).await?;
        outcome.replaced.push(other);
    }

    Ok(outcome)
}

fn target(cluster: &Cluster, id: TokenId) -> String {
    format!("{}/{id}", cluster.name)
}
