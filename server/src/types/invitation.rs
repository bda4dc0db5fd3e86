//! Builds the commands that an invited machine runs to join a cluster. They are printed by
//! `meetpoint invite` and returned by the REST API.

use clap::ValueEnum;
use data_encoding::BASE64;
use meetpoint_proto::JoinToken;
use meetpoint_proto::id::Fingerprint;
use qrcode::{Color, EcLevel, QrCode};

use meetpoint_proto::shell::{powershell_word, word};

/// The cluster that a line need not name.
const DEFAULT_CLUSTER: &str = "default";

/// The shell that the command is generated for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    /// POSIX shell, for Linux and macOS.
    Sh,
    /// PowerShell, for Windows.
    Powershell,
}

/// The server as the invited machine reaches it.
#[derive(Debug)]
pub struct ServerAddress {
    /// The URL as the operator has given it.
    pub url: String,
    /// The server's URL with `https`.
    pub secure_url: String,
    /// The server's key; `None` if a certificate authority vouches for the server, or for a proxy in front of it.
    pub pin: Option<Fingerprint>,
}

/// The parts of the lines.
pub struct Lines {
    server: ServerAddress,
    /// The invitation in its short and its whole form.
    short: String,
    whole: String,
    cluster: Option<String>,
    offers: Vec<String>,
}

impl Lines {
    /// `offers` are values of `meetpoint up --offer`, for a machine that installs the program.
    #[must_use]
    pub fn new(server: ServerAddress, invitation: &JoinToken, cluster: &str, offers: Vec<String>) -> Self {
        let whole = invitation.reveal().to_owned();
        Self {
            server,
            short: invitation.short().map_or_else(|| whole.clone(), |short| short.reveal()),
            whole,
            cluster: (cluster != DEFAULT_CLUSTER).then(|| cluster.to_owned()),
            offers,
        }
    }

    /// The line that installs the program on Linux, and starts a seed with this invitation.
    pub(crate) fn install_seed(server: ServerAddress, invitation: &str) -> Line {
        let short = invitation.to_owned();
        Self { server, whole: short.clone(), short, cluster: None, offers: Vec::new() }.install(Shell::Sh)
    }

    /// The line with the whole token, which machines with an earlier release take too.
    #[must_use]
    pub fn whole_login(&self) -> String {
        format!("{} --invitation {}", self.login_command(), self.whole)
    }

    /// The line for a machine that has the program.
    #[must_use]
    pub fn login(&self) -> Line {
        Line { parts: vec![self.login_command(), self.short.clone()], shell: Shell::Sh }
    }

    fn login_command(&self) -> String {
        let cluster = self.cluster.as_ref().map(|cluster| format!(" --cluster {cluster}"));
        format!("meetpoint login {}{}", word(&self.server.url), cluster.unwrap_or_default())
    }

    /// The line that gets the server's script and runs it.
    #[must_use]
    pub fn install(&self, shell: Shell) -> Line {
        let quoted = if shell == Shell::Sh { word } else { powershell_word };
        // `-k` skips the check of the certificate chain, but curl still enforces the pinned key.
        let pin =
            self.server.pin.map(|pin| format!("--pinnedpubkey sha256//{}", BASE64.encode(pin.as_bytes())));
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
        parts.push(quoted(&format!("{}/{script}", self.server.secure_url)) + after);
        // A proxy may change the Host header, from which the script has its URL.
        parts.extend(self.server.pin.is_none().then(|| quoted(&self.server.secure_url)));
        parts.push(self.short.clone());
        parts.extend(self.cluster.iter().map(|cluster| format!("--cluster {}", quoted(cluster))));
        parts.extend(self.offers.iter().map(|offer| format!("--offer {}", quoted(offer))));
        Line { parts, shell }
    }
}

/// A command line, in the parts between which it may be broken.
pub struct Line {
    parts: Vec<String>,
    shell: Shell,
}

impl Line {
    /// The text in one line.
    #[must_use]
    pub fn text(&self) -> String {
        self.parts.join(" ")
    }

    /// The text for a terminal of this width. A terminal that wraps a line itself may put a line break into a copy of it. The shell joins
    /// these lines.
    #[must_use]
    pub fn wrapped(&self, columns: usize) -> String {
        let whole = self.text();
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

/// A text as a QR code (ISO/IEC 18004) without its quiet zone: rows of modules, of which the dark ones are true. `None` if the text is
/// too long for a code.
#[must_use]
pub fn qr_modules(text: &str) -> Option<Vec<Vec<bool>>> {
    // A screen needs little error correction, and fewer modules can be drawn larger.
    let code = QrCode::with_error_correction_level(text, EcLevel::L).ok()?;
    let row = |y| (0..code.width()).map(|x| code[(x, y)] == Color::Dark).collect();
    Some((0..code.width()).map(row).collect())
}
