use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream, duplex};
use tokio::time::sleep;

use super::*;
use crate::addons::notify::config::ChannelKind;
use crate::addons::notify::notifier::notification::Content;
use crate::addons::notify::notifier::outbox::Outbox;
use crate::addons::notify::notifier::{DeliveryState, channel};
use crate::util::clock::UnixMs;

/// A mail server that takes two minutes for each reply, and never answers the line `ignored`. Returns whether it got a message.
async fn slow_server(stream: DuplexStream, ignored: &str) -> bool {
    let mut lines = BufReader::new(stream).lines();
    let mut has_message = false;
    let mut reply = Some("220 mock\r\n");
    loop {
        if let Some(reply) = reply {
            sleep(Duration::from_secs(120)).await;
            lines.get_mut().write_all(reply.as_bytes()).await.unwrap();
        }
        let Some(line) = lines.next_line().await.unwrap() else { return has_message };
        has_message |= line == ".";
        reply = match line.split([' ', '@']).collect::<Vec<_>>()[..] {
            [command, ..] if command == ignored => None,
            ["RCPT", "TO:<gone", ..] => Some("550 no such user\r\n"),
            ["RCPT", "TO:<full", ..] => Some("452 over quota\r\n"),
            ["EHLO" | "MAIL" | "RCPT" | ".", ..] => Some("250 ok\r\n"),
            ["DATA"] => Some("354 go on\r\n"),
            _ => None,
        };
    }
}

/// Makes one attempt. Returns whether the server got the message, the delivery's state, and its error.
async fn attempt(users: &[&str], ignored: &str) -> (bool, DeliveryState, String) {
    let email = Email {
        host: String::new(),
        port: 0,
        security: SmtpSecurity::None,
        login: None,
        from: "bot@example.org".parse().unwrap(),
        to: users.iter().map(|user| format!("{user}@example.org").parse().unwrap()).collect(),
    };
    let now = UnixMs(0);
    let notification = Notification::new("id".to_owned(), now, "server", Content::test());
    let (near, far) = duplex(1 << 16);
    let client = Box::pin(async {
        let session = greet(transport(near, b""), &ClientId::default()).await?;
        channel::Connection::Email(Box::new(prepare(session, &email).await?)).send(&notification).await
    });
    let (outcome, has_message) = tokio::join!(client, slow_server(far, ignored));
    let mut outbox = Outbox::new(now, []);
    outbox.push(now, ChannelKind::Email, notification);
    let state = outbox.finish(now, 1, &outcome).unwrap();
    (has_message, state, outcome.err().map(|failure| failure.for_admin()).unwrap_or_default())
}

#[tokio::test(start_paused = true)]
async fn slow_server_is_awaited_and_only_a_sent_message_is_unconfirmed() {
    for (ignored, expected) in [
        ("QUIT", (true, DeliveryState::Delivered)),
        ("EHLO", (false, DeliveryState::Waiting)),
        ("MAIL", (false, DeliveryState::Waiting)),
        ("RCPT", (false, DeliveryState::Waiting)),
        ("DATA", (false, DeliveryState::Waiting)),
        (".", (true, DeliveryState::Unconfirmed)),
    ] {
        let (has_message, state, error) = attempt(&["ada", "bob"], ignored).await;
        assert_eq!((has_message, state), expected, "{ignored}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_recipient_is_named_and_the_others_get_the_message() {
    for (users, expected) in [
        (&["gone", "ada"][..], (true, DeliveryState::Failed)),
        (&["full", "ada"], (true, DeliveryState::Failed)),
        (&["gone", "full"], (false, DeliveryState::Waiting)),
        (&["gone"], (false, DeliveryState::Failed)),
    ] {
        let (has_message, state, error) = attempt(users, "QUIT").await;
        assert_eq!((has_message, state), expected, "{users:?}: {error}");
        assert!(error.contains(&format!("{}@example.org", users[0])) && !error.contains("ada"), "{error}");
    }
}
