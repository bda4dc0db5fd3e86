//! One round of the matrix: a lab with one deployment, in which each ordered pair meets once.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use meetpoint_lab::Lab;
use meetpoint_test_support::harness::delay::{SlowSwitch, round_trip};

use super::deployment::{Deployment, Infrastructure};
use super::kind::Kind;
use super::machines::Machine;
use super::meeting::{Meeting, Pair, Setup, meet};
use crate::HarnessError;

/// By how much the measured round trip may exceed the requested one.
const TOLERANCE: Duration = Duration::from_millis(10);

/// A lab that is ready for its meetings.
pub(super) struct Round<'a> {
    deployment: Deployment,
    setup: Setup<'a>,
    /// For each kind, the machine that connects and the machine that is connected to.
    machines: Vec<[Machine; 2]>,
    _infrastructure: Infrastructure,
    _switch: Option<SlowSwitch>,
    _lab: Lab,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        program: &'a Path,
        deployment: Deployment,
        kinds: &[Kind],
        round_trip: Duration,
    ) -> Result<Self, HarnessError> {
        let mut lab = Lab::new()?;
        if kinds.iter().any(|kind| kind.needs_ipv6_server()) {
            lab.enable_ipv6()?;
        }
        let machines: Vec<_> =
            kinds.iter().map(|kind| Machine::two(&mut lab, *kind)).collect::<Result<_, _>>()?;

        let infrastructure = deployment.start(&mut lab, program, kinds)?;
        let switch = slow_down(&lab, &machines, round_trip)?;

        let setup = Setup { program, token: infrastructure.join_token(), entries: infrastructure.entries() };
        Ok(Self { deployment, setup, machines, _infrastructure: infrastructure, _switch: switch, _lab: lab })
    }

    /// Starts each meeting as soon as both of its machines are free.
    pub(super) fn run(&self) -> Vec<Meeting> {
        let Self { deployment, setup, machines, .. } = self;
        let count = machines.len();
        let mut pending: Vec<_> =
            (0..count).flat_map(|shift| (0..count).map(move |row| (row, (row + shift) % count))).collect();
        let mut running: Vec<(usize, usize)> = Vec::new();
        let mut meetings = Vec::new();
        let (sender, finished) = mpsc::channel();

        std::thread::scope(|scope| {
            while meetings.len() < count * count {
                let is_free =
                    |cell: &(usize, usize)| running.iter().all(|busy| busy.0 != cell.0 && busy.1 != cell.1);
                if let Some(index) = pending.iter().position(is_free) {
                    let (row, column) = pending.remove(index);
                    running.push((row, column));

                    let pair =
                        Pair { number: pending.len(), one: &machines[row][0], other: &machines[column][1] };
                    let sender = &sender;
                    scope.spawn(move || {
                        sender.send((row, catch_unwind(AssertUnwindSafe(|| meet(setup, &pair)))))
                    });
                    continue;
                }

                let (row, result) = finished.recv().expect("the sender outlives the loop");
                running.retain(|busy| busy.0 != row);

                let meeting = result.unwrap_or_else(|panic| resume_unwind(panic));
                eprintln!("{deployment}: {meeting}");
                meetings.push(meeting);
            }
        });
        meetings
    }
}

/// Adds the latency, and checks that the lab has the round trip that was asked for.
fn slow_down(
    lab: &Lab,
    machines: &[[Machine; 2]],
    asked: Duration,
) -> Result<Option<SlowSwitch>, HarnessError> {
    if asked.is_zero() {
        return Ok(None);
    }
    let slow = SlowSwitch::replace(lab, asked / 2, None)?;
    for [Machine { kind, host, .. }, _] in machines {
        let measured = round_trip(host, kind.server())?;
        if measured < asked || measured > asked + TOLERANCE {
            let detail = format!("{kind}: a round trip of {measured:?} instead of {asked:?}");
            return Err(HarnessError::Unexpected(detail));
        }
    }
    Ok(Some(slow))
}
