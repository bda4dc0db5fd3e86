//! Delivery by e-mail: submission to a mail server (RFC 6409), with TLS from the start or by STARTTLS (RFC 3207).
//!
//! The library speaks SMTP over streams that this module has opened, so that all channels trust the same authorities.

#[cfg(test)]
mod tests;
mod transport;

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use lettre::message::SinglePart;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::transport::smtp;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt, Starttls};
use lettre::transport::smtp::extension::{ClientId, Extension, MailBodyParameter, MailParameter};
use lettre::{Address, Message};
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio::time::timeout;

use self::transport::transport;
use super::stream;
use crate::addons::notify::config::{Email, SmtpSecurity};
use crate::addons::notify::notifier::notification::Notification;
use crate::addons::notify::notifier::outbox::{Failure, Retry};

/// Timeout for each step before the message (RFC 5321, section 4.5.3.2).
const STEP_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// Timeout for the message and its confirmation (RFC 5321, section 4.5.3.2.6).
pub(super) const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long the answer to `QUIT` may take. The e-mail is accepted by then.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The library begins each session by reading a greeting, and a server sends none after STARTTLS.
const GREETING: &[u8] = b"220 continued\r\n";

/// A session that has sent the envelope and `DATA`, and is ready for the message.
pub(in crate::addons::notify::notifier) struct Connection<'a> {
    session: AsyncSmtpConnection,
    email: &'a Email,
    refusals: Vec<Refusal<'a>>,
}

/// A recipient that the mail server has refused, with the reply.
type Refusal<'a> = (&'a Address, smtp::Error);

pub(super) async fn connect<'a>(
    tcp: TcpStream,
    email: &'a Email,
    roots: &[CertificateDer<'static>],
) -> Result<Connection<'a>, Failure> {
    // A client without a meaningful name gives its address (RFC 5321, section 4.1.4). Many servers refuse `localhost`.
    let client = match tcp.local_addr().map_err(|error| broken(&error))?.ip() {
        IpAddr::V4(ip) => ClientId::Ipv4(ip),
        IpAddr::V6(ip) => ClientId::Ipv6(ip),
    };
    let encrypt = |tcp| step("TLS handshake", stream::tls(tcp, &email.host, roots));
    let stream = match email.security {
        SmtpSecurity::None => transport(tcp, b""),
        SmtpSecurity::Tls => transport(encrypt(tcp).await??, b""),
        SmtpSecurity::StartTls => {
            let tcp = start_tls(tcp, &client).await?;
            transport(encrypt(tcp).await??, GREETING)
        }
    };
    let session = greet(stream, &client).await?;
    prepare(session, email).await
}

/// Limits the time of one step. The attempt can be repeated, because the mail server has no message yet.
async fn step<T>(name: &str, work: impl Future<Output = T>) -> Result<T, Failure> {
    timeout(STEP_TIMEOUT, work).await.map_err(|_| {
        let seconds = STEP_TIMEOUT.as_secs();
        Failure::new(format!("{name} timed out after {seconds} s; check the port and the mail server's log"))
    })
}

async fn greet(stream: Box<dyn AsyncTokioStream>, client: &ClientId) -> Result<AsyncSmtpConnection, Failure> {
    let session = step("SMTP greeting", AsyncSmtpConnection::connect_with_transport(stream, client)).await?;
    session.map_err(|error| refused("failed to start an SMTP session", &error))
}

/// Logs in, and sends all that precedes the message. One accepted recipient is enough (RFC 5321, section 3.3).
async fn prepare(mut session: AsyncSmtpConnection, email: &Email) -> Result<Connection<'_>, Failure> {
    if let Some((user, password)) = &email.login {
        let credentials = Credentials::new(user.clone(), password.reveal().to_owned());
        let login =
            step("SMTP authentication", session.auth(&[Mechanism::Plain, Mechanism::Login], &credentials))
                .await?;
        login.map_err(|error| {
            refused("SMTP authentication failed (check the username and password)", &error)
        })?;
    }
    let mail = Mail::new(Some(email.from.email.clone()), mail_parameters(&session, email)?);
    step("SMTP MAIL", session.command(mail)).await?.map_err(|error| not_taken(&error))?;
    let mut refusals = Vec::new();
    for to in &email.to {
        match step("SMTP RCPT", session.command(Rcpt::new(to.email.clone(), Vec::new()))).await? {
            Ok(_) => {}
            Err(error) if error.status().is_some() => refusals.push((&to.email, error)),
            Err(error) => return Err(not_taken(&error)),
        }
    }
    if refusals.len() == email.to.len() {
        let failure = refused_recipients("the email was not sent", &refusals);
        let is_permanent = refusals.iter().all(|(_, error)| error.is_permanent());
        return Err(if is_permanent { failure.retry(Retry::Never) } else { failure });
    }
    step("SMTP DATA", session.command(Data)).await?.map_err(|error| not_taken(&error))?;
    Ok(Connection { session, email, refusals })
}

/// The extensions that international addresses need (RFC 6531). The rest of a message is encoded as ASCII.
fn mail_parameters(session: &AsyncSmtpConnection, email: &Email) -> Result<Vec<MailParameter>, Failure> {
    if email.to.iter().chain([&email.from]).all(|mailbox| mailbox.email.to_string().is_ascii()) {
        Ok(Vec::new())
    } else if session.server_info().supports_feature(Extension::SmtpUtfEight) {
        Ok(vec![MailParameter::SmtpUtfEight, MailParameter::Body(MailBodyParameter::EightBitMime)])
    } else {
        Err(Failure::new("the mail server does not support SMTPUTF8; use only ASCII email addresses"))
    }
}

/// Has the server agree to TLS. The unencrypted session is dropped with all that it has read (RFC 3207, section 4.2).
async fn start_tls(tcp: TcpStream, client: &ClientId) -> Result<TcpStream, Failure> {
    let socket = tcp.into_std().map_err(|error| broken(&error))?;
    let plain = socket.try_clone().and_then(TcpStream::from_std).map_err(|error| broken(&error))?;
    let mut session = greet(transport(plain, b""), client).await?;
    if !session.server_info().supports_feature(Extension::StartTls) {
        return Err(Failure::new(
            "the mail server does not support STARTTLS; use smtp+insecure:// to send without \
             encryption",
        ));
    }
    step("STARTTLS", session.command(Starttls)).await?.map_err(|error| refused("STARTTLS failed", &error))?;
    drop(session);
    TcpStream::from_std(socket).map_err(|error| broken(&error))
}

impl Connection<'_> {
    pub(super) async fn send(mut self, notification: &Notification) -> Result<(), Failure> {
        let message = message(self.email, notification).map_err(|error| {
            Failure::new(format!("failed to build the email: {error}")).retry(Retry::Never)
        })?;
        self.session.message(&message.formatted()).await.map_err(|error| not_taken(&error))?;
        let _ = timeout(QUIT_TIMEOUT, self.session.quit()).await;
        if self.refusals.is_empty() {
            return Ok(());
        }
        // Further attempts would hold up the next notifications for all recipients.
        Err(refused_recipients("the email was sent to the other recipients", &self.refusals)
            .retry(Retry::Never))
    }
}

fn message(email: &Email, notification: &Notification) -> Result<Message, lettre::error::Error> {
    // This keeps out-of-office replies away (RFC 3834, section 5).
    let automatic =
        HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
    email
        .to
        .iter()
        .fold(Message::builder(), |message, to| message.to(to.clone()))
        .from(email.from.clone())
        .subject(format!("[Meetpoint] {}", notification.title))
        .message_id(Some(format!("<{}@{}>", notification.id, email.from.email.domain())))
        .raw_header(automatic)
        .singlepart(SinglePart::plain(notification.text.clone()))
}

fn refused(reason: &str, error: &smtp::Error) -> Failure {
    Failure::new(reason).answer(&error.to_string())
}

fn broken(error: &io::Error) -> Failure {
    Failure::new(format!("connection failed: {error}"))
}

fn not_taken(error: &smtp::Error) -> Failure {
    let failure = refused("the mail server did not accept the email", error);
    if error.is_permanent() { failure.retry(Retry::Never) } else { failure }
}

fn refused_recipients(consequence: &str, refusals: &[Refusal<'_>]) -> Failure {
    let (addresses, replies): (Vec<_>, Vec<_>) =
        refusals.iter().map(|(address, error)| (address.to_string(), error.to_string())).unzip();
    let addresses = addresses.join(", ");
    Failure::new(format!("the mail server rejected {addresses} ({consequence}; check --notify-email)"))
        .answer(&replies.join("; "))
}
