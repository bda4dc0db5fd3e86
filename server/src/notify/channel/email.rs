//! Delivery by e-mail: submission to a mail server (RFC 6409), with TLS from the start or by STARTTLS (RFC 3207).
//!
//! The library speaks SMTP over streams that this module has opened, so that all channels trust the same authorities.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use lettre::Message;
use lettre::message::SinglePart;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::transport::smtp;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::Starttls;
use lettre::transport::smtp::extension::{ClientId, Extension};
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use super::stream;
use crate::config::{Email, SmtpSecurity};
use crate::notify::notification::Notification;
use crate::notify::outbox::{Failure, Retry};

/// How long the answer to `QUIT` may take. The e-mail is accepted by then.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The library begins each session by reading a greeting, and a server sends none after STARTTLS.
const GREETING: &[u8] = b"220 continued\r\n";

/// A session that is ready for one e-mail.
pub(in crate::notify) struct Connection<'a> {
    session: AsyncSmtpConnection,
    email: &'a Email,
}

pub(super) async fn connect<'a>(
    email: &'a Email,
    roots: &[CertificateDer<'static>],
) -> Result<Connection<'a>, Failure> {
    let tcp = stream::tcp(&email.host, email.port).await?;
    // A client without a meaningful name gives its address (RFC 5321, section 4.1.4). Many servers refuse `localhost`.
    let client = match tcp.local_addr().map_err(|error| broken(&error))?.ip() {
        IpAddr::V4(ip) => ClientId::Ipv4(ip),
        IpAddr::V6(ip) => ClientId::Ipv6(ip),
    };
    let encrypted =
        async |tcp, unread| stream::tls(tcp, &email.host, roots).await.map(|tls| Encrypted { unread, tls });
    let stream: Box<dyn AsyncTokioStream> = match email.security {
        SmtpSecurity::None => Box::new(tcp),
        SmtpSecurity::Tls => Box::new(encrypted(tcp, b"".as_slice()).await?),
        SmtpSecurity::StartTls => Box::new(encrypted(start_tls(tcp, &client).await?, GREETING).await?),
    };
    let mut session = greet(stream, &client).await?;
    if let Some((user, password)) = &email.login {
        let credentials = Credentials::new(user.clone(), password.reveal().to_owned());
        let login = session.auth(&[Mechanism::Plain, Mechanism::Login], &credentials).await;
        login.map_err(|error| refused("the login failed; check user and password", &error))?;
    }
    Ok(Connection { session, email })
}

async fn greet(stream: Box<dyn AsyncTokioStream>, client: &ClientId) -> Result<AsyncSmtpConnection, Failure> {
    let session = AsyncSmtpConnection::connect_with_transport(stream, client).await;
    session.map_err(|error| refused("the mail server did not accept the connection", &error))
}

/// Has the server agree to TLS. The unencrypted session is dropped with all that it has read (RFC 3207, section 4.2).
async fn start_tls(tcp: TcpStream, client: &ClientId) -> Result<TcpStream, Failure> {
    let socket = tcp.into_std().map_err(|error| broken(&error))?;
    let plain = socket.try_clone().and_then(TcpStream::from_std).map_err(|error| broken(&error))?;
    let mut session = greet(Box::new(plain), client).await?;
    if !session.server_info().supports_feature(Extension::StartTls) {
        return Err(Failure::new(
            "the mail server offers no STARTTLS; smtp+insecure:// sends without encryption",
        ));
    }
    session.command(Starttls).await.map_err(|error| refused("STARTTLS failed", &error))?;
    drop(session);
    TcpStream::from_std(socket).map_err(|error| broken(&error))
}

impl Connection<'_> {
    pub(super) async fn send(mut self, notification: &Notification) -> Result<(), Failure> {
        let message = message(self.email, notification).map_err(|error| {
            Failure::new(format!("the e-mail can't be written: {error}")).retry(Retry::Never)
        })?;
        self.session.send(message.envelope(), &message.formatted()).await.map_err(|error| {
            let failure = refused("the mail server did not take the e-mail", &error);
            if error.is_permanent() { failure.retry(Retry::Never) } else { failure }
        })?;
        let _ = timeout(QUIT_TIMEOUT, self.session.quit()).await;
        Ok(())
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
    Failure::new(format!("the connection failed: {error}"))
}

/// A TLS stream as the library takes it.
#[derive(Debug)]
struct Encrypted {
    /// Bytes that are read before those of the stream.
    unread: &'static [u8],
    tls: TlsStream<TcpStream>,
}

impl AsyncTokioStream for Encrypted {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.tls.get_ref().0.peer_addr()
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            Pin::new(&mut self.tls).poll_read(cx, into)
        } else {
            Pin::new(&mut self.unread).poll_read(cx, into)
        }
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tls).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_shutdown(cx)
    }
}
