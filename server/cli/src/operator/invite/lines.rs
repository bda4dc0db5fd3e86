//! The command lines of an invitation.

use std::time::Duration;

use data_encoding::BASE64;
use meetpoint::{Fingerprint, ServerUrl, open_stream};
use meetpoint_proto::JoinToken;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::args::{InviteArgs, Shell};
use crate::exit::Failure;
use crate::shell::{powershell_word, word};

const DEFAULT_CLUSTER: &str = "default";
/// Timeout for finding out whether a certificate authority vouches for the server.
const TRUST_TIMEOUT: Duration = Duration::from_secs(2);

/// The parts of the lines.
pub(super) struct Lines {
    /// The URL as the operator has given it, and with TLS.
    url: String,
    secure_url: String,
    /// The server's key; `None` if a certificate authority vouches for the server, or for a proxy in front of it.
    pin: Option<Fingerprint>,
    /// The invitation in its short and its whole form.
    short: String,
    whole: String,
    cluster: Option<String>,
    offers: Vec<String>,
}

impl Lines {
    pub(super) async fn new(args: &InviteArgs, url: &str, invitation: &JoinToken) -> Result<Self, Failure> {
        let secure_url = format!("https://{}", url.parse::<ServerUrl>().map_err(Failure::usage)?.authority());
        let server = secure_url.parse().map_err(Failure::usage)?;
        let is_vouched_for =
            matches!(timeout(TRUST_TIMEOUT, open_stream(&server, None, false)).await, Ok(Ok(_)));
        let whole = invitation.reveal().to_owned();
        Ok(Self {
            url: url.to_owned(),
            secure_url,
            pin: invitation.fingerprint().filter(|_| !is_vouched_for),
            short: invitation.short().map_or_else(|| whole.clone(), |short| short.reveal()),
            whole,
            cluster: Some(args.at.cluster.clone()).filter(|cluster| cluster != DEFAULT_CLUSTER),
            offers: args.offers.iter().map(ToString::to_string).collect(),
        })
    }

    /// All lines, for programs. They may pass the whole token to a machine with an earlier release.
    pub(super) fn json(&self) -> Value {
        json!({
            "command": format!("{} --invitation {}", self.login_command(), self.whole),
            "install": self.install(Shell::Sh).wrapped(usize::MAX),
            "install_powershell": self.install(Shell::Powershell).wrapped(usize::MAX),
        })
    }

    /// The line for a machine that has the program.
    pub(super) fn login(&self) -> Line {
        Line { parts: vec![self.login_command(), self.short.clone()], shell: Shell::Sh }
    }

    fn login_command(&self) -> String {
        let cluster = self.cluster.as_ref().map(|cluster| format!(" --cluster {cluster}"));
        format!("meetpoint login {}{}", self.url, cluster.unwrap_or_default())
    }

    /// The line that gets the server's script and runs it.
    pub(super) fn install(&self, shell: Shell) -> Line {
        let quoted = if shell == Shell::Sh { word } else { powershell_word };
        // With -k no authority is asked, and curl still refuses another key.
        let pin = self.pin.map(|pin| format!("--pinnedpubkey sha256//{}", BASE64.encode(pin.as_bytes())));
        let insecure = if pin.is_some() { "k" } else { "" };
        let (curl, script, after) = match shell {
            Shell::Sh => (format!("curl -fsS{insecure}"), "install", " | sh -s --"),
            // The first curl of Windows 10 ignores the pin. It does not know this option either, and so refuses the line.
            Shell::Powershell => (
                format!("& ([scriptblock]::Create((curl.exe -f{insecure} --no-progress-meter"),
                "install.ps1",
                " | Out-String)))",
            ),
        };
        let mut parts: Vec<String> = [curl].into_iter().chain(pin).collect();
        parts.push(quoted(&format!("{}/{script}", self.secure_url)) + after);
        // A proxy may change the Host header, from which the script has its URL.
        parts.extend(self.pin.is_none().then(|| quoted(&self.secure_url)));
        parts.push(self.short.clone());
        parts.extend(self.cluster.iter().map(|cluster| format!("--cluster {}", quoted(cluster))));
        parts.extend(self.offers.iter().map(|offer| format!("--offer {}", quoted(offer))));
        Line { parts, shell }
    }
}

/// A command line, in the parts between which it may be broken.
pub(super) struct Line {
    parts: Vec<String>,
    shell: Shell,
}

impl Line {
    /// The text for a terminal of this width. A terminal that wraps a line itself may put a line break into a copy of it. The shell joins
    /// these lines.
    pub(super) fn wrapped(&self, columns: usize) -> String {
        let whole = self.parts.join(" ");
        if whole.len() <= columns {
            return whole;
        }
        let continuation = if self.shell == Shell::Sh { " \\" } else { " `" };
        let mut rows: Vec<String> = Vec::new();
        for part in &self.parts {
            match rows.last_mut() {
                Some(row) if row.len() + 1 + part.len() + continuation.len() <= columns => {
                    *row = format!("{row} {part}");
                }
                Some(_) => rows.push(format!("  {part}")),
                None => rows.push(part.clone()),
            }
        }
        rows.join(&format!("{continuation}\n"))
    }
}
