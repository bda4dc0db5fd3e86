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

/// The channels, and their deliveries.
#[derive(Serialize, ToSchema)]
struct NotificationsView {
    /// The configured channels.
    channels: Vec<ChannelView>,
    /// The deliveries that wait, and the last 100 that have ended. Newest first.
    deliveries: Vec<DeliveryView>,
}

/// A channel of notifications.
#[derive(Serialize, ToSchema)]
struct ChannelView {
    /// The kind of channel.
    channel: ChannelKind,
    /// The origin of the URL, the recipients of the e-mails, or the program.
    receiver: String,
}

/// One notification on one channel.
#[derive(Serialize, ToSchema)]
struct DeliveryView {
    /// The notification's id, which is the same on all channels.
    id: String,
    /// The notification's type, such as `node.offline`.
    #[serde(rename = "type")]
    kind: String,
    /// The notification's title.
    title: String,
    /// The kind of channel.
    channel: ChannelKind,
    /// `unconfirmed` means that the receiver may have got it, so it is not sent again.
    state: DeliveryState,
    /// The attempts that have ended.
    attempts: u32,
    /// When the notification was made.
    created_unix_ms: i64,
    /// When the next attempt is due, if the delivery waits. Earlier deliveries of the channel go first.
    due_unix_ms: Option<i64>,
    /// Why the last attempt has failed.
    error: Option<String>,
}

/// The outcome of a test.
#[derive(Serialize, ToSchema)]
struct ChannelTestList {
    /// One for each configured channel.
    items: Vec<ChannelTest>,
}

/// The outcome of a test on one channel.
#[derive(Serialize, ToSchema)]
struct ChannelTest {
    /// The kind of channel.
    channel: ChannelKind,
    /// The origin of the URL, the recipients of the e-mails, or the program.
    receiver: String,
    /// Why the attempt has failed; null if the receiver has confirmed it.
    error: Option<String>,
}

/// Lists the notification channels and the latest deliveries.
///
/// A failed delivery has its reason.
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

/// Sends a test notification on each channel.
///
/// The server tries once, and waits up to 25 seconds for the receivers.
#[utoipa::path(
    post, path = "/v1/notifications/test", tag = "status", operation_id = "test_notifications", security(("admin" = [])),
    responses((status = OK, body = ChannelTestList, description = "The outcome on each channel"))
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
