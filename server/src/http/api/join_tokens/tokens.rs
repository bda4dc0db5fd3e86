//! Endpoints for listing, creating and revoking join tokens.

mod query;

use axum::Json;
use axum::extract::State;
use axum::http::header::LOCATION;
use axum::http::{HeaderName, StatusCode};
use meetpoint_proto::TokenScope;
use meetpoint_proto::access::Attributes;
use meetpoint_proto::id::TokenId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::query::OriginQuery;
use crate::http::App;
use crate::http::api::nodes::RemovedNodes;
use crate::http::api::nodes::attributes::{self, Tag};
use crate::http::middleware::extract::{Admin, Body, PageQuery, Path, Query, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::scopes;
use crate::service::api_tokens::VerifiedToken;
use crate::service::{MAX_LABEL_LEN, NewToken};
use crate::store::tokens::{TokenKind, TokenRow};
use crate::types::api_scope::ApiScope;
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// Ten years: longer is as good as for ever.
const MAX_EXPIRES_IN_S: u64 = 10 * 365 * 24 * 60 * 60;
/// More uses than a cluster has nodes are as good as unlimited.
const MAX_USES: u32 = 1_000_000;

/// A request to create a join token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewTokenBody {
    /// A human-readable label of up to 100 printable characters.
    #[serde(default)]
    #[schema(max_length = 100, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$", example = "laptops")]
    label: String,
    /// The kind of client that can join with the token: `node` (the default) or `seed`.
    #[schema(example = "node", pattern = "^(node|seed)$")]
    scope: Option<String>,
    /// A pattern that restricts the names that can be used with this token. `*` matches any
    /// sequence of characters. If omitted, all names are allowed.
    #[schema(
        min_length = 1,
        max_length = 63,
        pattern = r"^[A-Za-z0-9*][A-Za-z0-9._*-]*$",
        example = "web-*"
    )]
    name_pattern: Option<String>,
    /// The token's lifetime in seconds. If omitted, the token never expires.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 315_360_000, example = 86_400)]
    expires_in_s: Option<u64>,
    /// The maximum number of nodes that can join with the token. Unlimited if omitted. A node that
    /// reconnects does not count as another use.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 1_000_000, example = 10)]
    max_uses: Option<u32>,
    /// Whether an operator must approve each new machine that uses this token. Allowed only with
    /// the `node` scope.
    approval: Option<bool>,
    /// The owner to assign to nodes that join with the token. At most 255 characters if all of them
    /// are ASCII, and at most 63 otherwise.
    #[schema(pattern = r"^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$", example = "user-42")]
    owner: Option<String>,
    /// The tags to assign to nodes that join with the token.
    #[serde(default)]
    #[schema(max_items = 16)]
    tags: Vec<Tag>,
}

/// Information about a join token. The secret is not included.
#[derive(Serialize, ToSchema)]
pub(crate) struct TokenView {
    /// The token's public ID, which does not reveal the secret.
    id: String,
    /// A human-readable label.
    label: String,
    /// The kind of client that can join with the token: `node` or `seed`.
    #[schema(example = "node")]
    scope: &'static str,
    /// The kind of token: `plain`, `approval` (an operator must approve new machines) or
    /// `invitation`.
    #[schema(example = "plain")]
    kind: &'static str,
    /// Whether the token belongs to a single invited or approved machine. If so, `label` is the
    /// machine's name.
    machine: bool,
    /// The owner assigned to nodes that join with the token.
    owner: Option<String>,
    /// The tags assigned to nodes that join with the token.
    tags: Vec<String>,
    /// The pattern that names must match. `null` if all names are allowed.
    #[schema(example = "web-*")]
    name_pattern: Option<String>,
    /// The token's state: `active`, `revoked`, `expired` or `used_up`.
    #[schema(example = "active")]
    state: &'static str,
    /// The number of nodes that have joined with the token.
    uses: i64,
    /// The maximum number of nodes that can join with the token. `null` if there is no limit.
    max_uses: Option<i64>,
    /// When the token was created, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
    /// When the token expires, in milliseconds since the Unix epoch. `null` if it never expires.
    expires_unix_ms: Option<i64>,
    /// When the token was revoked, in milliseconds since the Unix epoch. `null` if it has not been
    /// revoked.
    revoked_unix_ms: Option<i64>,
}

/// A newly created join token.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedToken {
    /// Information about the token.
    token: TokenView,
    /// The secret that nodes use to join. The server does not store it, so it cannot be retrieved
    /// later.
    secret: String,
}

/// A page of join tokens.
#[derive(Serialize, ToSchema)]
pub(crate) struct TokenPage {
    /// The join tokens, sorted by ID.
    items: Vec<TokenView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

impl TokenView {
    fn new(row: TokenRow, Attributes { owner, tags }: Attributes, now: UnixMs) -> Self {
        let state = if row.revoked_ms.is_some() {
            "revoked"
        } else if row.expires_ms.is_some_and(|expires_ms| expires_ms <= now.0) {
            "expired"
        } else if row.max_uses.is_some_and(|max_uses| row.uses >= max_uses) {
            "used_up"
        } else {
            "active"
        };
        Self {
            id: row.id.to_string(),
            label: row.label,
            scope: row.scope.as_str(),
            kind: row.kind.as_str(),
            machine: row.came_by.is_some(),
            owner,
            tags,
            name_pattern: row.names.map(|names| names.to_string()),
            state,
            uses: row.uses,
            max_uses: row.max_uses,
            created_unix_ms: row.created_ms,
            expires_unix_ms: row.expires_ms,
            revoked_unix_ms: row.revoked_ms,
        }
    }
}

impl NewTokenBody {
    fn check(self, now: UnixMs, came_by: Option<TokenId>) -> Result<NewToken, Problem> {
        let invalid = |detail: &str| Problem::new(ProblemCode::Invalid, detail);
        if self.label.chars().count() > MAX_LABEL_LEN || self.label.chars().any(char::is_control) {
            return Err(invalid("label: must be at most 100 characters long, with no control characters"));
        }
        let scope = self.scope.as_deref().map(str::parse).transpose();
        let scope = scope.map_err(|error| invalid(&format!("scope: {error}")))?;
        let names = self.name_pattern.as_deref().map(str::parse).transpose();
        let names =
            names.map_err(|error| invalid(&format!("name_pattern: {error} ('*' is also allowed)")))?;
        if let Some(seconds) = self.expires_in_s
            && !(1..=MAX_EXPIRES_IN_S).contains(&seconds)
        {
            return Err(invalid(&format!(
                "expires_in_s: must be between 1 and {MAX_EXPIRES_IN_S} (ten years), got {seconds}; \
                 omit it for a token that never expires"
            )));
        }
        if let Some(uses) = self.max_uses
            && !(1..=MAX_USES).contains(&uses)
        {
            return Err(invalid(&format!(
                "max_uses: must be between 1 and {MAX_USES}, got {uses}; omit it for unlimited uses"
            )));
        }
        let needs_approval = self.approval.unwrap_or_default();
        if needs_approval && scope == Some(TokenScope::Seed) {
            return Err(invalid(
                "approval: cannot be set on a seed token; self-registered seeds always require approval",
            ));
        }
        let lifetime_ms = self.expires_in_s.and_then(|s| i64::try_from(s.saturating_mul(1000)).ok());
        Ok(NewToken {
            label: self.label,
            scope: scope.unwrap_or(TokenScope::Node),
            kind: if needs_approval { TokenKind::Approval } else { TokenKind::Plain },
            names,
            expires_ms: lifetime_ms.map(|lifetime_ms| now.0.saturating_add(lifetime_ms)),
            max_uses: self.max_uses.map(i64::from),
            came_by,
            attributes: attributes::parse(self.owner.as_deref(), &self.tags)?,
        })
    }
}

/// List join tokens
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/join-tokens", tag = "join-tokens", operation_id = "list_join_tokens", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<TokenId>),
    responses(
        (status = OK, body = TokenPage, description = "A page of join tokens")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<TokenId>>,
) -> Result<Json<TokenPage>, Problem> {
    let (after, limit) = page.parse::<TokenId>()?;
    let Page { items: rows, next } = app.service.tokens(&cluster, after, limit).await?;
    let now = UnixMs::now();
    let ids: Vec<&[u8]> = rows.iter().map(|row| row.id.as_bytes().as_slice()).collect();
    let attestations = app.service.attestations(&cluster, &ids).await?;
    let view = |row: TokenRow| {
        let attestation = attestations.of(row.id.as_bytes()).unwrap_or_default();
        TokenView::new(row, attestation.attributes, now)
    };
    Ok(Json(TokenPage { items: rows.into_iter().map(view).collect(), next }))
}

/// Create a join token
///
/// The token's secret is returned only once, in the response to this request.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/join-tokens", tag = "join-tokens", operation_id = "create_join_token", security(("admin" = [])),
    params(OriginQuery),
    request_body = NewTokenBody,
    responses(
        (status = CREATED, body = CreatedToken, description = "The new join token", headers(("Location" = String, description = "The URL path of the new join token")))
    )
)]
pub(crate) async fn create(
    Admin(actor): Admin,
    caller: VerifiedToken,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(OriginQuery { invitation }): Query<OriginQuery>,
    Body(body): Body<NewTokenBody>,
) -> Result<(StatusCode, [(HeaderName, String); 1], Json<CreatedToken>), Problem> {
    let now = UnixMs::now();
    let fingerprint = app.keys.identity.fingerprint();
    let new = body.check(now, invitation.as_deref().map(parse_id).transpose()?)?;
    if new.scope == TokenScope::Seed {
        scopes::require(caller, ApiScope::Seeds, "scope")?;
    }
    scopes::may_attest(caller, &new.attributes)?;
    if let Some(origin) = new.came_by {
        // The new token inherits the invitation's owner and tags.
        scopes::may_attest(caller, &app.service.attestation(&cluster, origin.as_bytes()).await?.attributes)?;
    }
    let (row, token) = app.service.create_token(now, &actor, &cluster, new, fingerprint).await?;
    let location = [(LOCATION, format!("/v1/clusters/{cluster}/join-tokens/{}", row.id))];
    let attributes = app.service.attestation(&cluster, row.id.as_bytes()).await?.attributes;
    let created =
        CreatedToken { token: TokenView::new(row, attributes, now), secret: token.reveal().to_owned() };
    Ok((StatusCode::CREATED, location, Json(created)))
}

/// Get a join token
///
/// The token's secret is not included in the response.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/join-tokens/{id}", tag = "join-tokens", operation_id = "get_join_token", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = TokenView, description = "The join token")
    )
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<Json<TokenView>, Problem> {
    let row = app.service.token(&cluster, &parse_id(&id)?).await?;
    let attributes = app.service.attestation(&cluster, row.id.as_bytes()).await?.attributes;
    Ok(Json(TokenView::new(row, attributes, UnixMs::now())))
}

/// Revoke a join token
///
/// New nodes can no longer join with the token. Nodes that have already joined with it remain
/// members and can still reconnect.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/join-tokens/{id}", tag = "join-tokens", operation_id = "revoke_join_token", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The join token was revoked")
    )
)]
pub(crate) async fn revoke(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.revoke_token(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Revoke a join token and remove its nodes
///
/// All nodes that joined with the token are removed and disconnected. They cannot rejoin until
/// their revocations are lifted. Nodes with a `null` value in their `join_token` field are not
/// affected.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/join-tokens/{id}/nodes", tag = "join-tokens", operation_id = "remove_nodes_of_join_token", security(("admin" = [])),
    responses(
        (status = OK, body = RemovedNodes, description = "The join token was revoked and its nodes were removed")
    )
)]
pub(crate) async fn remove_nodes(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<Json<RemovedNodes>, Problem> {
    let id = parse_id(&id)?;
    let removed = app.service.revoke_token_with_nodes(UnixMs::now(), &actor, &cluster, id).await?;
    Ok(Json(RemovedNodes { removed }))
}

pub(crate) fn parse_id(text: &str) -> Result<TokenId, Problem> {
    text.parse()
        .map_err(|error| Problem::new(ProblemCode::BadTokenId, format!("invalid join token ID: {error}")))
}
