//! A server with public addresses on loopback, which uses a wildcard certificate from files.

mod site;

use std::path::PathBuf;
use std::process::{Command, Stdio};

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::poll::wait_until;
use meetpoint_test_support::port::free_port;

pub(crate) use site::Site;

/// The public domain. The offer `web` of the machine `home` is at [`WEB`].
pub(crate) const DOMAIN: &str = "example.test";
pub(crate) const WEB: &str = "https://web-home.example.test";

/// The files and ports of an ingress on loopback.
pub(crate) struct Ingress {
    pub(crate) folder: tempfile::TempDir,
    pub(crate) https: u16,
    pub(crate) http: u16,
    /// The one public port.
    pub(crate) port: u16,
}

impl Ingress {
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let made = rcgen::generate_simple_self_signed([format!("*.{DOMAIN}")]).expect("a certificate");
        std::fs::write(folder.path().join("cert.pem"), made.cert.pem()).expect("a file");
        std::fs::write(folder.path().join("key.pem"), made.signing_key.serialize_pem()).expect("a file");
        Self { folder, https: free_port(), http: free_port(), port: free_port() }
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Gives this ingress the certificate of another one.
    pub(crate) fn with_certificate_of(&self, other: &Self) -> &Self {
        for name in ["cert.pem", "key.pem"] {
            std::fs::write(self.file(name), std::fs::read(other.file(name)).expect("a file"))
                .expect("a file");
        }
        self
    }

    /// The flags of `meetpoint serve` for this ingress.
    pub(crate) fn flags(&self) -> Vec<String> {
        vec![
            format!("--public-domain={DOMAIN}"),
            format!("--public-https=127.0.0.1:{}", self.https),
            format!("--public-http=127.0.0.1:{}", self.http),
            format!("--public-ports={}", self.port),
            format!("--public-cert={}", self.file("cert.pem").display()),
            format!("--public-key={}", self.file("key.pem").display()),
            "--acme-directory=off".to_owned(),
        ]
    }

    /// curl, as a visitor of this ingress.
    pub(crate) fn curl(&self, args: &[&str]) -> Command {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--max-time", "30", "--noproxy", "*", "--cacert"])
            .arg(self.file("cert.pem"));
        curl.arg("--connect-to").arg(format!(":80:127.0.0.1:{}", self.http));
        curl.arg("--connect-to").arg(format!("::127.0.0.1:{}", self.https));
        curl.args(args).stdin(Stdio::null());
        curl
    }

    /// The head and body of a response, in lower case, or curl's error.
    pub(crate) fn visit(&self, args: &[&str]) -> String {
        let output = self.curl(args).arg("--include").output().expect("curl runs");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).to_lowercase()
    }
}

/// A server with an ingress, and a web site to publish.
pub(crate) struct Rig {
    pub(crate) ingress: Ingress,
    pub(crate) server: Server,
    pub(crate) site: Site,
}

impl Rig {
    pub(crate) fn start(flags: &[&str]) -> Self {
        let ingress = Ingress::new();
        let server = Self::serve(&ingress, free_port(), flags);
        Self { ingress, server, site: Site::on_loopback() }
    }

    pub(crate) fn serve(ingress: &Ingress, port: u16, more: &[&str]) -> Server {
        let flags = ingress.flags();
        let flags: Vec<&str> = flags.iter().map(String::as_str).chain(more.iter().copied()).collect();
        Server::on_loopback_at(port, &ingress.file("data"), &flags)
    }

    /// A command of a machine.
    pub(crate) fn command(&self, machine: &str, args: &[&str]) -> Command {
        let mut command = member(Command::new(meetpoint()), &self.server);
        command.env("XDG_CONFIG_HOME", self.ingress.file(machine)).args(args);
        command
    }

    /// A command of the operator.
    pub(crate) fn operator(&self, args: &[&str]) -> Command {
        let mut command = Command::new(meetpoint());
        command.env("MEETPOINT_SERVER", format!("http://{}", self.server.http));
        command.env("MEETPOINT_ADMIN_TOKEN_FILE", self.server.data.join("admin-token")).args(args);
        command
    }

    /// Lets all machines of the server's join token publish.
    pub(crate) fn allow_all(&self) {
        allow_all(&self.server);
    }

    /// Starts `meetpoint up` with the site as the offer `web`, and waits for a line with these words.
    pub(crate) fn up(&self, machine: &str, args: &[&str], words: &str) -> Process {
        let mut up = self.command(machine, &["up", "--name", machine, "--offer", &self.site.offer("web")]);
        started(up.args(args), words)
    }

    /// Runs `meetpoint offer` on the machine `home`.
    pub(crate) fn offer(&self, args: &[&str]) -> String {
        succeeds(self.command("home", &["offer"]).args(args))
    }
}

/// Configures a command for the server's cluster.
pub(crate) fn member(mut command: Command, server: &Server) -> Command {
    command.env("MEETPOINT_RENDEZVOUS", server.url()).env("MEETPOINT_JOIN_TOKEN", server.join_token());
    command
}

/// The path of the grant for the machines of the server's first join token.
pub(crate) fn grant_of_token(server: &Server) -> String {
    let token: meetpoint_proto::JoinToken = server.join_token().parse().expect("a join token");
    format!("/v1/clusters/default/publishers/token:{}", token.id())
}

pub(crate) fn allow_all(server: &Server) {
    let (status, body) = server.operate_here("PUT", &grant_of_token(server), "{}");
    assert_eq!(status, 200, "{body}");
}

#[track_caller]
pub(crate) fn expect_line(process: &mut Process, words: &str) {
    let seen = process.expect_line(words, STEP_TIMEOUT, |line| line.contains(words).then_some(()));
    seen.unwrap_or_else(|error| panic!("{error}"));
}

/// Waits for these words on either output.
pub(crate) fn expect_logged(process: &Process, words: &str) {
    let output = || process.output().to_string();
    wait_until(|| output().contains(words), output);
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}
