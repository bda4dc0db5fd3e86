//! Endpoints for inviting a machine and for checking whether the invitation has been used.

pub(crate) mod address;

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::header::LOCATION;
use axum::http::{HeaderMap, HeaderName, StatusCode};
use meetpoint_proto::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::tokens::parse_id;
use crate::http::App;
use crate::http::api::nodes::attributes::{self, Tag};
use crate::http::middleware::extract::{Admin, Body, Path, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::scopes;
use crate::service::Invitation;
use crate::service::api_tokens::VerifiedToken;
use crate::types::invitation::{Line, Lines, Shell, qr_modules};
use crate::util::clock::UnixMs;

const DEFAULT_EXPIRES_IN_S: u64 = 10 * 60;
/// A day. A machine that comes later is better served by a join token that needs approval.
const MAX_EXPIRES_IN_S: u64 = 24 * 60 * 60;
/// Offers in a line, and the length of each.
const MAX_OFFERS: usize = 16;
const MAX_OFFER_LEN: usize = 256;

/// A request to invite a machine.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewInvitation {
    /// The URL that the invited machine should use to reach the server, as `https://HOST[:PORT]`.
    ///
    /// If omitted, the server uses the first non-loopback address among the following: a seed that
    /// points to this server, the request's `Host` header, and the server's own IP addresses.
    #[schema(example = "https://203.0.113.10:8080")]
    url: Option<String>,
    /// The invitation's lifetime in seconds. Defaults to 600 (ten minutes).
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 86_400, example = 600)]
    expires_in_s: Option<u64>,
    /// The services that the machine should offer once Meetpoint is installed. Each has the form
    /// `NAME=ADDRESS`, as in `meetpoint up --offer`.
    #[serde(default)]
    #[schema(max_items = 16)]
    offers: Vec<String>,
    /// The owner to assign to the machine. At most 255 characters if all of them are ASCII, and at
    /// most 63 otherwise.
    #[schema(pattern = r"^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$", example = "user-42")]
    owner: Option<String>,
    /// The tags to assign to the machine.
    #[serde(default)]
    #[schema(max_items = 16)]
    tags: Vec<Tag>,
}

/// Information about an invitation. The secret is not included.
#[derive(Serialize, ToSchema)]
pub(crate) struct InvitationView {
    /// The invitation's ID. An invitation is a kind of join token, so this is also a join token ID.
    id: String,
    /// The invitation's state: `open`, `used`, `withdrawn` or `expired`.
    #[schema(example = "open")]
    state: &'static str,
    /// When the invitation was created, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
    /// When the invitation expires, in milliseconds since the Unix epoch.
    expires_unix_ms: Option<i64>,
    /// The name of the machine that used the invitation, if any.
    machine: Option<String>,
    /// The ID of the join token that was registered for the machine when it used the invitation.
    join_token: Option<String>,
}

/// A command to run on the invited machine. It contains the invitation's secret.
#[derive(Serialize, ToSchema)]
pub(crate) struct LineView {
    /// The command line.
    line: String,
    /// The command line encoded as a QR code, without the quiet zone. Each string is one row, where
    /// `1` is a dark module and `0` is a light module. `null` if the command is too long for a QR
    /// code.
    qr: Option<Vec<String>>,
}

/// A newly created invitation. The secret and the commands cannot be retrieved later.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedInvitation {
    /// Information about the invitation.
    invitation: InvitationView,
    /// The invitation's secret, for use with `meetpoint login --invitation`.
    secret: String,
    /// The server URL that the commands use.
    url: String,
    /// The command that logs in on a machine where Meetpoint is already installed.
    login: LineView,
    /// The command that installs Meetpoint on Linux or macOS and then logs in.
    install: LineView,
    /// The command that installs Meetpoint on Windows and then logs in.
    install_powershell: LineView,
}

impl InvitationView {
    fn new(Invitation { token, used_by }: Invitation, now: UnixMs) -> Self {
        let state = if token.uses > 0 {
            "used"
        } else if token.revoked_ms.is_some() {
            "withdrawn"
        } else if token.expires_ms.is_some_and(|expires_ms| expires_ms <= now.0) {
            "expired"
        } else {
            "open"
        };
        let (join_token, machine) = used_by.map(|(id, label)| (id.to_string(), label)).unzip();
        let (created_unix_ms, expires_unix_ms) = (token.created_ms, token.expires_ms);
        Self { id: token.id.to_string(), state, created_unix_ms, expires_unix_ms, machine, join_token }
    }
}

impl From<Line> for LineView {
    fn from(line: Line) -> Self {
        let row = |row: Vec<bool>| row.into_iter().map(|is_dark| if is_dark { '1' } else { '0' }).collect();
        let line = line.text();
        Self { qr: qr_modules(&line).map(|rows| rows.into_iter().map(row).collect()), line }
    }
}

impl NewInvitation {
    /// Checks lifetime and offers, and returns the lifetime.
    fn check(&self) -> Result<Duration, Problem> {
        let invalid = |detail: &str| Err(Problem::new(ProblemCode::Invalid, detail));
        let seconds = self.expires_in_s.unwrap_or(DEFAULT_EXPIRES_IN_S);
        if !(1..=MAX_EXPIRES_IN_S).contains(&seconds) {
            return invalid(&format!(
                "expires_in_s: must be between 1 and {MAX_EXPIRES_IN_S} (one day), got {seconds}"
            ));
        }
        if self.offers.len() > MAX_OFFERS || !self.offers.iter().all(|offer| is_offer(offer)) {
            return invalid(
                "offers: expected at most 16 entries of the form NAME=ADDRESS (such as ssh=22); \
                 each entry must be at most 256 ASCII characters long, with no spaces",
            );
        }
        Ok(Duration::from_secs(seconds))
    }
}

/// Whether the text has the form of an offer. The invited machine checks the address.
fn is_offer(text: &str) -> bool {
    let has_parts = |(name, address): (&str, &str)| name.parse::<NodeName>().is_ok() && !address.is_empty();
    text.len() <= MAX_OFFER_LEN
        && text.bytes().all(|byte| byte.is_ascii_graphic())
        && text.split_once('=').is_some_and(has_parts)
}

/// Invite a machine
///
/// Returns commands to run on the invited machine. An invitation can be used by one machine, which
/// then receives its own join token. To withdraw an invitation, revoke it as you would a join
/// token, using the invitation's ID.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/invitations", tag = "join-tokens", operation_id = "create_invitation", security(("admin" = [])),
    request_body = NewInvitation,
    responses(
        (status = CREATED, body = CreatedInvitation, description = "The new invitation", headers(("Location" = String, description = "The URL path of the new invitation")))
    )
)]
pub(crate) async fn create(
    Admin(actor): Admin,
    caller: VerifiedToken,
    State(app): State<App>,
    Path(cluster): Path<String>,
    headers: HeaderMap,
    Body(body): Body<NewInvitation>,
) -> Result<(StatusCode, [(HeaderName, String); 1], Json<CreatedInvitation>), Problem> {
    let lifetime = body.check()?;
    let attributes = attributes::parse(body.owner.as_deref(), &body.tags)?;
    scopes::may_attest(caller, &attributes)?;
    let cluster = app.service.cluster(&cluster)?;
    let fingerprint = app.keys.identity.fingerprint();
    let server = address::find(&app, &cluster, body.url.as_deref(), &headers, fingerprint).await?;
    let (now, cluster, url) = (UnixMs::now(), cluster.name.as_str(), server.url.clone());
    let (invitation, secret) =
        app.service.invite(now, &actor, cluster, lifetime, attributes, fingerprint).await?;
    let lines = Lines::new(server, &secret, cluster, body.offers);
    let location = [(LOCATION, format!("/v1/clusters/{cluster}/invitations/{}", invitation.token.id))];
    let created = CreatedInvitation {
        invitation: InvitationView::new(invitation, now),
        url,
        secret: secret.reveal().to_owned(),
        login: lines.login().into(),
        install: lines.install(Shell::Sh).into(),
        install_powershell: lines.install(Shell::Powershell).into(),
    };
    Ok((StatusCode::CREATED, location, Json(created)))
}

/// Get an invitation
///
/// The response shows whether the invitation has been used, and by which machine.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/invitations/{id}", tag = "join-tokens", operation_id = "get_invitation", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = InvitationView, description = "The invitation")
    )
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<Json<InvitationView>, Problem> {
    let invitation = app.service.invitation(&cluster, &parse_id(&id)?).await?;
    Ok(Json(InvitationView::new(invitation, UnixMs::now())))
}
