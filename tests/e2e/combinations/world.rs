//! The machines and the nodes of one case.
//!
//! ```text
//!  node network                                        office
//!  laptop: busy connection --+                     +-- desk: offers an echo service
//!  tablet: idle connection --+-- infrastructure ---+
//!  nas:    idle node       --+                     +-- the server, if it is private
//! ```

use std::fs;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, Process};
use meetpoint_test_support::binary::{example, meetpoint};
use meetpoint_test_support::command::{shell, succeeds};
use meetpoint_test_support::networks::{Site, listening};
use parking_lot::Mutex;

use super::case::Case;
use super::connection::{BLOCK_BYTES, BLOCK_INTERVAL, Connection};
use super::deployments::{Component, Infrastructure, SETUP_TIMEOUT};
use super::networks::Access;
use super::pages::{self, PageNodes};
use super::program::{Program, wait_for};
use super::record::Record;

const ECHO_PORT: u16 = 9001;
const BUSY_PORT: u16 = 9002;
const IDLE_PORT: u16 = 9003;

/// Routers get new addresses from here to the end of the lab's public network.
const FIRST_NEW_ADDRESS: u8 = 200;

/// The addresses of the node's and the peer's machine on the cable between them.
pub(crate) const CABLE: [Ipv4Addr; 2] = [Ipv4Addr::new(172, 31, 0, 1), Ipv4Addr::new(172, 31, 0, 2)];

/// The time for which packets are counted to find out which route the busy connection takes.
const ROUTE_SAMPLE_TIME: Duration = Duration::from_secs(2);

const GREETING: &str = "hello through the echo service\n";

/// A route of the busy connection that bypasses the relays.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Route {
    Direct,
    Cable,
}

pub(crate) struct World<'a> {
    pub(crate) case: &'a Case,
    pub(crate) record: &'a Record,
    /// Added to each time bound.
    pub(crate) allowance: Duration,
    pub(crate) busy: Connection,
    pub(crate) idle: Connection,
    /// The native nodes.
    pub(crate) nodes: Vec<Program>,
    page: Option<PageNodes<'a>>,
    /// The node network.
    pub(crate) site: Site,
    pub(crate) access: Access,
    next_address: AtomicU8,
    _echo_services: Mutex<[Process; 2]>,
    pub(crate) infrastructure: Infrastructure<'a>,
}

impl<'a> World<'a> {
    pub(crate) fn start(case: &'a Case, record: &'a Record, allowance: Duration) -> Self {
        let mut lab = Lab::new().expect("a lab");
        let site = (case.network.site)(&mut lab);
        let server_env = if case.browser.is_some() { pages::server_env(&site) } else { Vec::new() };
        let mut infrastructure =
            Infrastructure::start_in(lab, case.deployment, case.network.port, server_env, record);

        let access = (case.network.build)(&site);
        let peer = infrastructure.office.host.clone();
        watch_routes(case, &site, &peer);
        let echo_services = [&peer, &site.host].map(|host| {
            let listen = format!("TCP-LISTEN:{ECHO_PORT},bind=127.0.0.1,fork,nodelay");
            listening(host, ECHO_PORT, "socat", &[&listen, "EXEC:cat"])
        });

        let desk =
            node(&infrastructure, "desk", &peer, &infrastructure.components[0].address, &offer("desk"));
        desk.start();
        wait_for_join(&desk, "desk offers");

        (case.deployment.publish)(&mut infrastructure);
        infrastructure.wait_until_ready();
        check_with_curl(&infrastructure, &site, &access);
        record.note(format_args!("curl in the node network reaches {}", infrastructure.entry));

        let mut nodes = vec![desk];
        let page =
            case.browser.map(|browser| PageNodes::open(browser, &infrastructure, &site, &access, record));
        match &page {
            Some(page) => nodes.push(start_page_nodes(&infrastructure, page)),
            None => nodes.extend(start_native_nodes(&infrastructure, &site, &access)),
        }
        record.note("all nodes have joined");

        Self {
            case,
            record,
            allowance,
            busy: Connection::open(&site.host, BUSY_PORT),
            idle: Connection::open(&site.host, IDLE_PORT),
            nodes,
            page,
            site,
            access,
            next_address: AtomicU8::new(FIRST_NEW_ADDRESS),
            _echo_services: Mutex::new(echo_services),
            infrastructure,
        }
    }

    /// The machine of `desk`.
    pub(crate) fn peer(&self) -> &Host {
        &self.infrastructure.office.host
    }

    /// Returns the native node with this name. The nodes of a page have no program.
    pub(crate) fn node(&self, name: &str) -> Option<&Program> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// A command in the node network that joins as a new node.
    pub(crate) fn newcomer(&self, args: &str) -> Program {
        let infrastructure = &self.infrastructure;
        node(infrastructure, "newcomer", &self.site.host, &infrastructure.entry, args)
            .env(self.access.env.clone())
    }

    /// Reaches the peer from a new node of the kind under test. See [`echo_through`].
    pub(crate) fn call_from_newcomer(&self) -> Result<Instant, String> {
        match &self.page {
            Some(page) => page.visit(),
            None => echo_through(&self.newcomer("pipe desk:echo")),
        }
    }

    /// Reaches the idle node from a new node on the peer's machine, which joins at `server`.
    pub(crate) fn call_idle_node(&self, server: &Component) -> Result<Instant, String> {
        let mut caller = node(&self.infrastructure, "caller", self.peer(), &server.address, "pipe nas:echo");
        if self.page.is_some() {
            caller = caller.line(example("speed"), "echo nas");
        }
        echo_through(&caller)
    }

    /// A command on a server's own machine that joins as a new node.
    pub(crate) fn insider(&self, server: &Component, args: &str) -> Program {
        node(&self.infrastructure, "insider", &server.program.host, &server.address, args)
            .env([("MEETPOINT_RENDEZVOUS", server.local_url())])
    }

    /// A public address that no router has had.
    pub(crate) fn new_address(&self) -> Ipv4Addr {
        Ipv4Addr::new(20, 0, 0, self.next_address.fetch_add(1, Ordering::Relaxed))
    }

    /// Counts packets at the peer's machine, so that the result does not depend on what nodes report.
    pub(crate) fn busy_connection_takes(&self, route: Route) -> bool {
        let packets = || {
            let counter = format!("list counter ip routes {route:?}");
            let listing = succeeds(self.peer().command("nft").arg(counter));
            let count = listing.split_whitespace().skip_while(|word| *word != "packets").nth(1);
            count.and_then(|count| count.parse::<u32>().ok()).expect("a number of packets")
        };

        let before = packets();
        thread::sleep(ROUTE_SAMPLE_TIME);
        // More than half of the blocks is more than any probing sends.
        (packets() - before) * 2 * BLOCK_INTERVAL > ROUTE_SAMPLE_TIME
    }
}

/// Runs `meetpoint pipe` to an echo service. Returns the time of the echo, or its error message.
pub(crate) fn echo_through(pipe: &Program) -> Result<Instant, String> {
    fs::write(pipe.directory.join("input"), GREETING).expect("a file");
    let offset = pipe.log_len();
    let has_echo = || pipe.log_since(offset).contains(GREETING);

    pipe.start();
    let deadline = Instant::now() + SETUP_TIMEOUT;
    wait_for(deadline, || has_echo() || pipe.exit_status().is_some());
    let echoed = Instant::now();

    // The command leaves the cluster in good order, so that the idle node has no peer afterwards.
    wait_for(deadline, || pipe.exit_status().is_some());
    pipe.kill();
    if has_echo() { Ok(echoed) } else { Err(pipe.last_line()) }
}

fn offer(name: &str) -> String {
    format!("up --name {name} --offer echo={ECHO_PORT}")
}

fn start_native_nodes(infrastructure: &Infrastructure, site: &Site, access: &Access) -> [Program; 3] {
    let start = |name: &str, args: &str| {
        let program = node(infrastructure, name, &site.host, &infrastructure.entry, args);
        let program = program.env(access.env.clone());
        program.start();
        program
    };
    let nas = start("nas", &offer("nas"));
    let laptop = start("laptop", &format!("forward --as laptop desk:echo {BUSY_PORT}"));
    let tablet = start("tablet", &format!("forward --as tablet desk:echo {IDLE_PORT}"));

    wait_for_join(&nas, "nas offers");
    wait_for_join(&laptop, "leads to");
    wait_for_join(&tablet, "leads to");
    [nas, laptop, tablet]
}

/// Returns the native peer of the page's nodes.
fn start_page_nodes(infrastructure: &Infrastructure, page: &PageNodes) -> Program {
    let server = &infrastructure.components[0].address;
    let peer = node(infrastructure, pages::PEER, &infrastructure.office.host, server, "");
    let peer = peer.line(example("speed"), "serve");
    peer.start();
    wait_for_join(&peer, "ready");

    page.join("nas");
    page.forward("laptop", BUSY_PORT);
    page.forward("tablet", IDLE_PORT);
    peer
}

fn node(infrastructure: &Infrastructure, name: &str, host: &Host, server: &str, args: &str) -> Program {
    infrastructure.program(name, host).line(meetpoint(), args).env([
        ("MEETPOINT_RENDEZVOUS", format!("https://{server}")),
        ("MEETPOINT_JOIN_TOKEN", infrastructure.join_token.clone()),
    ])
}

fn wait_for_join(node: &Program, words: &str) {
    let has_joined = || node.log_since(0).contains(words);
    wait_for(Instant::now() + SETUP_TIMEOUT, || has_joined() || node.exit_status().is_some());
    assert!(has_joined(), "G1: {} does not join: {}", node.name, node.last_line());
}

/// Verifies the premise of G1.
fn check_with_curl(infrastructure: &Infrastructure, site: &Site, access: &Access) {
    let url = access.url(&infrastructure.entry);
    let args = format!("--silent --show-error --fail --insecure --retry 5 --retry-all-errors {url}/healthz");

    let curl = infrastructure.program("curl", &site.host).line("curl", &args).env(access.env.clone());
    let (has_succeeded, output) = curl.run(SETUP_TIMEOUT);
    assert!(has_succeeded, "curl does not reach {}: {output}", infrastructure.entry);
}

/// Installs the counters of [`Route`] at the peer's machine.
fn watch_routes(case: &Case, site: &Site, peer: &Host) {
    let from_nodes = format!("ip saddr {{ {}, 20.0.0.{FIRST_NEW_ADDRESS}-20.0.0.254 }}", site.gateway.addr());
    let block = format!("udp length {BLOCK_BYTES}-{}", BLOCK_BYTES + 200);
    let direct = if case.network.allows_direct {
        format!("{block} counter name Direct")
    } else {
        "meta l4proto udp drop".to_owned()
    };
    shell(
        peer,
        &format!(
            "nft 'table ip routes {{ counter Direct {{ }}; counter Cable {{ }}; \
             chain inbound {{ type filter hook input priority 0; \
             {from_nodes} {direct}; ip saddr {} {block} counter name Cable; }}; }}'",
            CABLE[0]
        ),
    );
}
