//! Runs the `meetpoint` binary as a server or node process, and sends REST requests to it.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use meetpoint_lab::{Host, Lab, Process, ProcessError, SERVER_ADDRS};
#[cfg(unix)]
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde_json::Value;

/// Timeout for everything that should happen at once, on a busy machine.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// The environment variable that selects another binary to test, such as a release build.
const BINARY_VARIABLE: &str = "MEETPOINT_BINARY";

/// Returns the path of the `meetpoint` binary under test.
///
/// By default, this is a debug build without the `jemalloc` feature, because the `dist` profile
/// takes too long to build for every change. Set `MEETPOINT_BINARY` to test a released binary.
pub fn meetpoint() -> &'static Path {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| std::env::var_os(BINARY_VARIABLE).map_or_else(|| built("meetpoint"), PathBuf::from))
}

/// Returns the path of an example of this workspace.
pub fn example(name: &str) -> PathBuf {
    built(&format!("examples/{name}"))
}

/// Returns Cargo's output directory for the profile of the running test.
pub(crate) fn profile_directory() -> PathBuf {
    let own = std::env::current_exe().expect("the path of this executable");
    let directory = own.parent().expect("a directory");

    // Tests are several levels below target/PROFILE. Benchmarks may have been copied elsewhere.
    directory.ancestors().find(|dir| dir.join(".cargo-lock").exists()).unwrap_or(directory).to_owned()
}

/// Returns the path of a file that Cargo has built with the same profile as the running test.
fn built(name: &str) -> PathBuf {
    let path = profile_directory().join(name);
    assert!(
        path.exists(),
        "{} does not exist. Run `cargo build --bins --examples` in the root of the repository first.",
        path.display()
    );
    path
}

/// Sends a signal to a child process of the test.
#[cfg(unix)]
pub fn send_signal(pid: u32, signal: Signal) {
    kill(Pid::from_raw(pid.cast_signed()), signal).expect("the process exists");
}

/// Gives the lab's server host a second address, and returns the flag that serves STUN on both.
///
/// Few users have such a server, so only use this to test RFC 5780 or dial-backs.
pub fn second_stun_address(lab: &Lab) -> String {
    lab.add_second_address().expect("a second address");

    let [first, second] = SERVER_ADDRS;
    format!("--stun={first}:3478,{second}:3478")
}

/// A running `meetpoint serve`.
pub struct Server {
    pub process: Process,
    /// The HTTP address.
    pub http: SocketAddr,
    pub data: PathBuf,
}

impl Server {
    /// Starts `serve` by this command (which may run it in a namespace) and waits until it listens.
    pub fn start(mut command: Command, data: &Path, args: &[&str]) -> Self {
        command.arg("serve").arg("--data").arg(data).args(args);
        let mut process = Process::spawn("server", &mut command).expect("the server starts");
        let listening = |line: &str| line.strip_prefix("listening http ")?.parse().ok();
        let http =
            process.expect_line("its address", STEP_TIMEOUT, listening).unwrap_or_else(|e| panic!("{e}"));
        Self { process, http, data: data.to_owned() }
    }

    /// Starts a server on loopback, with ports that the kernel picks, because concurrent tests
    /// cannot share the default ports.
    pub fn on_loopback(data: &Path, args: &[&str]) -> Self {
        Self::on_loopback_by(meetpoint(), data, args)
    }

    /// Like [`Self::on_loopback`], with another build of the program.
    pub fn on_loopback_by(program: &Path, data: &Path, args: &[&str]) -> Self {
        Self::start_on_loopback(program, 0, data, args)
    }

    /// Starts a server on loopback with this HTTP port. A server that is to come back at its address takes it from
    /// [`free_port`](crate::port::free_port).
    pub fn on_loopback_at(port: u16, data: &Path, args: &[&str]) -> Self {
        Self::start_on_loopback(meetpoint(), port, data, args)
    }

    fn start_on_loopback(program: &Path, port: u16, data: &Path, args: &[&str]) -> Self {
        let http = format!("127.0.0.1:{port}");
        let common = ["--http", &http, "--stun", "127.0.0.1:0", "--stun-alt-port", "0"];
        Self::start(Command::new(program), data, &[&common, args].concat())
    }

    /// Starts the README's server in the lab: one address, a public seed and no relay.
    ///
    /// The seed is a flag instead of a REST request, so that it exists from the start.
    pub fn on_the_internet(lab: &Lab, data: &Path, args: &[&str]) -> Self {
        Self::on_the_internet_by(meetpoint(), lab, data, args)
    }

    /// Like [`Self::on_the_internet`], with another build of the program.
    pub fn on_the_internet_by(program: &Path, lab: &Lab, data: &Path, args: &[&str]) -> Self {
        Self::in_lab(program, lab, data, &format!("--seed=main@{}:8080", SERVER_ADDRS[0]), args)
    }

    /// Starts the deployment guide's server on the lab's public host: `serve --public ADDRESS`,
    /// which enables the relay.
    pub fn public(lab: &Lab, data: &Path, args: &[&str]) -> Self {
        Self::public_by(meetpoint(), lab, data, args)
    }

    /// Like [`Self::public`], with another binary.
    pub fn public_by(program: &Path, lab: &Lab, data: &Path, args: &[&str]) -> Self {
        Self::in_lab(program, lab, data, &format!("--public={}", SERVER_ADDRS[0]), args)
    }

    /// Like [`Self::on_the_internet`], but with a [second STUN address](second_stun_address).
    pub fn with_two_addresses(lab: &Lab, data: &Path, args: &[&str]) -> Self {
        let stun = second_stun_address(lab);
        Self::on_the_internet(lab, data, &[&[stun.as_str()], args].concat())
    }

    fn in_lab(program: &Path, lab: &Lab, data: &Path, address_flag: &str, args: &[&str]) -> Self {
        let server = Self::start(lab.server().command(program), data, &[&[address_flag], args].concat());
        Self { http: (SERVER_ADDRS[0], 8080).into(), ..server }
    }

    pub fn join_token(&self) -> String {
        let token = std::fs::read_to_string(self.data.join("join-token")).expect("a join token");
        token.trim().to_owned()
    }

    /// Sends a request with the admin token from `host`. Returns the status, and the body if it is JSON.
    pub fn operate(&self, host: &Host, method: &str, path: &str, body: &str) -> (u16, Value) {
        let (addr, token) = (self.http, self.admin_token());
        host.run_in(|| ask(addr, &token, method, path, body)).expect("the machine")
    }

    /// Like [`Self::operate`], for a server in the test's own network namespace.
    pub fn operate_here(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        ask(self.http, &self.admin_token(), method, path, body)
    }

    /// Like [`Self::operate_here`], but sends these header lines instead of the admin token.
    pub fn ask_here(&self, headers: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
        let stream = TcpStream::connect(self.http).expect("a connection");
        let (status, body) = request_with(stream, headers, method, path, body).expect("an answer");
        (status, serde_json::from_str(&body).unwrap_or_default())
    }

    pub fn admin_token(&self) -> String {
        let token = std::fs::read_to_string(self.data.join("admin-token")).expect("an admin token");
        token.trim().to_owned()
    }

    /// The URL nodes use.
    pub fn url(&self) -> String {
        format!("https://{}", self.http)
    }
}

fn ask(addr: SocketAddr, token: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
    let stream = TcpStream::connect(addr).expect("a connection");
    let (status, body) = request(stream, token, method, path, body).expect("an answer");
    (status, serde_json::from_str(&body).unwrap_or_default())
}

/// Sends a request to a server's REST interface. Gives the status and the body.
///
/// # Errors
/// If the connection ends before the answer does.
pub fn request(
    stream: TcpStream,
    token: &str,
    method: &str,
    path: &str,
    body: &str,
) -> io::Result<(u16, String)> {
    request_with(stream, &format!("authorization: Bearer {token}\r\n"), method, path, body)
}

/// Like [`request`], with these header lines instead of a token.
///
/// # Errors
/// As for [`request`].
pub fn request_with(
    stream: TcpStream,
    headers: &str,
    method: &str,
    path: &str,
    body: &str,
) -> io::Result<(u16, String)> {
    let reply = raw_request(stream, headers, method, path, body)?;
    let parts = reply.split_once("\r\n\r\n");
    let parts = parts.and_then(|(head, body)| Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned())));
    parts.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Sends a request with these header lines, each ended by CRLF. Returns the response as it came, head included.
///
/// # Errors
/// If the connection fails.
pub fn raw_request(
    mut stream: TcpStream,
    headers: &str,
    method: &str,
    path: &str,
    body: &str,
) -> io::Result<String> {
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n{headers}\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply)?;
    Ok(reply)
}

/// A running `meetpoint node`, whose events are read from its JSON output.
pub struct Node {
    pub process: Process,
    /// Events that were skipped while waiting for another kind.
    passed: Vec<Value>,
}

impl Node {
    /// Starts `node` by this command.
    pub fn start(command: Command, url: &str, name: &str, token: Option<&str>, args: &[&str]) -> Self {
        Self::of_servers(command, name, token, &[&["--rendezvous", url], args].concat())
    }

    /// Like [`Self::start`], with the servers named in `args`.
    pub fn of_servers(mut command: Command, name: &str, token: Option<&str>, args: &[&str]) -> Self {
        command.args(["node", "--json", "--name", name]).args(args);
        if let Some(token) = token {
            command.env("MEETPOINT_JOIN_TOKEN", token);
        }
        Self { process: Process::spawn(name, &mut command).expect("the node starts"), passed: Vec::new() }
    }

    /// The next event of this kind. Events of different kinds come in any order, so those that came
    /// before it are kept.
    pub fn event(&mut self, kind: &str) -> Value {
        self.event_within(kind, STEP_TIMEOUT)
    }

    /// Waits for an event of this kind that describes the wanted state, and discards earlier ones.
    ///
    /// Use this instead of counting events. A node that subscribes late only reports the latest state.
    pub fn event_where(&mut self, kind: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        loop {
            let event = self.event(kind);
            if is_wanted(&event) {
                return event;
            }
        }
    }

    /// Like [`Self::event`], with another timeout.
    pub fn event_within(&mut self, kind: &str, timeout: Duration) -> Value {
        self.next_event(kind, timeout).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Like [`Self::event_within`], but returns an error if the event does not come.
    pub fn next_event(&mut self, kind: &str, timeout: Duration) -> Result<Value, ProcessError> {
        if let Some(at) = self.passed.iter().position(|event| event["event"] == kind) {
            return Ok(self.passed.remove(at));
        }
        let passed = &mut self.passed;
        let pick = |line: &str| {
            let event: Value = serde_json::from_str(line).ok()?;
            if event["event"] == kind {
                return Some(event);
            }
            passed.push(event);
            None
        };
        self.process.expect_line(kind, timeout, pick)
    }

    /// Takes an event of this kind that was skipped while waiting for another kind.
    pub fn take_passed(&mut self, kind: &str) -> Option<Value> {
        let at = self.passed.iter().position(|event| event["event"] == kind)?;
        Some(self.passed.remove(at))
    }

    /// Waits for the process to exit, and returns its exit code.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.process.wait(STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}")).code()
    }
}
