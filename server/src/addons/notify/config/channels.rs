//! The channels of notifications, and the checks of their flags.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use data_encoding::{BASE64, BASE64_NOPAD};
use lettre::message::Mailbox;
use meetpoint_proto::shown::{HIDDEN, without_passwords};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use url::Url;

use super::NotifyArgs;
use crate::config::{ConfigError, Secret};

/// The lengths of a signing key in bytes (Standard Webhooks, "Signature scheme").
const KEY_BYTES: std::ops::RangeInclusive<usize> = 24..=64;

/// A way to reach the operator. `Debug` shows only its kind.
#[derive(Clone)]
pub(crate) enum Channel {
    Http {
        url: Url,
        /// The value of the header `Authorization`.
        authorization: Option<String>,
        format: HttpFormat,
    },
    Email(Box<Email>),
    /// The absolute path of a program.
    Command(PathBuf),
}

/// The service that an HTTP request is made for.
#[derive(Clone)]
pub(crate) enum HttpFormat {
    Webhook { key: Option<Vec<u8>> },
    Ntfy,
    Slack,
    Matrix { room: String },
}

/// A mail server, and the addresses of the e-mails.
#[derive(Clone)]
pub(crate) struct Email {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) security: SmtpSecurity,
    /// User and password.
    pub(crate) login: Option<(String, Secret)>,
    pub(crate) from: Mailbox,
    pub(crate) to: Vec<Mailbox>,
}

/// How the connection to a mail server is encrypted (RFC 8314).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SmtpSecurity {
    Tls,
    StartTls,
    None,
}

/// The type of a notification channel. A server has at most one channel of each type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ChannelKind {
    Webhook,
    Ntfy,
    Slack,
    Matrix,
    Email,
    Command,
}

impl ChannelKind {
    pub(crate) const ALL: [Self; 6] =
        [Self::Webhook, Self::Ntfy, Self::Slack, Self::Matrix, Self::Email, Self::Command];
}

impl fmt::Display for ChannelKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Channel {
    pub(crate) const fn kind(&self) -> ChannelKind {
        match self {
            Self::Http { format: HttpFormat::Webhook { .. }, .. } => ChannelKind::Webhook,
            Self::Http { format: HttpFormat::Ntfy, .. } => ChannelKind::Ntfy,
            Self::Http { format: HttpFormat::Slack, .. } => ChannelKind::Slack,
            Self::Http { format: HttpFormat::Matrix { .. }, .. } => ChannelKind::Matrix,
            Self::Email(_) => ChannelKind::Email,
            Self::Command(_) => ChannelKind::Command,
        }
    }

    /// The receiver without user, path and query, where URLs have their secrets.
    pub(crate) fn receiver(&self) -> String {
        match self {
            Self::Http { url, .. } => url.origin().ascii_serialization(),
            Self::Email(email) => email.to.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
            Self::Command(path) => path.display().to_string(),
        }
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Channel({})", self.kind())
    }
}

/// The channels that the flags name.
pub(super) fn of(args: &NotifyArgs) -> Result<Vec<Channel>, ConfigError> {
    let mut channels = Vec::new();
    if let Some(url) = &args.notify_webhook {
        let key = args.notify_webhook_secret.as_ref().map(signing_key).transpose()?;
        channels.push(http("--notify-webhook", url, None, HttpFormat::Webhook { key })?);
    }
    if let Some(url) = &args.notify_ntfy {
        let token = bearer("--notify-ntfy-token", args.notify_ntfy_token.as_ref())?;
        channels.push(http("--notify-ntfy", url, token, HttpFormat::Ntfy)?);
    }
    if let Some(url) = &args.notify_slack {
        channels.push(http("--notify-slack", url, None, HttpFormat::Slack)?);
    }
    if let (Some(url), Some(room)) = (&args.notify_matrix, &args.notify_matrix_room) {
        if !room.starts_with('!') {
            let reason = "expected a room ID starting with `!`, not an alias; you can find the ID in the room \
                settings";
            return Err(invalid("--notify-matrix-room", room, reason));
        }
        let token = bearer("--notify-matrix-token", args.notify_matrix_token.as_ref())?;
        channels.push(http("--notify-matrix", url, token, HttpFormat::Matrix { room: room.clone() })?);
    }
    if let Some(url) = &args.notify_smtp {
        channels.push(Channel::Email(Box::new(email(args, url)?)));
    }
    if let Some(path) = &args.notify_command {
        channels.push(command(path)?);
    }
    Ok(channels)
}

fn invalid(flag: &'static str, value: &str, reason: &'static str) -> ConfigError {
    ConfigError::Notify { flag, value: without_passwords(value).into_owned(), reason }
}

/// A channel by HTTP. Without a token, user and password of the URL are sent (RFC 7617).
fn http(
    flag: &'static str,
    url: &Secret,
    bearer: Option<String>,
    format: HttpFormat,
) -> Result<Channel, ConfigError> {
    let url = Url::parse(url.reveal()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let reason =
        "expected an https:// or http:// URL; special characters in a password must be percent-encoded";
    let mut url = url.filter(|url| url.fragment().is_none()).ok_or_else(|| invalid(flag, HIDDEN, reason))?;
    if matches!(format, HttpFormat::Ntfy) {
        let path = url.path().trim_end_matches('/').to_owned();
        if path.is_empty() {
            return Err(invalid(
                flag,
                HIDDEN,
                "the URL is missing a topic; expected a URL such as https://ntfy.example.org/TOPIC",
            ));
        }
        url.set_path(&path);
    }
    let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let login: Vec<u8> = percent_decode_str(&login).collect();
    let basic = (login != b":").then(|| format!("Basic {}", BASE64.encode(&login)));
    Ok(Channel::Http { url, authorization: bearer.or(basic), format })
}

fn bearer(flag: &'static str, token: Option<&Secret>) -> Result<Option<String>, ConfigError> {
    match token.map(|token| token.reveal().trim()) {
        Some(token) if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) => {
            Err(invalid(flag, HIDDEN, "expected only the token, without spaces or a `Bearer` prefix"))
        }
        token => Ok(token.map(|token| format!("Bearer {token}"))),
    }
}

fn signing_key(secret: &Secret) -> Result<Vec<u8>, ConfigError> {
    let text = secret.reveal().trim();
    let text = text.strip_prefix("whsec_").unwrap_or(text).trim_end_matches('=');
    let key = BASE64_NOPAD.decode(text.as_bytes()).ok().filter(|key| KEY_BYTES.contains(&key.len()));
    let reason = "expected `whsec_` followed by 24 to 64 base64-encoded bytes; generate a secret with `echo \
        whsec_$(openssl rand -base64 32)`";
    key.ok_or_else(|| invalid("--notify-webhook-secret", HIDDEN, reason))
}

fn email(args: &NotifyArgs, url: &Secret) -> Result<Email, ConfigError> {
    let (host, port, security) =
        mail_server(url.reveal()).map_err(|reason| invalid("--notify-smtp", HIDDEN, reason))?;
    let login = args.notify_smtp_user.clone().zip(args.notify_smtp_password.clone());
    if let (Some((user, _)), SmtpSecurity::None) = (&login, security) {
        let reason = "--notify-smtp-password would be sent unencrypted; use smtp:// or smtps://";
        return Err(invalid("--notify-smtp-user", user, reason));
    }
    let mailbox = |flag, text: &str| {
        text.trim()
            .parse::<Mailbox>()
            .map_err(|_| invalid(flag, text, "expected an email address such as ada@example.org"))
    };
    let to = args.notify_email.iter().map(|text| mailbox("--notify-email", text));
    let to = to.collect::<Result<Vec<_>, _>>()?;
    let given =
        args.notify_email_from.as_ref().map(|text| mailbox("--notify-email-from", text)).transpose()?;
    let user = args.notify_smtp_user.as_ref().and_then(|user| user.parse().ok());
    let address = user.or_else(|| Some(to.first()?.email.clone()));
    let from = given.or_else(|| Some(Mailbox::new(Some("Meetpoint".to_owned()), address?)));
    let from = from.ok_or_else(|| invalid("--notify-email", "", "expected at least one address"))?;
    Ok(Email { host, port, security, login, from, to })
}

fn mail_server(text: &str) -> Result<(String, u16, SmtpSecurity), &'static str> {
    const EXPECTED: &str =
        "expected smtp://HOST, smtps://HOST or smtp+insecure://HOST, optionally followed by :PORT";
    if text.contains('@') {
        return Err(
            "the URL must not contain credentials; use --notify-smtp-user and --notify-smtp-password",
        );
    }
    let url = Url::parse(text).map_err(|_| EXPECTED)?;
    let (security, port) = match (url.scheme(), url.port()) {
        ("smtp", Some(465)) => return Err("port 465 uses implicit TLS; use smtps:// instead"),
        ("smtps", Some(25 | 587)) => return Err("ports 25 and 587 use STARTTLS; use smtp:// instead"),
        ("smtp", port) => (SmtpSecurity::StartTls, port.unwrap_or(587)),
        ("smtps", port) => (SmtpSecurity::Tls, port.unwrap_or(465)),
        ("smtp+insecure", port) => (SmtpSecurity::None, port.unwrap_or(25)),
        _ => return Err(EXPECTED),
    };
    let is_bare = matches!(url.path(), "" | "/") && url.query().is_none();
    let host = url.host_str().filter(|_| is_bare).ok_or(EXPECTED)?;
    Ok((host.to_owned(), port, security))
}

fn command(path: &Path) -> Result<Channel, ConfigError> {
    let fault = |source| ConfigError::File { flag: "--notify-command", path: path.into(), source };
    if !path.is_file() {
        let reason = "no such file; specify the path of an executable, and use a wrapper script if it needs \
            arguments";
        return Err(fault(io::Error::new(ErrorKind::NotFound, reason)));
    }
    std::path::absolute(path).map(Channel::Command).map_err(fault)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        notify: NotifyArgs,
    }

    fn parse(flags: &str) -> Result<Vec<Channel>, String> {
        let flags = flags.split(' ').map(|flag| format!("--notify-{flag}"));
        let flags = Flags::parse_from(["serve".to_owned()].into_iter().chain(flags));
        of(&flags.notify).map_err(|error| error.to_string())
    }

    #[test]
    fn mistakes_get_a_remedy_and_are_not_quoted() {
        let check = |flags: &str, part: &str| {
            let error = parse(flags).unwrap_err();
            assert!(error.contains(part) && !error.contains("hunter2"), "{flags}: {error}");
        };
        check("webhook=https://ada:1#hunter2@example.org", "percent-encoded");
        check("email=a@example.org smtp=smtp://a:hunter2@example.org", "--notify-smtp-password");
        check("email=a@example.org smtp=smtp://example.org:465", "use smtps://");
    }

    #[test]
    fn login_of_a_url_becomes_a_header_and_is_not_shown() {
        let channels = parse("ntfy=HTTPS://ada:p%40ss@Example.org/sub/topic/").unwrap();
        let [channel @ Channel::Http { url, authorization, .. }] = &channels[..] else { panic!() };
        assert_eq!((url.path(), authorization.as_deref()), ("/sub/topic", Some("Basic YWRhOnBAc3M=")));
        assert_eq!(format!("{channel:?} {}", channel.receiver()), "Channel(ntfy) https://example.org");
    }
}
