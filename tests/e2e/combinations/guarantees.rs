//! The checks of the guarantees. Each exists once, and applies to all deployments.
//!
//! A check records a violation and returns. Where it can, it keeps waiting after its bound, so that
//! the report says by how much the bound was missed.

use std::thread;
use std::time::{Duration, Instant};

use meetpoint_test_support::browser::Browser;

use super::deployments::{Role, SETUP_TIMEOUT};
use super::events::{Action, Fault, RELOADED_SETTING, Remains, change_config};
use super::program::{Program, sleep_until, wait_for};
use super::world::{Route, World, echo_through};

/// G3: data flows again within this time of a usable path existing.
const FLOW_BOUND: Duration = Duration::from_secs(5);

/// G3: Chromium delays new WebSockets by up to this time after many attempts have timed out.
const CHROMIUM_DELAY: Duration = Duration::from_secs(5);

/// A silent outage of this many seconds can cause [`CHROMIUM_DELAY`].
const LONG_OUTAGE_SECONDS: u64 = 20;

/// G3: an idle node is reachable through another server within this time of a stop or a crash.
const IDLE_NODE_BOUND: Duration = Duration::from_secs(15);

/// G3: the same after a silent failure, which an idle node notices only at its next keepalive.
const SILENT_FAILURE_BOUND: Duration = Duration::from_secs(30);

/// G3: an idle node retries its only server at least every 30 s, and then has to join.
const RETRY_BOUND: Duration = Duration::from_secs(30).saturating_add(FLOW_BOUND);

/// G4: connections move to a better path within this time.
const BETTER_PATH_BOUND: Duration = Duration::from_secs(30);

/// The bound for what must happen, but has no time in the guarantees.
const EVENTUAL_BOUND: Duration = Duration::from_secs(60);

/// How long a check keeps waiting after its bound.
const OVERTIME: Duration = Duration::from_secs(30);

/// The pause between two runs of a command that has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A time bound that has begun to run.
struct Bound<'a> {
    world: &'a World<'a>,
    since: Instant,
    limit: Duration,
}

impl<'a> Bound<'a> {
    fn new(world: &'a World, since: Instant, limit: Duration) -> Self {
        Self { world, since, limit: limit + world.allowance }
    }

    /// The time at which a check stops waiting.
    fn deadline(&self) -> Instant {
        self.since + self.limit + OVERTIME
    }

    /// Records when `what` has happened, or why it has not. Returns whether it has happened at all.
    fn judge(&self, what: &str, outcome: Result<Instant, String>) -> bool {
        let record = self.world.record;
        match outcome.map(|time| time.saturating_duration_since(self.since)) {
            Ok(took) if took <= self.limit => record.note(format_args!("{what} after {took:.1?}")),
            Ok(took) => record.violation(format_args!("{what} only after {took:.1?}, not {:?}", self.limit)),
            Err(reason) => {
                record.violation(format_args!("{what}: not after {:.1?}: {reason}", self.since.elapsed()));
                return false;
            }
        }
        true
    }

    fn expect(&self, what: &str, condition: impl FnMut() -> bool) -> bool {
        let outcome = wait_for(self.deadline(), condition).then(Instant::now);
        self.judge(what, outcome.ok_or_else(|| "timed out".to_owned()))
    }

    /// Repeats a call until it gets its echo.
    fn expect_echo(&self, what: &str, call: impl Fn() -> Result<Instant, String>) {
        let mut outcome = call();
        while outcome.is_err() && Instant::now() < self.deadline() {
            thread::sleep(RETRY_DELAY);
            outcome = call();
        }
        self.judge(what, outcome);
    }
}

/// If `curl` on a machine can reach the server or a seed, a node there can reach its peers.
pub(crate) mod g1 {
    use super::*;

    pub(crate) fn connections_open(world: &World) -> bool {
        let bound = Bound::new(world, Instant::now(), EVENTUAL_BOUND);
        [(&world.busy, "laptop"), (&world.idle, "tablet")].into_iter().all(|(connection, name)| {
            let node = world.node(name);
            let reason = || node.map_or_else(|| "no echo".to_owned(), Program::last_line);
            let echo = connection.probe(bound.deadline()).ok_or_else(reason);
            bound.judge(&format!("G1: {name} reaches its peer"), echo)
        })
    }

    pub(crate) fn node_on_the_servers_machine_connects(world: &World) {
        let pipe = world.insider(&world.infrastructure.components[0], "pipe desk:echo");
        let bound = Bound::new(world, Instant::now(), EVENTUAL_BOUND);
        bound.judge("G1: a node on the server's machine reaches its peer", echo_through(&pipe));
    }

    pub(crate) fn newcomer_connects(world: &World, recovered: Instant) {
        Bound::new(world, recovered, EVENTUAL_BOUND)
            .expect_echo("G1: a new node reaches its peer", || world.call_from_newcomer());
    }
}

/// A failure of the infrastructure never closes a connection before the path-loss timeout, which is
/// two hours for `meetpoint forward`.
pub(crate) mod g2 {
    use super::*;

    pub(crate) fn connections_are_open(world: &World) -> bool {
        let mut are_open = true;
        for (name, connection) in [("busy", &world.busy), ("idle", &world.idle)] {
            if let Some(failure) = connection.failure() {
                world.record.violation(format_args!("G2: the {name} connection {failure}"));
                are_open = false;
            }
        }
        are_open
    }
}

/// Data flows again within 5 s of a usable path existing. An idle node whose seed has died
/// becomes reachable again, and callers wait for it.
pub(crate) mod g3 {
    use super::*;

    fn flow_bound(world: &World) -> Duration {
        let has_long_silence = world.case.events.iter().any(|event| {
            matches!(event.action, Action::PowerOff | Action::Cut) && event.seconds >= LONG_OUTAGE_SECONDS
        });
        let is_delayed = has_long_silence && world.case.browser == Some(Browser::Chromium);
        if is_delayed { FLOW_BOUND + CHROMIUM_DELAY } else { FLOW_BOUND }
    }

    /// Checks the time from `usable_since` until shortly after `recovered`, because the return of a
    /// component must not interrupt the connection either.
    pub(crate) fn busy_connection_flows(world: &World, usable_since: Instant, recovered: Instant) {
        let busy = &world.busy;
        let deadline = Bound::new(world, recovered, flow_bound(world)).deadline();
        wait_for(deadline, || busy.has_echo_since(recovered + FLOW_BOUND) || busy.failure().is_some());

        if busy.failure().is_none() {
            let silence = busy.longest_silence(usable_since);
            Bound::new(world, usable_since, flow_bound(world))
                .judge("G3: the busy connection's longest silence ends", Ok(usable_since + silence));
        }
    }

    pub(crate) fn idle_connection_responds(world: &World, since: Instant) {
        let bound = Bound::new(world, since, flow_bound(world));
        let echo = world.idle.probe(bound.deadline());
        if world.idle.failure().is_none() {
            bound.judge("G3: the idle connection responds", echo.ok_or_else(|| "no echo".to_owned()));
        }
    }

    /// Calls the idle node once, right after a fault that the deployment can do without.
    pub(crate) fn caller_waits_for_idle_node(world: &World, fault: &Fault) {
        let server = world.infrastructure.server_except(fault.component);
        let echo = world.call_idle_node(server);
        let is_silent = matches!(fault.event.action, Action::PowerOff | Action::Cut);
        let limit = if is_silent { SILENT_FAILURE_BOUND } else { IDLE_NODE_BOUND };
        Bound::new(world, fault.began, limit).judge("G3: one call reaches the idle node", echo);
    }

    pub(crate) fn idle_node_is_reachable_again(world: &World, fault: &Fault, recovered: Instant) {
        // The bound is for failures of the infrastructure. An idle node cannot notice a change of its
        // own network before its next keep-alive.
        let limit = if fault.component.is_some() { RETRY_BOUND } else { EVENTUAL_BOUND };
        let call = || world.call_idle_node(world.infrastructure.server_except(None));
        Bound::new(world, recovered, limit).expect_echo("G3: the idle node is reachable again", call);
    }
}

/// Connections move to a clearly better path within 30 s.
pub(crate) mod g4 {
    use super::*;

    /// Expects a direct path if the networks allow one. Returns whether the connection is direct.
    pub(crate) fn takes_best_route(world: &World, since: Instant) -> bool {
        // A browser does not translate the peer's IPv4 candidates for NAT64.
        let lacks_ipv4 = world.case.browser.is_some() && world.access.nat64_prefix.is_some();
        world.case.network.allows_direct
            && !lacks_ipv4
            && world.case.deployment.has_udp
            && moves_to(world, Route::Direct, since)
    }

    pub(crate) fn moves_to(world: &World, route: Route, since: Instant) -> bool {
        let bound = Bound::new(world, since, BETTER_PATH_BOUND);
        let what = format!("G4: the busy connection takes the route {route:?}");
        while world.busy.failure().is_none() {
            let sampled = Instant::now();
            if world.busy_connection_takes(route) {
                return bound.judge(&what, Ok(sampled));
            }
            if sampled > bound.deadline() {
                return bound.judge(&what, Err("too few of its packets arrive that way".to_owned()));
            }
        }
        false
    }
}

/// Errors, `status` and `explain` name the component that failed, and never guess.
pub(crate) mod g5 {
    use super::*;

    /// The time that the infrastructure gets to detect a silent failure.
    const DETECTION_TIME: Duration = Duration::from_secs(15);

    /// Advice that is wrong here, because no outage is caused by a missing relay or by TLS.
    const GUESSES: [&str; 3] = ["no relay", "--public", "check that tls is enabled"];

    pub(crate) fn failure_is_named(world: &World, fault: &Fault, remains: Remains) {
        let is_outage =
            matches!(fault.event.action, Action::Stop | Action::Kill | Action::PowerOff | Action::Cut);
        let is_detectable = Duration::from_secs(fault.event.seconds) > DETECTION_TIME;
        let Some(failed) = fault.component.filter(|_| is_outage && is_detectable) else { return };
        sleep_until(fault.began + DETECTION_TIME + world.allowance / 2);

        let infrastructure = &world.infrastructure;
        let server = infrastructure.server_except(Some(failed));
        if failed.role == Role::ReverseProxy {
            check(world, "status", &infrastructure.operate(server, "status").1, &["reverse proxy"]);
        } else if !std::ptr::eq(server, failed) {
            let names = [failed.program.name.as_str(), &format!("{}:", failed.program.host.addr())];
            check(world, "status", &infrastructure.operate(server, "status").1, &names);
            check(world, "explain", &infrastructure.operate(server, "explain laptop desk").1, &[]);
        }

        if remains < Remains::Everything {
            let is_machine_up = matches!(fault.event.action, Action::Stop | Action::Kill);
            let names: &[&str] = match (failed.role, world.case.deployment.partner()) {
                (Role::Server, Some(Role::Seed)) => &["home server"],
                (Role::Server, Some(Role::ReverseProxy)) if is_machine_up => &["502"],
                _ => &[infrastructure.entry.trim_end_matches(":443")],
            };
            check(world, "ping", &world.newcomer("ping --count 1 desk").run(SETUP_TIMEOUT).1, names);
        }
    }

    /// Checks the log of the idle node during a fault that makes the server reject it. This also
    /// proves that the fault has had that effect.
    pub(crate) fn rejected_node_reports_why(world: &World, fault: &Fault) {
        let cause = match fault.event.action {
            Action::RestartWithoutUdp if !world.case.deployment.has_relay => "UDP port 3478",
            Action::StartPrivate => "public_node_in_private_cluster",
            _ => return,
        };
        let is_detectable = Duration::from_secs(fault.event.seconds) > DETECTION_TIME;
        let Some(node) = world.node("nas").filter(|_| is_detectable) else { return };

        let has_reported = || node.log_since(fault.idle_log_offset).contains(cause);
        Bound::new(world, fault.began, EVENTUAL_BOUND)
            .expect(&format!("G5: the idle node reports {cause:?}"), has_reported);
    }

    /// The output must contain no guess, and one of `names` unless that list is empty.
    fn check(world: &World, command: &str, output: &str, names: &[&str]) {
        let text = output.to_lowercase();
        if let Some(guess) = GUESSES.iter().find(|guess| text.contains(**guess)) {
            world.record.violation(format_args!("G5: `{command}` guesses {guess:?}: {output:?}"));
        } else if !names.is_empty() && !names.iter().any(|name| text.contains(name)) {
            world.record.violation(format_args!("G5: `{command}` mentions none of {names:?}: {output:?}"));
        } else {
            world.record.note(format_args!("G5: `{command}` prints {output:?}"));
        }
    }
}

/// Drain, reload, restart and replacement behave the same in every deployment.
pub(crate) mod g6 {
    use super::*;

    /// The default of `--drain-timeout`, and the time to close everything afterwards.
    const EXIT_BOUND: Duration = Duration::from_secs(5 + 10);

    /// Checks that the component which an operator has addressed does what the manual says.
    pub(crate) fn component_obeys(world: &World, fault: &Fault) {
        match fault.event.action {
            Action::Drain if fault.is_of(Role::Seed) => seed_is_draining(world, fault),
            Action::Stop | Action::Drain => drains_and_exits(world, fault),
            Action::Reload if fault.is_of(Role::Server) => reloads(world, fault),
            Action::Remove => removed_server_exits(world, fault),
            _ => {}
        }
    }

    /// Waits for a restarted component. Returns the time from which its paths count as usable.
    pub(crate) fn component_returns(world: &World, fault: &Fault, remains: Remains) -> Instant {
        if matches!(
            fault.event.action,
            Action::Stop
                | Action::Kill
                | Action::PowerOff
                | Action::Drain
                | Action::Remove
                | Action::StartPrivate
        ) {
            let component = fault.victim();
            Bound::new(world, Instant::now(), EVENTUAL_BOUND)
                .expect(&format!("G6: {} is ready", component.program.name), || component.is_ready());
        }

        // A relayed page has no path until the server has reconnected to a seed.
        if fault.event.action == Action::Readdress && fault.is_of(Role::Server) && remains == Remains::Nothing
        {
            let log = || fault.victim().program.log_since(fault.log_offset);
            Bound::new(world, fault.began, FLOW_BOUND)
                .expect("G6: the server reconnects to a seed", || log().contains("link to seed established"));
        }
        Instant::now()
    }

    pub(crate) fn deployment_is_complete(world: &World) {
        let infrastructure = &world.infrastructure;
        let is_ready = || infrastructure.components.iter().all(|component| component.is_ready());
        Bound::new(world, Instant::now(), EVENTUAL_BOUND)
            .expect("G6: all components are ready", || is_ready() && infrastructure.has_all_voters());
    }

    pub(crate) fn nothing_has_exited(world: &World) -> bool {
        let components = world.infrastructure.components.iter().map(|component| &component.program);
        let mut are_running = true;
        for program in components.chain(&world.nodes) {
            if let Some(status) = program.exit_status() {
                let last_line = program.last_line();
                world
                    .record
                    .violation(format_args!("G6: {} has exited ({status}): {last_line}", program.name));
                are_running = false;
            }
        }
        are_running
    }

    fn drains_and_exits(world: &World, fault: &Fault) {
        let program = &fault.victim().program;
        let name = &program.name;
        Bound::new(world, fault.began, EXIT_BOUND)
            .expect(&format!("G6: {name} exits"), || program.exit_status().is_some());

        if let Some(status) = program.exit_status().filter(|status| !status.success()) {
            world.record.violation(format_args!("G6: {name} has not exited cleanly ({status})"));
        }
        if !fault.is_of(Role::ReverseProxy) && !program.log_since(fault.log_offset).contains("draining") {
            world.record.violation(format_args!("G6: {name} has not logged that it is draining"));
        }
    }

    fn seed_is_draining(world: &World, fault: &Fault) {
        let infrastructure = &world.infrastructure;
        let path = format!("/v1/clusters/default/seeds/{}", fault.victim().program.name);
        let seed = || infrastructure.components[0].request(&infrastructure.admin_token, "GET", &path, "").1;
        Bound::new(world, fault.began, EVENTUAL_BOUND)
            .expect("G6: the seed is draining", || seed()["state"] == "draining");
    }

    /// Each server has a file of its own, so the responses also show which process has reloaded.
    fn reloads(world: &World, fault: &Fault) {
        let server = fault.victim();
        let reload = || server.request(&world.infrastructure.admin_token, "POST", "/v1/reload", "");
        Bound::new(world, fault.began, FLOW_BOUND).expect("G6: the server logs the reload", || {
            server.program.log_since(fault.log_offset).contains("reload")
        });

        let (status, response) = reload();
        if status != 200 || response["changed"] != serde_json::json!([]) {
            world.record.violation(format_args!("G6: SIGHUP has left changes to apply: {status} {response}"));
        }

        change_config(server);
        let (status, response) = reload();
        if status != 200 || response["changed"] != serde_json::json!([RELOADED_SETTING]) {
            world
                .record
                .violation(format_args!("G6: POST /v1/reload has not applied a change: {status} {response}"));
        }
    }

    fn removed_server_exits(world: &World, fault: &Fault) {
        let program = &fault.victim().program;
        let has_exited = Bound::new(world, fault.began, EVENTUAL_BOUND)
            .expect("G6: the removed server exits", || program.exit_status().is_some());

        let last_line = program.last_line();
        if has_exited && !last_line.contains("removed") {
            world
                .record
                .violation(format_args!("G6: the removed server does not say why it exits: {last_line}"));
        }
    }
}
