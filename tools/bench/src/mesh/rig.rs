//! The lab of one round: a public server, and one member at each site.

use std::any::Any;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{fmt, fs, thread};

use meetpoint_lab::NatKind::{
    DoubleNat, Open, PortRestricted, PortRestrictedEarlyInbound, SymmetricBlock, SymmetricRandom,
};
use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::command::{shell, started};
use meetpoint_test_support::harness::delay::SlowSwitch;
use meetpoint_test_support::hub_load::Worker;
use meetpoint_test_support::networks::without_proxy;

use crate::HarnessError;
use crate::matrix::{Deployment, Kind, Prospect, prospect};

/// The NATs and their numbers of sites. Only the 15 pairs among the symmetric NATs need a relay.
const FLEET: [(NatKind, usize); 6] = [
    (Open, 3),
    (PortRestricted, 7),
    (PortRestrictedEarlyInbound, 3),
    (DoubleNat, 1),
    (SymmetricRandom, 5),
    (SymmetricBlock, 1),
];

/// The first public machine has a stateful firewall.
const FIREWALL: &str = "nft 'table inet firewall { chain input { type filter hook input priority 0; \
                        iifname != lo meta l4proto { tcp, udp } ct state new drop; }; }'";

/// How long the members are idle before they dial, so that they have measured their networks.
const SETTLE_TIME: Duration = Duration::from_secs(7);

pub(super) enum Contestant {
    Meetpoint(PathBuf, Deployment),
    Iroh(PathBuf),
}

pub(super) struct Rig {
    members: Vec<(NatKind, Worker)>,
    home_routers: Vec<Host>,
    _server: Box<dyn Any>,
    _switch: SlowSwitch,
    _lab: Lab,
}

/// The state of all pairs. Each pair has two connections, and counts as the worse of them.
#[derive(Default)]
pub(super) struct Pairs {
    pub(super) direct: usize,
    pub(super) connected: usize,
    /// The pairs that are not direct although their NATs allow it.
    pub(super) missed: Vec<String>,
}

type Variables = Vec<(&'static str, String)>;

impl Contestant {
    /// Returns the server, and the environment variables that its members need.
    fn start_server(&self, lab: &mut Lab) -> Result<(Box<dyn Any>, Variables), HarnessError> {
        let address = format!("{}:8080", SERVER_ADDRS[0]);

        match self {
            Self::Meetpoint(program, deployment) => {
                let servers = deployment.start(lab, program, &[])?;
                let variables = vec![
                    ("MEETPOINT_RENDEZVOUS", format!("https://{address}")),
                    ("MEETPOINT_JOIN_TOKEN", servers.join_token()),
                ];
                Ok((Box::new(servers), variables))
            }
            Self::Iroh(program) => {
                let relay = started(lab.server().command(program).arg("relay").arg(&address), "ready");
                Ok((Box::new(relay), vec![("BENCH_RELAY", address)]))
            }
        }
    }

    fn member_command(&self, host: &Host) -> Result<Command, HarnessError> {
        let program = match self {
            Self::Meetpoint(..) => std::env::current_exe().map_err(HarnessError::io("this binary's path"))?,
            Self::Iroh(program) => program.clone(),
        };

        let mut command = without_proxy(host.command(program));
        command.arg("mesh-member");
        Ok(command)
    }
}

impl fmt::Display for Contestant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Meetpoint(_, deployment) => write!(f, "Meetpoint ({deployment})"),
            Self::Iroh(_) => f.write_str("iroh"),
        }
    }
}

impl Rig {
    /// Builds the lab, and waits until all members are ready to dial.
    pub(super) fn new(contestant: &Contestant, round_trip: Duration) -> Result<Self, HarnessError> {
        let mut lab = Lab::new()?;
        let mut hosts = Vec::new();
        let mut home_routers = Vec::new();

        for nat in FLEET.into_iter().flat_map(|(nat, count)| vec![nat; count]) {
            if matches!(nat, PortRestricted | PortRestrictedEarlyInbound | DoubleNat) {
                let mut gateway = lab.gateway(nat)?;
                hosts.push((nat, lab.host_behind(&mut gateway)?));
                home_routers.push(lab.router(&gateway));
            } else {
                hosts.push((nat, lab.node(nat)?));
            }
        }
        shell(&hosts[0].1, FIREWALL);

        let (server, variables) = contestant.start_server(&mut lab)?;
        let switch = SlowSwitch::replace(&lab, round_trip / 2, None)?;

        let mut members = Vec::new();
        for (number, (nat, host)) in hosts.iter().enumerate() {
            let mut command = contestant.member_command(host)?;
            command.envs(variables.iter().cloned());

            let mut member = Worker::spawn(&mut command).map_err(HarnessError::io("a member's process"))?;
            run(&mut member, &format!("start {number}"))?;
            members.push((*nat, member));
        }
        thread::sleep(SETTLE_TIME);

        Ok(Self { members, home_routers, _server: server, _switch: switch, _lab: lab })
    }

    /// Makes each member dial all others, without waiting for the connections.
    pub(super) fn dial(&mut self) -> Result<(), HarnessError> {
        let command = format!("dial {}", self.members.len());

        thread::scope(|scope| {
            let members = self.members.iter_mut();
            let threads: Vec<_> = members.map(|(_, member)| scope.spawn(|| run(member, &command))).collect();

            for thread in threads {
                thread.join().expect("no panic")?;
            }
            Ok(())
        })
    }

    pub(super) fn pairs(&mut self) -> Result<Pairs, HarnessError> {
        let reports = self.members.iter_mut().map(|(_, member)| run(member, "report"));
        let reports: Vec<Vec<String>> = reports.collect::<Result<_, _>>()?;
        let mut pairs = Pairs::default();

        for (one, other) in (0..reports.len()).flat_map(|other| (0..other).map(move |one| (one, other))) {
            let states = [&*reports[one][other], &*reports[other][one]];
            let nats = [one, other].map(|number| Kind::Nat(self.members[number].0));

            pairs.connected += usize::from(states.iter().all(|state| matches!(*state, "direct" | "relayed")));
            if states == ["direct"; 2] {
                pairs.direct += 1;
            } else if prospect(nats[0], nats[1]) <= Prospect::Likely {
                pairs.missed.push(format!("{} {one} and {} {other} ({})", nats[0], nats[1], states[0]));
            }
        }

        Ok(pairs)
    }

    /// Returns the largest number of flows that any home router currently tracks.
    pub(super) fn most_flows(&self) -> Result<usize, HarnessError> {
        self.home_routers.iter().try_fold(0, |most, router| {
            let text = router.run_in(|| fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_count"))?;
            let text = text.map_err(HarnessError::io("a router's number of flows"))?;
            let flows =
                text.trim().parse().map_err(|_| HarnessError::Unexpected(format!("{text:?} flows")))?;

            Ok(most.max(flows))
        })
    }
}

fn run(member: &mut Worker, command: &str) -> Result<Vec<String>, HarnessError> {
    let mut lines = Vec::new();

    if member.run_with(command, |line| lines.push(line)) {
        Ok(lines)
    } else {
        Err(HarnessError::Unexpected(format!("a member has exited during `{command}`")))
    }
}
