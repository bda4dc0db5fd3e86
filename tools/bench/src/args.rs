//! The flags of `meetpoint-bench`.

use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use meetpoint_turn::Secret;

use super::HarnessError;
use super::blocks::BlocksArgs;
use super::connections::ConnectionsArgs;
use super::detours::DetoursArgs;
use super::engine::Span;
use super::forgetful::ForgetfulArgs;
use super::hub::HubArgs;
use super::ingress::IngressArgs;
use super::joins::JoinsArgs;
use super::lines::LinesArgs;
use super::logs::LogsArgs;
use super::matrix::MatrixArgs;
use super::members::MembersArgs;
use super::mesh::MeshArgs;
use super::messages::MessagesArgs;
use super::messages::kills::{KillsArgs, MemberArgs};
use super::messages::spread::SpreadArgs;
use super::overhead::OverheadArgs;
use super::pages::PagesArgs;
use super::program::program;
use super::reach::ReachArgs;
use super::room_messages::RoomMessagesArgs;
use super::sdk::SdkArgs;
use super::servers::{Contestant, Kind};
use super::services::{ServicesArgs, WorkerArgs};
use super::turn::Credentials;
use super::upgrade::UpgradeArgs;
use super::workload::{Settings, Sources, Target, Workload};
use meetpoint_faults::FaultsArgs;
use meetpoint_faults::kept::{KeptArgs, SenderArgs};
use meetpoint_test_support::harness::meter::Meter;

/// Measures STUN and TURN servers: cost, latency, memory.
#[derive(Debug, Parser)]
#[command(name = "meetpoint-bench")]
pub struct Cli {
    /// The benchmark to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The benchmark to run.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Measure one server, wherever it runs.
    Run(RunArgs),
    /// Start servers in fresh network namespaces, measure them in turn, and print a table. Needs root.
    Compare(CompareArgs),
    /// Start a server, let nodes join it, hold their connections, restart the server. Over TCP on loopback.
    Joins(JoinsArgs),
    /// Kill, stop and cut off servers that have one registry, and take their disks away, while clients write and read. Needs
    /// root.
    Faults(FaultsArgs),
    /// Keep messages for a member that is away while senders and servers are killed, and count what is lost or comes twice. Needs
    /// root.
    Kept(KeptArgs),
    /// Run one sender process of `kept`.
    #[command(hide = true)]
    Sender(SenderArgs),
    /// Append to a log on three servers and read it. Over loopback.
    Logs(LogsArgs),
    /// Let nodes behind all kinds of NAT meet, each kind with each, and print which pairs meet and how soon. Needs
    /// root.
    Matrix(MatrixArgs),
    /// Count the direct paths among twenty nodes that all dial each other. Needs root.
    Mesh(MeshArgs),
    /// Run one member process of `mesh`.
    #[command(hide = true)]
    MeshMember,
    /// Compare round trips and requests on a LAN with plain quinn. Needs root.
    Overhead(OverheadArgs),
    /// Register a public seed in a private cluster, and time the upgrade of its nodes behind NATs. Needs root.
    Upgrade(UpgradeArgs),
    /// Count the round trips of new connections over an existing path, and of leaving. Needs root.
    Connections(ConnectionsArgs),
    /// Measure one stream on lossy, long and congested lines, beside TCP and iroh. Needs root, socat and tinyproxy.
    Lines(LinesArgs),
    /// Measure one node that serves thousands of peers, and compare it with iroh. Needs root.
    Hub(HubArgs),
    /// Measure the npm package in a browser and in Node.js. Needs root.
    Pages(PagesArgs),
    /// Measure broadcasts in a room of native members or pages, and compare with a raw stream. Needs root.
    RoomMessages(RoomMessagesArgs),
    /// Let two members with a slow route between them speak, with a third one near to both. Needs root.
    Detours(DetoursArgs),
    /// Let a cluster of many processes behind NATs form, and kill some of them. Needs root.
    Members(MembersArgs),
    /// Let two members send messages to each other, beside plain QUIC streams. Over loopback.
    Messages(MessagesArgs),
    /// Let members send messages while one after the other is killed, and see whether any is lost or delivered twice.
    Kills(KillsArgs),
    /// Run one member process of `kills`.
    #[command(hide = true)]
    Member(MemberArgs),
    /// Call services of many members, one of which is slow, killed or restarted. And see whether sessions or
    /// transactions are lost when members are. Over loopback.
    Services(ServicesArgs),
    /// Run one worker process of `services`.
    #[command(hide = true)]
    Worker(WorkerArgs),
    /// Let a member publish to many subscribers, and send a long stream, beside a plain QUIC stream. Over loopback.
    Spread(SpreadArgs),
    /// Report blocks to the directory and look them up. Over loopback.
    Blocks(BlocksArgs),
    /// Reach a machine by `meetpoint forward` and `meetpoint send`, beside `ssh -L` and `rsync`. Needs root.
    Reach(ReachArgs),
    /// Visit a published web server, beside nginx. Needs root, nginx and h2load.
    #[command(alias = "door")]
    Ingress(IngressArgs),
    /// Print what embedding the SDK adds to a program: crates, the time of a clean build, size. Needs cargo.
    Sdk(SdkArgs),
    /// Leave two connected nodes idle behind NATs that forget mappings and change ports, and print what that costs.
    /// Needs root.
    Forgetful(ForgetfulArgs),
    /// Send back what arrives, until killed: the least work that a server can do.
    Echo {
        /// Where to listen.
        #[arg(value_name = "IP:PORT")]
        listen: SocketAddrV4,
    },
}

/// The measurement's settings.
#[derive(Debug, Args)]
pub struct MeasureArgs {
    /// Only this kind of work; may be repeated.
    #[arg(long, value_enum, value_name = "WORKLOAD")]
    pub only: Vec<Workload>,
    /// Seconds that are measured.
    #[arg(long, default_value_t = 3.0)]
    pub seconds: f64,
    /// Seconds of warm-up, which are not measured.
    #[arg(long, default_value_t = 0.5, value_name = "SECONDS")]
    pub warm_up: f64,
    /// latency: round trips a second. Without it half of what a closed loop reaches.
    #[arg(long, value_name = "ROUND_TRIPS")]
    pub rate: Option<f64>,
    /// idle: allocations.
    #[arg(long, default_value_t = 4000, value_name = "COUNT")]
    pub idle: u32,
    /// idle: seconds that the server has to give memory back.
    #[arg(long, default_value_t = 2.0, value_name = "SECONDS")]
    pub settle: f64,
    /// flood: packets a second.
    #[arg(long, default_value_t = 30_000, value_name = "PACKETS")]
    pub flood_rate: u32,
    /// flood: packets in all, if that takes longer than --seconds.
    #[arg(long, default_value_t = 0, value_name = "PACKETS")]
    pub flood_packets: u64,
}

impl MeasureArgs {
    /// The workloads to measure: those of `--only`, or else `all`.
    pub fn workloads(&self, all: &'static [Workload]) -> &[Workload] {
        if self.only.is_empty() { all } else { &self.only }
    }

    /// The settings for the workloads.
    pub fn settings(&self) -> Result<Settings, HarnessError> {
        let seconds = |flag: &str, value: f64| {
            Duration::try_from_secs_f64(value)
                .map_err(|error| HarnessError::Unexpected(format!("--{flag} {value}: {error}")))
        };
        let is_rate = |rate: f64| rate.is_finite() && rate > 0.0;
        if self.rate.is_some_and(|rate| !is_rate(rate)) || self.flood_rate == 0 || self.idle == 0 {
            return Err(HarnessError::Unexpected(
                "--rate, --flood-rate and --idle are more than 0".to_owned(),
            ));
        }
        Ok(Settings {
            span: Span {
                warm_up: seconds("warm-up", self.warm_up)?,
                measured: seconds("seconds", self.seconds)?,
            },
            per_s: self.rate,
            idle: self.idle,
            settle: seconds("settle", self.settle)?,
            flood_per_s: self.flood_rate,
            flood_packets: self.flood_packets,
            tamper: false,
        })
    }
}

/// The arguments of `meetpoint-bench run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// The server.
    #[arg(long, value_name = "IP:PORT")]
    pub server: SocketAddrV4,
    /// User that may allocate.
    #[arg(long, requires = "password", conflicts_with = "secret")]
    pub user: Option<String>,
    /// The user's password.
    #[arg(long, env = "MEETPOINT_BENCH_PASSWORD", hide_env_values = true, requires = "user")]
    pub password: Option<String>,
    /// Secret of time-limited credentials (coturn's static-auth-secret, DATA/credential-secret of Meetpoint).
    #[arg(long, env = "MEETPOINT_BENCH_SECRET", hide_env_values = true)]
    pub secret: Option<String>,
    /// The server's process, if it runs on this machine: its time and memory are read.
    #[arg(long)]
    pub pid: Option<u32>,
    /// Address that clients send from. Default: the one that this machine would use.
    #[arg(long, value_name = "IP")]
    pub local: Option<Ipv4Addr>,
    /// Address of the peers, on this machine and not the server's own. Default: that of the clients.
    #[arg(long, value_name = "IP")]
    pub peer: Option<Ipv4Addr>,
    /// crowd, paced, idle, flood: further addresses of this machine to send from, the first and how many: for example
    /// 127.1.0.1+8192.
    #[arg(long, value_name = "IP+COUNT", value_parser = sources)]
    pub sources: Option<Sources>,
    /// The measurement's settings.
    #[command(flatten)]
    pub measure: MeasureArgs,
}

impl RunArgs {
    pub fn target(&self) -> Result<Target, HarnessError> {
        let secret = self.secret.as_ref().map(|secret| Secret::new(secret.trim().as_bytes())).transpose();
        let secret = secret.map_err(|error| HarnessError::Unexpected(format!("--secret: {error}")))?;
        let user = self.user.clone().zip(self.password.clone());
        let credentials = secret
            .map(Credentials::Secret)
            .or_else(|| user.map(|(name, password)| Credentials::User { name, password }));
        let local = match self.local {
            Some(local) => local,
            None => towards(self.server)?,
        };
        Ok(Target {
            server: self.server,
            credentials,
            meter: self.pid.map(Meter::new).transpose()?,
            local,
            peer: self.peer.unwrap_or(local),
            sources: self.sources,
            nobody: None,
        })
    }
}

/// This machine's source address towards the server.
fn towards(server: SocketAddrV4) -> Result<Ipv4Addr, HarnessError> {
    let probe = || -> std::io::Result<UdpSocket> {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        socket.connect(server)?;
        Ok(socket)
    };
    let socket = probe().map_err(HarnessError::io(format!("finding a way to {server}")))?;
    super::socket::local_addr(&socket).map(|addr| *addr.ip())
}

fn sources(text: &str) -> Result<Sources, String> {
    let parts = text.split_once('+').and_then(|(first, count)| {
        let (first, count): (Ipv4Addr, u32) = (first.parse().ok()?, count.parse().ok()?);
        first.to_bits().checked_add(count).filter(|_| count > 0).map(|_| Sources { first, count })
    });
    parts.ok_or_else(|| "expected IP+COUNT, for example 127.1.0.1+8192".to_owned())
}

/// The arguments of `meetpoint-bench compare`.
#[derive(Debug, Args)]
pub struct CompareArgs {
    /// How often each server is measured.
    #[arg(long, default_value_t = 5)]
    pub rounds: usize,
    /// coturn's program; the first one is what all are compared with. `none` leaves it out.
    #[arg(long, default_value = "turnserver", value_name = "PROGRAM")]
    pub coturn: Vec<PathBuf>,
    /// Meetpoint's program; may be repeated, to compare builds. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Vec<PathBuf>,
    /// One more argument for coturn.
    #[arg(long, value_name = "ARG", allow_hyphen_values = true)]
    pub coturn_arg: Vec<String>,
    /// One more argument for `meetpoint serve`.
    #[arg(long, value_name = "ARG", allow_hyphen_values = true)]
    pub meetpoint_arg: Vec<String>,
    /// Also measure Meetpoint with its relay in the kernel.
    #[arg(long)]
    pub kernel: bool,
    /// Leave the bare echo out.
    #[arg(long)]
    pub no_echo: bool,
    /// How to measure.
    #[command(flatten)]
    pub measure: MeasureArgs,
}

impl CompareArgs {
    /// The servers to compare, coturn first.
    pub fn contestants(&self) -> Result<Vec<Contestant>, HarnessError> {
        let given: Vec<Option<&Path>> = if self.meetpoint.is_empty() {
            vec![None]
        } else {
            self.meetpoint.iter().map(|program| Some(program.as_path())).collect()
        };
        let programs = given.into_iter().map(program).collect::<Result<Vec<_>, _>>()?;
        let coturn = self.coturn.iter().filter(|program| program.as_os_str() != "none");
        let coturn = coturn.map(|program| Contestant {
            name: format!("coturn {}", version(program)),
            kind: Kind::Coturn { program: program.clone(), args: self.coturn_arg.clone() },
        });
        let is_one = programs.len() == 1;
        let paths: &[bool] = if self.kernel { &[false, true] } else { &[false] };
        let meetpoint = programs.iter().flat_map(|program| {
            let name = if is_one { "meetpoint".to_owned() } else { program.display().to_string() };
            paths.iter().map(move |&in_kernel| Contestant {
                name: if in_kernel { format!("{name} in the kernel") } else { name.clone() },
                kind: Kind::Meetpoint {
                    program: program.clone(),
                    args: self.meetpoint_arg.clone(),
                    in_kernel,
                },
            })
        });
        let echo = Contestant { name: "bare echo".to_owned(), kind: Kind::Echo };
        let echo = (!self.no_echo).then_some(echo);
        Ok(coturn.chain(meetpoint).chain(echo).collect())
    }
}

/// The version that a `turnserver` prints, or its path if it prints none. A program that cannot be run fails later, when it is started.
fn version(program: &Path) -> String {
    let output = std::process::Command::new(program).arg("--version").output();
    let said =
        output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).unwrap_or_default();
    if said.is_empty() { program.display().to_string() } else { said }
}
