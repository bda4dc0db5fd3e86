//! Query parameters for the audit log endpoint.

use meetpoint_proto::number::unix_ms;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};

use crate::http::middleware::extract::PageQuery;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::Action;
use crate::store::audit::AuditFilter;
use crate::types::audit_chain::AuditHead;

/// Pagination and filter parameters for listing audit log entries.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct AuditQuery {
    /// The maximum number of entries to return.
    #[param(minimum = 1, maximum = 500, default = 100)]
    limit: Option<u32>,
    /// The `next` cursor from the previous page, or the sequence number of the entry to start
    /// after. Omit it to get the first page. If you use the form `SEQ:HASH`, the request fails when
    /// that entry has since been replaced by restoring a backup.
    #[param(pattern = "^[0-9]{1,19}(:[0-9a-f]{64})?$")]
    after: Option<String>,
    /// Return only entries with this action.
    #[param(schema_with = action_schema)]
    action: Option<String>,
    /// Return only entries recorded at or after this time, in milliseconds since the Unix epoch.
    since_unix_ms: Option<i64>,
    /// Return only entries recorded before this time, in milliseconds since the Unix epoch.
    until_unix_ms: Option<i64>,
}

impl AuditQuery {
    /// The entry before the page, if `after` has its hash.
    pub(super) fn anchor(&self) -> Option<AuditHead> {
        self.after.as_deref()?.parse().ok()
    }

    /// The page asked for.
    pub(super) fn page(self) -> PageQuery {
        PageQuery::new(self.limit, self.anchor().map(|anchor| anchor.seq.to_string()).or(self.after))
    }

    /// The entries asked for.
    pub(super) fn filter(&self) -> Result<AuditFilter, Problem> {
        Ok(AuditFilter {
            action: self.action.as_deref().map(known_action).transpose()?,
            since_ms: in_ms("since_unix_ms", self.since_unix_ms)?,
            until_ms: in_ms("until_unix_ms", self.until_unix_ms)?,
        })
    }
}

fn in_ms(name: &str, time: Option<i64>) -> Result<Option<i64>, Problem> {
    let checked = time.and_then(|time| u64::try_from(time).ok()).map(unix_ms).transpose();
    checked.map_err(|error| Problem::new(ProblemCode::BadQuery, format!("{name}: {error}")))?;
    Ok(time)
}

fn action_schema() -> Object {
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(Action::WORDS.iter().copied())).build()
}

fn known_action(word: &str) -> Result<&'static str, Problem> {
    let known = Action::WORDS.iter().find(|known| **known == word);
    known.copied().ok_or_else(|| {
        let detail = format!("action: unknown action {word:?}; expected one of {}", Action::WORDS.join(", "));
        Problem::new(ProblemCode::BadQuery, detail)
    })
}
