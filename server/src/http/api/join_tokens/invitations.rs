//! REST: invites a machine, and shows whether it has come.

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

/// A new invitation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewInvitation {
    /// The URL at which the other machine reaches the server: `https://HOST[:PORT]`. If absent: that of a seed that is this server, else
    /// the request's host, else an address of the server's machine; never a loopback address.
    #[schema(example = "https://203.0.113.10:8080")]
    url: Option<String>,
    /// The invitation's lifetime in seconds; ten minutes if absent.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 86_400, example = 600)]
    expires_in_s: Option<u64>,
    /// Services that the machine offers once the program is installed, each `NAME=ADDRESS` as for `meetpoint up --offer`.
    #[serde(default)]
    #[schema(max_items = 16)]
    offers: Vec<String>,
    /// The owner of the machine: at most 255 ASCII characters, or 63 of any kind.
    #[schema(pattern = r"^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$", example = "user-42")]
    owner: Option<String>,
    /// The tags of the machine.
    #[serde(default)]
    #[schema(max_items = 16)]
    tags: Vec<Tag>,
}

/// An invitation, without its secret.
#[derive(Serialize, ToSchema)]
pub(crate) struct InvitationView {
    /// The invitation's id, which is also its id as a join token.
    id: String,
    /// `open`, `used`, `withdrawn` or `expired`.
    #[schema(example = "open")]
    state: &'static str,
    /// When the invitation was made.
    created_unix_ms: i64,
    /// When the invitation expires.
    expires_unix_ms: Option<i64>,
    /// The name of the machine that has used it.
    machine: Option<String>,
    /// The id of that machine's own join token.
    join_token: Option<String>,
}

/// A command line that contains an invitation.
#[derive(Serialize, ToSchema)]
pub(crate) struct LineView {
    /// The text.
    line: String,
    /// The text as a QR code without its quiet zone: a string for each row, in which `1` is a dark module and `0` a light one. `null` if
    /// the text is too long for a code.
    qr: Option<Vec<String>>,
}

/// An invitation that was just made. Its lines are shown here only.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedInvitation {
    /// The invitation's public half.
    invitation: InvitationView,
    /// The invitation itself, for `meetpoint login --invitation`.
    secret: String,
    /// The server's URL in the lines.
    url: String,
    /// For a machine that has the program.
    login: LineView,
    /// Installs the program on Linux or macOS, and logs in.
    install: LineView,
    /// Installs the program on Windows, and logs in.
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
            return invalid("expires_in_s: from 1 to 86400 (a day)");
        }
        if self.offers.len() > MAX_OFFERS || !self.offers.iter().all(|offer| is_offer(offer)) {
            return invalid(
                "offers: at most 16 of the form NAME=ADDRESS, such as ssh=22, in ASCII without spaces",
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

/// Invites one machine, and returns the lines to paste there.
///
/// The machine gets a join token of its own. To withdraw the invitation, revoke the join token with its id.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/invitations", tag = "join-tokens", operation_id = "create_invitation", security(("admin" = [])),
    request_body = NewInvitation,
    responses(
        (status = CREATED, body = CreatedInvitation, description = "The new invitation", headers(("Location" = String, description = "The invitation's path")))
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

/// Shows whether an invitation was used, and by which machine.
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
