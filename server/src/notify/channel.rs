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
use crate::config::Channel;

/// Timeout for DNS, TCP, TLS and the login together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the receiver's answer, and for a command: the shortest that Standard Webhooks recommends.
const SEND_TIMEOUT: Duration = Duration::from_secs(15);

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
    let connecting = async {
        Ok(match channel {
            Channel::Http { url, authorization, format } => {
                Connection::Http(http::connect(url, authorization.as_deref(), format, roots).await?)
            }
            Channel::Email(email) => Connection::Email(Box::new(email::connect(email, roots).await?)),
            Channel::Command(program) => Connection::Command(program),
        })
    };
    timeout(CONNECT_TIMEOUT, connecting).await.unwrap_or_else(|_| {
        let seconds = CONNECT_TIMEOUT.as_secs();
        Err(Failure::new(format!("no connection within {seconds} s; check host, port and firewall")))
    })
}

impl Connection<'_> {
    /// Hands the notification over, and waits for the confirmation.
    pub(super) async fn send(self, notification: &Notification) -> Result<(), Failure> {
        let sending = async {
            match self {
                Self::Http(connection) => connection.send(notification).await,
                Self::Email(connection) => connection.send(notification).await,
                Self::Command(program) => command::run(program, notification).await,
            }
        };
        timeout(SEND_TIMEOUT, sending).await.unwrap_or_else(|_| {
            let reason = format!("the receiver has not finished within {} s", SEND_TIMEOUT.as_secs());
            Err(Failure::new(reason).retry(Retry::IfIdempotent))
        })
    }
}
