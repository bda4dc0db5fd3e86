//! One attempt to deliver a notification.
//!
//! An attempt has two steps. After [`connect`] the receiver has nothing yet, so a failure is harmless. Only [`Connection::send`] can
//! leave it open whether the notification has arrived.

mod command;
mod email;
mod http;
mod stream;

use std::path::Path;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use tokio::time::timeout;

use super::notification::Notification;
use super::outbox::{Failure, Retry};
use crate::addons::notify::config::Channel;

/// Timeout for DNS and TCP together, and for TLS to a web server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a web server's answer, and for a command: the shortest that Standard Webhooks recommends.
const SEND_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a test, whose caller waits. Only a mail server may take longer.
const TEST_TIMEOUT: Duration = CONNECT_TIMEOUT.saturating_add(SEND_TIMEOUT);

/// A receiver that is ready for one notification.
pub(super) enum Connection<'a> {
    Http(http::Connection<'a>),
    Email(Box<email::Connection<'a>>),
    Command(&'a Path),
}

/// Connects to a channel's receiver. `roots` are trusted besides the authorities of this machine.
pub(super) async fn connect<'a>(
    channel: &'a Channel,
    roots: &[CertificateDer<'static>],
) -> Result<Connection<'a>, Failure> {
    Ok(match channel {
        Channel::Http { url, authorization, format } => Connection::Http(
            connect_in_time(http::connect(url, authorization.as_deref(), format, roots)).await?,
        ),
        Channel::Email(email) => {
            let tcp = connect_in_time(stream::tcp(&email.host, email.port)).await?;
            Connection::Email(Box::new(Box::pin(email::connect(tcp, email, roots)).await?))
        }
        Channel::Command(program) => Connection::Command(program),
    })
}

/// Makes both steps of an attempt for a caller that waits.
pub(super) async fn test(
    channel: &Channel,
    roots: &[CertificateDer<'static>],
    notification: &Notification,
) -> Result<(), Failure> {
    let attempt = async { connect(channel, roots).await?.send(notification).await };
    timeout(TEST_TIMEOUT, attempt).await.unwrap_or_else(|_| {
        let seconds = TEST_TIMEOUT.as_secs();
        Err(Failure::new(format!(
            "test notification timed out after {seconds} s; the port may be wrong, or the receiver \
             may be slow"
        )))
    })
}

async fn connect_in_time<T>(connecting: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    timeout(CONNECT_TIMEOUT, connecting).await.unwrap_or_else(|_| {
        let seconds = CONNECT_TIMEOUT.as_secs();
        Err(Failure::new(format!(
            "connection timed out after {seconds} s; check the host, port and firewall"
        )))
    })
}

impl Connection<'_> {
    /// Hands the notification over, and waits for the confirmation.
    pub(super) async fn send(self, notification: &Notification) -> Result<(), Failure> {
        let limit = if matches!(self, Self::Email(_)) { email::MESSAGE_TIMEOUT } else { SEND_TIMEOUT };
        let sending = async {
            match self {
                Self::Http(connection) => connection.send(notification).await,
                Self::Email(connection) => connection.send(notification).await,
                Self::Command(program) => command::run(program, notification).await,
            }
        };
        timeout(limit, sending).await.unwrap_or_else(|_| {
            let reason = format!("timed out after {} s waiting for the receiver", limit.as_secs());
            Err(Failure::new(reason).retry(Retry::IfIdempotent))
        })
    }
}
