//! The things that happen to a running deployment, and what still works meanwhile.

use std::time::{Duration, Instant};
use std::{fs, thread};

use meetpoint_lab::Host;
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::{cut_line, restore_lines};
use meetpoint_test_support::networks::link_privately;
use nix::sys::signal::Signal;

use super::deployments::{
    CONFIG_FILE, Component, DATA_DIRECTORY, DEFAULT_PORT, Deployment, Role, SETUP_TIMEOUT,
};
use super::networks::Network;
use super::program::{Program, wait_for};
use super::world::{CABLE, World};

/// The time in which a node sends a block, and retransmits it a few times if there is no response.
const SEND_TIME: Duration = Duration::from_millis(300);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    /// SIGTERM, and a restart.
    Stop,
    /// SIGKILL, and a restart.
    Kill,
    /// The machine loses power without sending another packet, and boots again.
    PowerOff,
    /// The line to the internet drops all packets.
    Cut,
    /// The router gets a new public address.
    Readdress,
    /// `POST /v1/drain` and a restart for a server; `seeds drain` and `undrain` for a seed.
    Drain,
    /// SIGHUP, after a change of the configuration file.
    Reload,
    /// A lost server is removed, returns with its old data, and is then replaced.
    Remove,
    /// A cable is plugged in between the node's and the peer's machine, and pulled again.
    Cable,
    /// The router drops all UDP.
    BlockUdp,
    /// SIGKILL for the HTTP proxy of the node network, and a restart.
    KillProxy,
    /// SIGSTOP for the node of the busy connection, and SIGCONT.
    Freeze,
    /// The router of the node network drops all UDP, and a restart of the server makes the nodes
    /// rejoin meanwhile.
    RestartWithoutUdp,
    /// The server is restarted with a private seed instead of `--public`, and then as before.
    StartPrivate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Target {
    /// The only server, or the current leader.
    Server,
    /// A seed, a follower or the reverse proxy. The events of a sequence take turns among them.
    Partner,
    /// The node network.
    Node,
    /// The peer's network.
    Peer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Event {
    pub(crate) action: Action,
    pub(crate) target: Target,
    /// How long the fault lasts at least.
    pub(crate) seconds: u64,
}

const fn event(action: Action, target: Target, seconds: u64) -> Event {
    Event { action, target, seconds }
}

pub(crate) const EVENTS: [Event; 28] = [
    event(Action::Stop, Target::Server, 2),
    event(Action::Stop, Target::Partner, 2),
    event(Action::Kill, Target::Server, 20),
    event(Action::Kill, Target::Partner, 20),
    event(Action::PowerOff, Target::Server, 45),
    event(Action::PowerOff, Target::Partner, 45),
    event(Action::Cut, Target::Server, 2),
    event(Action::Cut, Target::Server, 70),
    event(Action::Cut, Target::Partner, 2),
    event(Action::Cut, Target::Partner, 70),
    event(Action::Cut, Target::Node, 2),
    event(Action::Cut, Target::Node, 70),
    event(Action::Cut, Target::Peer, 2),
    event(Action::Cut, Target::Peer, 70),
    event(Action::Readdress, Target::Server, 0),
    event(Action::Readdress, Target::Node, 0),
    event(Action::Readdress, Target::Peer, 0),
    event(Action::Drain, Target::Server, 5),
    event(Action::Drain, Target::Partner, 5),
    event(Action::Reload, Target::Server, 0),
    event(Action::Reload, Target::Partner, 0),
    event(Action::Remove, Target::Partner, 5),
    event(Action::Cable, Target::Node, 0),
    event(Action::BlockUdp, Target::Node, 20),
    event(Action::KillProxy, Target::Node, 20),
    event(Action::Freeze, Target::Node, 20),
    // The server waits 10 s for the STUN request of a node that has joined.
    event(Action::RestartWithoutUdp, Target::Server, 20),
    event(Action::StartPrivate, Target::Server, 20),
];

impl Event {
    pub(crate) fn is_possible(self, deployment: &Deployment, network: &Network) -> bool {
        let partner = deployment.partner();
        match (self.action, self.target) {
            _ if !deployment.supports(network) => false,
            (Action::Remove, _) => partner == Some(Role::Server),
            (Action::BlockUdp | Action::RestartWithoutUdp, _) => network.has_udp && deployment.has_udp,
            // If the flag also sets the server's port, omitting it is an ordinary outage.
            (Action::StartPrivate, _) => {
                let keeps_port = network.port == DEFAULT_PORT || partner == Some(Role::ReverseProxy);
                deployment.depends_on_public_flag() && keeps_port
            }
            (Action::KillProxy, _) => network.has_proxy(),
            // Nodes know a public server only by its address, so only a seed can hide a change.
            (Action::Readdress, Target::Server) => partner == Some(Role::Seed),
            (Action::Stop | Action::Kill, Target::Partner) => partner.is_some(),
            // The reverse proxy shares its machine and its line with the server.
            (_, Target::Partner) => partner.is_some_and(|role| role != Role::ReverseProxy),
            // In an office, the peer's line is the server's.
            (_, Target::Peer) => !deployment.is_in_office,
            (_, Target::Server | Target::Node) => true,
        }
    }

    pub(crate) fn name(self, deployment: &Deployment) -> String {
        let action = match self.action {
            Action::Stop => "stop",
            Action::Kill => "kill",
            Action::PowerOff => "power-off",
            Action::Cut => "cut",
            Action::Readdress => "readdress",
            Action::Drain => "drain",
            Action::Reload => "reload",
            Action::Remove => "remove",
            Action::Cable => "cable",
            Action::BlockUdp => "block-udp",
            Action::KillProxy => "kill-proxy",
            Action::Freeze => "freeze",
            Action::RestartWithoutUdp => "block-udp-and-restart",
            Action::StartPrivate => "start-private",
        };
        let target = match (self.target, deployment.partner()) {
            (Target::Server, Some(Role::Server)) => "leader",
            (Target::Server, _) => "server",
            (Target::Partner, Some(Role::Server)) => "follower",
            (Target::Partner, Some(Role::ReverseProxy)) => "nginx",
            (Target::Partner, _) => "seed",
            (Target::Node, _) => "node",
            (Target::Peer, _) => "peer",
        };
        match self.seconds {
            0 => format!("{action}-{target}"),
            seconds => format!("{action}-{target}-{seconds}s"),
        }
    }
}

/// What still works during a fault, if the product makes the best of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Remains {
    Nothing,
    /// Existing connections have a usable path, but nodes cannot be introduced.
    Path,
    Everything,
}

/// An event that has begun.
pub(crate) struct Fault<'a> {
    pub(crate) event: Event,
    /// The component that the event happens to, unless it happens to a network of nodes.
    pub(crate) component: Option<&'a Component>,
    pub(crate) began: Instant,
    /// The length of the component's log before the event.
    pub(crate) log_offset: usize,
    /// The same for the idle node.
    pub(crate) idle_log_offset: usize,
    world: &'a World<'a>,
}

impl<'a> Fault<'a> {
    /// `turn` is the number of earlier events with the same target.
    pub(crate) fn begin(world: &'a World<'a>, event: Event, turn: usize) -> Self {
        let component = choose_component(world, event.target, turn);
        let log_offset = component.map_or(0, |component| component.program.log_len());
        let idle_log_offset = world.node("nas").map_or(0, Program::log_len);
        let name = component.map(|component| format!(" ({})", component.program.name)).unwrap_or_default();
        world.record.note(format_args!("BEGIN {}{name}", event.name(world.case.deployment)));

        let mut fault = Self { event, component, began: Instant::now(), log_offset, idle_log_offset, world };
        fault.apply();

        // The relay only offers a path once the server is back.
        if event.action == Action::RestartWithoutUdp {
            world.infrastructure.wait_until_ready();
            world.record.note("the server is ready");
            fault.began = Instant::now();
        }
        fault
    }

    /// `is_direct` says whether the connections were direct before the event.
    pub(crate) fn remains(&self, is_direct: bool) -> Remains {
        let deployment = self.world.case.deployment;
        match self.event.action {
            Action::BlockUdp | Action::RestartWithoutUdp if !deployment.has_relay => return Remains::Nothing,
            Action::RestartWithoutUdp => return Remains::Path,
            Action::Reload | Action::Cable | Action::BlockUdp => return Remains::Everything,
            Action::Drain if self.is_of(Role::Seed) => return Remains::Everything,
            Action::Cut | Action::Readdress if self.affects_line_of_nodes() => return Remains::Nothing,
            Action::KillProxy | Action::Freeze => return Remains::Nothing,
            _ => {}
        }

        // A seed continues to relay without its home server, but a page only reaches it via that
        // server.
        let has_other_relay =
            self.is_of(Role::Server) && deployment.count(Role::Seed) > 0 && self.world.case.browser.is_none();
        if deployment.count(self.victim().role) > 1 {
            Remains::Everything
        } else if is_direct || has_other_relay {
            Remains::Path
        } else {
            Remains::Nothing
        }
    }

    pub(crate) fn is_of(&self, role: Role) -> bool {
        self.component.is_some_and(|component| component.role == role)
    }

    /// Undoes the event. Restarted components may not be ready yet.
    pub(crate) fn end(&self) {
        let world = self.world;
        match self.event.action {
            Action::Readdress | Action::Reload => {}
            Action::Drain if self.is_of(Role::Seed) => {
                world.infrastructure.must_operate(&format!("seeds undrain {}", self.victim().program.name));
            }
            Action::Stop | Action::Kill | Action::Drain | Action::StartPrivate => self.restart(),
            Action::PowerOff => {
                shell(&self.victim().program.host, "nft delete table inet power");
                self.on_same_machine().for_each(|component| component.program.start());
            }
            Action::Cut => restore_lines(&world.infrastructure.lab.lock()),
            Action::Remove => {
                let program = &self.victim().program;
                program.kill();
                fs::remove_dir_all(program.directory.join(DATA_DIRECTORY)).expect("its data");
                program.start();
            }
            Action::Cable => {
                shell(&world.site.host, "ip link delete vpc");
            }
            Action::BlockUdp | Action::RestartWithoutUdp => {
                shell(&world.site.router, "nft delete table inet no_udp");
            }
            Action::KillProxy => world.access.restart_proxy(&world.site),
            Action::Freeze => self.signal_node("laptop", Signal::SIGCONT),
        }
        world.record.note(format_args!("END {}", self.event.name(world.case.deployment)));
    }

    /// The component of an event that needs one.
    pub(crate) fn victim(&self) -> &'a Component {
        self.component.expect("this action needs a component as its target")
    }

    fn apply(&self) {
        let world = self.world;
        let infrastructure = &world.infrastructure;
        match self.event.action {
            Action::Stop => self.victim().program.signal(Signal::SIGTERM),
            Action::Kill => self.victim().program.kill(),
            Action::PowerOff => {
                // The kernel closes the sockets of a killed process. It must give up on them soon,
                // because a machine that has booted would not know them.
                shell(
                    &self.victim().program.host,
                    "sysctl -qw net.ipv4.tcp_orphan_retries=1; nft 'table inet power { \
                     chain inbound { type filter hook input priority -10; iif != lo drop; }; \
                     chain outbound { type filter hook output priority -10; oif != lo drop; }; }'",
                );
                self.on_same_machine().for_each(|component| component.program.kill());
            }
            Action::Cut => cut_line(&infrastructure.lab.lock(), self.line()),
            Action::Readdress => {
                // Removing the address also makes the router forget its mappings.
                let address = world.new_address();
                shell(self.line(), &format!("ip -4 addr flush dev wan; ip addr add {address}/24 dev wan"));
            }
            Action::Drain if self.is_of(Role::Seed) => {
                infrastructure.must_operate(&format!("seeds drain {}", self.victim().program.name));
            }
            Action::Drain => {
                let (status, body) =
                    self.victim().request(&infrastructure.admin_token, "POST", "/v1/drain", "{}");
                assert_eq!(status, 202, "G6: POST /v1/drain returned {body}");
            }
            Action::Reload => {
                change_config(self.victim());
                self.victim().program.signal(Signal::SIGHUP);
            }
            Action::Remove => self.remove_and_restart(),
            Action::KillProxy => world.access.kill_proxy(),
            Action::Cable => link_privately([&world.site.host, world.peer()], CABLE),
            Action::BlockUdp => self.block_udp(),
            Action::Freeze => self.freeze(),
            Action::RestartWithoutUdp => {
                self.block_udp();
                self.restart();
            }
            Action::StartPrivate => {
                self.victim().program.kill();
                // Without either flag, the server would keep its public seed.
                self.victim().program.start_replacing("--public", ["--seed", "local@127.0.0.1:8080"]);
            }
        }
    }

    fn restart(&self) {
        self.victim().program.kill();
        self.victim().program.start();
    }

    fn block_udp(&self) {
        shell(
            &self.world.site.router,
            "nft 'table inet no_udp { chain through { type filter hook forward priority -10; \
             meta l4proto udp drop; }; }'",
        );
    }

    /// Freezes the busy node while it waits for acknowledgments, so that QUIC measures the whole
    /// pause as a round trip. The lab has no latency, so the peer is stopped briefly to provide it.
    fn freeze(&self) {
        self.signal_node("desk", Signal::SIGSTOP);
        wait_for(Instant::now() + SETUP_TIMEOUT, || self.world.busy.awaits_echo());
        thread::sleep(SEND_TIME);

        self.signal_node("laptop", Signal::SIGSTOP);
        self.signal_node("desk", Signal::SIGCONT);
    }

    fn signal_node(&self, name: &str, signal: Signal) {
        self.world.node(name).expect("a native node").signal(signal);
    }

    fn remove_and_restart(&self) {
        let infrastructure = &self.world.infrastructure;
        let member = infrastructure.member(self.victim());
        let args = format!("servers remove {}", member["name"].as_str().expect("the server's name"));

        self.victim().program.kill();
        let (has_succeeded, output) =
            infrastructure.operate(infrastructure.server_except(self.component), &args);
        assert!(has_succeeded, "G6: `meetpoint {args}` failed: {output}");
        self.victim().program.start();
    }

    fn affects_line_of_nodes(&self) -> bool {
        self.component.is_none() || (self.is_of(Role::Server) && self.world.case.deployment.is_in_office)
    }

    /// The machine that connects the target to the public network.
    fn line(&self) -> &Host {
        if self.event.target == Target::Node {
            &self.world.site.router
        } else if self.affects_line_of_nodes() {
            &self.world.infrastructure.office.router
        } else {
            &self.victim().program.host
        }
    }

    fn on_same_machine(&self) -> impl Iterator<Item = &Component> {
        let machine = self.victim().program.host.namespace();
        let components = self.world.infrastructure.components.iter();
        components.filter(move |component| component.program.host.namespace() == machine)
    }
}

/// The setting that [`change_config`] changes.
pub(crate) const RELOADED_SETTING: &str = "limit-connections";

/// Raises a limit in a server's configuration file by one.
pub(crate) fn change_config(component: &Component) {
    let file = component.program.directory.join(CONFIG_FILE);
    let text = fs::read_to_string(&file).unwrap_or_default();
    let limit = text.split_whitespace().last().and_then(|limit| limit.parse().ok()).unwrap_or(256_u32);
    fs::write(file, format!("{RELOADED_SETTING} = {}\n", limit + 1)).expect("a file");
}

fn choose_component<'a>(world: &'a World, target: Target, turn: usize) -> Option<&'a Component> {
    if matches!(target, Target::Node | Target::Peer) {
        return None;
    }

    let infrastructure = &world.infrastructure;
    let components = &infrastructure.components;
    let mut leader = Some(0);
    if world.case.deployment.count(Role::Server) > 1 {
        wait_for(Instant::now() + SETUP_TIMEOUT, || {
            leader = components.iter().position(|server| infrastructure.member(server)["role"] == "leader");
            leader.is_some()
        });
    }
    let leader = leader.expect("G6: no server leads");

    let offset = if target == Target::Server { 0 } else { 1 + turn % (components.len() - 1) };
    Some(&components[(leader + offset) % components.len()])
}
