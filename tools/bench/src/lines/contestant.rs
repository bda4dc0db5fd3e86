//! The lab of one contestant. Each has a program whose standard input and output are a stream to the same TCP service.

use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::command::{shell, started};
use meetpoint_test_support::harness::delay::SlowSwitch;
use meetpoint_test_support::harness::meter::Meter;
use meetpoint_test_support::lab::runtime_on;
use meetpoint_test_support::line::Bottleneck;
use meetpoint_test_support::networks::{PROXY_PORT, Site, without_proxy};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use super::Case;
use crate::HarnessError;

/// The first byte of a stream, which chooses the service's work.
pub(super) const ECHO: u8 = b'e';
pub(super) const DOWNLOAD: u8 = b'd';
const SERVICE_PORT: u16 = 9000;
const SERVER_PORT: u16 = 8080;
const FORWARD_PORT: u16 = 9100;
const BUFFER_LEN: usize = 64 << 10;

/// These rates exceed what the relay can forward.
const NO_RATE_LIMITS: [&str; 4] =
    ["--relay-rate=4G", "--relay-rate-per-user=4G", "--relay-rate-per-source=4G", "--relay-rate-total=4G"];

/// The maximum size of TCP's socket buffers on long lines.
///
/// The gigabit line and its router's queue hold 19 MB each. Recovering from a loss can need twice
/// their sum, and the kernel counts its own overhead against the limit too.
const MAX_TCP_BUFFER_BYTES: usize = 256 << 20;

pub(super) enum Contestant {
    Bbr,
    Cubic,
    Meetpoint(PathBuf),
    /// Another build of Meetpoint.
    Baseline(PathBuf),
    Iroh(PathBuf),
}

impl Contestant {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Bbr => "TCP with BBR",
            Self::Cubic => "TCP with CUBIC",
            Self::Baseline(_) => "Baseline",
            Self::Meetpoint(_) => "Meetpoint",
            Self::Iroh(_) => "iroh",
        }
    }
}

pub(super) struct Rig<'a> {
    contestant: &'a Contestant,
    case: Case,
    processes: Vec<Process>,
    server: Option<Server>,
    site: Site,
    far: Host,
    _service: Runtime,
    bottleneck: Arc<Mutex<Bottleneck>>,
    _switch: Option<SlowSwitch>,
    lab: Lab,
}

impl<'a> Rig<'a> {
    pub(super) fn new(contestant: &'a Contestant, case: Case, seed: usize) -> Result<Self, HarnessError> {
        let mut lab = Lab::new()?;
        let site = Site::new(&mut lab);
        let far = lab.node(NatKind::Open)?;
        let algorithm = if matches!(contestant, Contestant::Bbr) { "bbr" } else { "cubic" };
        for (host, device) in lab.public_machines() {
            shell(host, &format!("ip route replace 20.0.0.0/24 dev {device} congctl {algorithm}"));
        }
        if case.is_long() && matches!(contestant, Contestant::Bbr | Contestant::Cubic) {
            raise_tcp_buffer_limits(&far);
            raise_tcp_buffer_limits(&site.host);
        }

        let bottleneck = Arc::new(Mutex::new(Bottleneck::new(case.line(), seed, Instant::now())));
        let switch = match case {
            Case::Lan | Case::LanRelayed => None,
            _ => Some(SlowSwitch::with_bottleneck(&lab, site.gateway.addr(), Arc::clone(&bottleneck))?),
        };

        let service = runtime_on(&far);
        let listener = service.block_on(service.spawn(TcpListener::bind(("0.0.0.0", SERVICE_PORT))))?;
        service.spawn(accept(listener.map_err(HarnessError::io("the service's port"))?));
        let mut processes = Vec::new();
        match case {
            Case::Proxy | Case::ProxyLoss => {
                site.filter("drop");
                processes
                    .push(site.tinyproxy(&format!("ConnectPort {SERVER_PORT}\nConnectPort {SERVICE_PORT}")));
            }
            Case::StartRelayed | Case::LanRelayed => site.filter("meta l4proto udp drop"),
            _ => {}
        }
        let mut rig = Self {
            contestant,
            case,
            processes,
            server: None,
            site,
            far,
            _service: service,
            bottleneck,
            _switch: switch,
            lab,
        };
        rig.offer();
        Ok(rig)
    }

    /// Starts the contestant's server, and its end at the service.
    fn offer(&mut self) {
        let port = SERVICE_PORT.to_string();
        match self.contestant {
            Contestant::Bbr | Contestant::Cubic => {}
            Contestant::Meetpoint(program) | Contestant::Baseline(program) => {
                let data = self.site.folder.path().join("data");
                let public = server_addr();
                let mut flags = vec!["--public", &public];
                if matches!(self.case, Case::LanRelayed) {
                    flags.extend(NO_RATE_LIMITS);
                }
                self.server = Some(Server::start(self.lab.server().command(program), &data, &flags));

                let args = ["up", "--name", "far", "--offer", &format!("data={port}")];
                self.processes.push(started(&mut self.command(&self.far, program, &args), "far offers"));

                // One node carries both streams, so that they share its connection to the relay.
                if self.case.uses_proxy() {
                    let args = ["forward", "far:data", &FORWARD_PORT.to_string()];
                    let mut forward = self.command(&self.site.host, program, &args);
                    forward.env("HTTPS_PROXY", self.site.proxy("http://"));
                    self.processes.push(started(&mut forward, "far:data"));
                }
            }
            Contestant::Iroh(program) => {
                let relay = started(
                    &mut self.command(self.lab.server(), program, &["relay", &server_addr()]),
                    "ready",
                );
                let offer = started(
                    &mut self.command(&self.far, program, &["offer", &server_addr(), &port]),
                    "ready",
                );
                self.processes.extend([relay, offer]);
            }
        }
    }

    fn command(&self, host: &Host, program: &Path, args: &[&str]) -> Command {
        let mut command = without_proxy(host.command(program));
        command.args(args).env("XDG_CONFIG_HOME", self.site.folder.path().join(host.namespace()));
        command.env("MEETPOINT_RENDEZVOUS", format!("https://{}", server_addr()));
        command.envs(self.server.as_ref().map(|server| ("MEETPOINT_JOIN_TOKEN", server.join_token())));
        command
    }

    /// Uses the block size of the service and of iroh's peer, instead of socat's default of 8 KiB.
    fn socat(&self, target: &str) -> Command {
        self.command(&self.site.host, Path::new("socat"), &["-b", &BUFFER_LEN.to_string(), "-", target])
    }

    /// Returns the percentage of frames that the bottleneck has dropped for exceeding its rate.
    pub(super) fn overflow_percent(&self) -> f64 {
        self.bottleneck.lock().unwrap_or_else(PoisonError::into_inner).overflow_percent()
    }

    /// Returns the CPU time that the two nodes of a download have used so far. There is none for
    /// TCP, whose work is done by the kernel, or if a proxy is involved.
    pub(super) fn cpu_time(&self, download: &Pipe) -> io::Result<Option<Duration>> {
        let Some(sender) = self.processes.last().filter(|_| !self.case.uses_proxy()) else { return Ok(None) };

        let times = [sender.id(), download.0.id()].into_iter().map(|id| Meter::new(id)?.cpu());
        times.sum::<Result<_, _>>().map(Some).map_err(io::Error::other)
    }

    /// Starts the contestant's process on the laptop, and waits for the response to its first byte.
    pub(super) fn open(&self, work: u8) -> io::Result<Pipe> {
        self.open_as(self.contestant, work)
    }

    /// Like [`Rig::open`], with any contestant that needs no server of its own.
    pub(super) fn open_as(&self, contestant: &Contestant, work: u8) -> io::Result<Pipe> {
        let uses_proxy = self.case.uses_proxy();
        let laptop = &self.site.host;
        let service = format!("{}:{SERVICE_PORT}", self.far.addr());
        let mut command = match contestant {
            Contestant::Bbr | Contestant::Cubic if uses_proxy => {
                let target = format!("PROXY:{}:{service},proxyport={PROXY_PORT}", self.site.gateway.addr());
                self.socat(&target)
            }
            Contestant::Bbr | Contestant::Cubic => self.socat(&format!("TCP:{service}")),
            Contestant::Meetpoint(_) | Contestant::Baseline(_) if uses_proxy => {
                let target = format!("TCP:127.0.0.1:{FORWARD_PORT},nodelay");
                self.socat(&target)
            }
            Contestant::Meetpoint(program) | Contestant::Baseline(program) => {
                self.command(laptop, program, &["pipe", "far:data"])
            }
            Contestant::Iroh(program) => self.command(laptop, program, &["pipe", &server_addr()]),
        };
        command.envs(uses_proxy.then(|| ("HTTPS_PROXY", self.site.proxy("http://"))));
        let mut pipe = Pipe(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
        pipe.exchange(work)?;
        Ok(pipe)
    }
}

/// Lets the kernel grow TCP's buffers further. This only affects the host's network namespace.
fn raise_tcp_buffer_limits(host: &Host) {
    // The minimum and initial sizes are Linux's defaults.
    shell(host, &format!("echo 4096 131072 {MAX_TCP_BUFFER_BYTES} >/proc/sys/net/ipv4/tcp_rmem"));
    shell(host, &format!("echo 4096 16384 {MAX_TCP_BUFFER_BYTES} >/proc/sys/net/ipv4/tcp_wmem"));
}

fn server_addr() -> String {
    format!("{}:{SERVER_PORT}", SERVER_ADDRS[0])
}

async fn accept(listener: TcpListener) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(serve(stream));
    }
}

async fn serve(mut stream: TcpStream) -> io::Result<()> {
    while stream.read_u8().await? == ECHO {
        stream.write_u8(ECHO).await?;
    }
    let zeros = vec![0; BUFFER_LEN];
    loop {
        stream.write_all(&zeros).await?;
    }
}

/// A process with a stream to the service.
pub(super) struct Pipe(Child);

impl Pipe {
    /// Sends a byte, and waits for one.
    pub(super) fn exchange(&mut self, byte: u8) -> io::Result<()> {
        self.0.stdin.as_mut().expect("a pipe").write_all(&[byte])?;
        self.read(&mut [0]).map(drop)
    }

    /// Returns the number of bytes that arrive until then.
    pub(super) fn read_until(&mut self, end: Instant) -> io::Result<usize> {
        let mut buffer = vec![0; BUFFER_LEN];
        let mut bytes = 0;
        while Instant::now() < end {
            bytes += self.read(&mut buffer)?;
        }
        Ok(bytes)
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.stdout.as_mut().expect("a pipe").read(buffer)? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            len => Ok(len),
        }
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        // The process may have ended by itself.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
