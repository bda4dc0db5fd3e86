//! Reduces a failing plan to the fewest events and the plainest network that still fail.

use super::plan::{Group, Plan, ServerKind};
use super::stage::{self, Outcome};

/// Runs differ in their details, so a simpler plan gets several chances to fail.
const ATTEMPTS: usize = 3;

pub(super) fn shrink(mut plan: Plan, mut outcome: Outcome) -> (Plan, Outcome) {
    let property = outcome.violations[0].property;
    let fails = |plan: &Plan| {
        (0..ATTEMPTS)
            .map(|_| stage::play(plan))
            .find(|outcome| outcome.violations.first().is_some_and(|first| first.property == property))
    };

    // The position stays after a success, because the list has moved up or offers the next step.
    let mut position = 0;
    while let Some(candidate) = simplifications(&plan).into_iter().nth(position) {
        match fails(&candidate) {
            Some(failure) => (plan, outcome) = (candidate, failure),
            None => position += 1,
        }
    }
    (plan, outcome)
}

/// Returns the plans that are one step simpler, starting with the largest steps.
fn simplifications(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    let mut add = |change: &dyn Fn(&mut Plan)| {
        let mut simpler = plan.clone();
        change(&mut simpler);
        if simpler != *plan {
            plans.push(simpler);
        }
    };

    for index in 0..plan.faults.len() {
        add(&|plan| _ = plan.faults.remove(index));
    }
    for index in 0..plan.programs.len() {
        add(&|plan| _ = plan.programs.remove(index));
    }
    for index in 0..plan.groups.len() {
        add(&|plan| remove_unused_group(plan, index));
    }
    add(&|plan| plan.loss_permille = 0);
    add(&|plan| plan.server.pass_lifetime_s = None);

    let plain = Group::PLAIN;
    for (index, group) in plan.groups.iter().copied().enumerate() {
        for simpler in [
            Group { nodes: group.nodes.div_ceil(2), ..group },
            Group { nat: plain.nat, ..group },
            Group { container: plain.container, ..group },
            Group { one_way_ms: plain.one_way_ms, ..group },
            Group { kbit_per_s: plain.kbit_per_s.max(group.kbit_per_s), buffer_ms: plain.buffer_ms, ..group },
            Group { step_us: plain.step_us, ..group },
            Group { poll_budget: plain.poll_budget, ..group },
            Group { receive_budget_mib: plain.receive_budget_mib, ..group },
        ] {
            add(&|plan| plan.groups[index] = simpler);
        }
    }
    plans
}

fn remove_unused_group(plan: &mut Plan, index: usize) {
    let is_office = index == 0 && plan.server.kind == ServerKind::InOffice;
    let in_programs = plan.programs.iter_mut().flat_map(|program| [&mut program.from, &mut program.to]);
    let used: Vec<_> =
        in_programs.chain(plan.faults.iter_mut().filter_map(|fault| fault.kind.group_mut())).collect();
    if is_office || used.iter().any(|group| **group == index) {
        return;
    }

    for group in used {
        *group -= usize::from(*group > index);
    }
    plan.groups.remove(index);
}
