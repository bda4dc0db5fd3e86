//! REST: the deliveries of notifications, and a test of their channels.
//!
//! Both need the admin token, because errors quote the receivers, which may repeat a secret of the request.

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::config::{Channel, ChannelKind};
use super::notifier::{Delivery, DeliveryState};
use crate::http::App;
use crate::http::middleware::boxed_handler::routes;
use crate::http::middleware::extract::Admin;
use crate::http::middleware::problem::Problem;
use crate::http::middleware::route_groups::Routes;
use crate::service::Action;
use crate::util::clock::UnixMs;

pub(crate) fn routes() -> Routes {
    let api = OpenApiRouter::new().routes(routes!(list));
    let slow = OpenApiRouter::new().routes(routes!(test));
    Routes { api, slow, ..Routes::default() }
}

/// The notification channels and their recent deliveries.
#[derive(Serialize, ToSchema)]
struct NotificationsView {
    /// The configured channels.
    channels: Vec<ChannelView>,
    /// All pending deliveries and the 100 most recently finished ones, newest first.
    deliveries: Vec<DeliveryView>,
}

/// A notification channel.
#[derive(Serialize, ToSchema)]
struct ChannelView {
    /// The channel type.
    channel: ChannelKind,
    /// Where notifications are sent. Depending on the channel, this is the origin of the URL, the
    /// email recipients, or the path of the executable.
    receiver: String,
}

/// The delivery of one notification over one channel.
#[derive(Serialize, ToSchema)]
struct DeliveryView {
    /// The notification ID, which is the same for all channels.
    id: String,
    /// The notification type, such as `node.offline`.
    #[serde(rename = "type")]
    kind: String,
    /// The notification title.
    title: String,
    /// The channel type.
    channel: ChannelKind,
    /// The delivery state. `unconfirmed` means that the notification was sent but not acknowledged.
    /// It may have arrived, so it is not sent again.
    state: DeliveryState,
    /// The number of completed delivery attempts.
    attempts: u32,
    /// When the notification was created, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
    /// When the next attempt is due, in milliseconds since the Unix epoch. It is `null` unless the
    /// state is `waiting`. Earlier deliveries on the same channel are sent first.
    due_unix_ms: Option<i64>,
    /// The error from the most recent attempt, if it failed.
    error: Option<String>,
}

/// The results of sending a test notification.
#[derive(Serialize, ToSchema)]
struct ChannelTestList {
    /// One result for each configured channel.
    items: Vec<ChannelTest>,
}

/// The result of sending a test notification over one channel.
#[derive(Serialize, ToSchema)]
struct ChannelTest {
    /// The channel type.
    channel: ChannelKind,
    /// Where notifications are sent. Depending on the channel, this is the origin of the URL, the
    /// email recipients, or the path of the executable.
    receiver: String,
    /// The error message, or `null` if the notification was delivered.
    error: Option<String>,
}

/// List notification channels and recent deliveries
///
/// Failed deliveries include an error message.
#[utoipa::path(
    get, path = "/v1/notifications", tag = "status", operation_id = "list_notifications", security(("admin" = [])),
    responses((status = OK, body = NotificationsView, description = "The channels and deliveries"))
)]
async fn list(_: Admin, State(app): State<App>) -> Json<NotificationsView> {
    let view = |channel: &Channel| ChannelView { channel: channel.kind(), receiver: channel.receiver() };
    Json(NotificationsView {
        channels: app.notifier().settings().channels.iter().map(view).collect(),
        deliveries: app.notifier().deliveries().into_iter().map(DeliveryView::from).collect(),
    })
}

/// Send a test notification over every channel
///
/// The server makes one attempt per channel and waits up to 25 seconds for the results.
#[utoipa::path(
    post, path = "/v1/notifications/test", tag = "status", operation_id = "test_notifications", security(("admin" = [])),
    responses((status = OK, body = ChannelTestList, description = "The result for each channel"))
)]
async fn test(Admin(actor): Admin, State(app): State<App>) -> Result<Json<ChannelTestList>, Problem> {
    let now = UnixMs::now();
    app.service.note(now, actor, Action::NotificationTest, "server".to_owned(), json!({})).await?;
    let items = app.notifier().test(now).await?.into_iter().map(|(channel, outcome)| ChannelTest {
        channel: channel.kind(),
        receiver: channel.receiver(),
        error: outcome.err().map(|failure| failure.for_admin()),
    });
    Ok(Json(ChannelTestList { items: items.collect() }))
}

impl From<Delivery> for DeliveryView {
    fn from(delivery: Delivery) -> Self {
        let Delivery { channel, notification, state, attempts, created_ms, due_ms, error } = delivery;
        Self {
            id: notification.id,
            kind: notification.kind,
            title: notification.title,
            channel,
            state,
            attempts,
            created_unix_ms: created_ms,
            due_unix_ms: (state == DeliveryState::Waiting).then_some(due_ms),
            error,
        }
    }
}
