//! Problems of this member and its cluster, in words.

use meetpoint::NodeId;
use meetpoint_cluster_machine::Standing;
use meetpoint_proto::NodeName;

use super::{Cluster, Status};
use crate::health::Problem;
use crate::member::State;

impl Cluster {
    /// Describes for people how this member is connected to another one, and why there is no better path. The text includes the
    /// time that a detour saves and the result of [`Cluster::why_unreachable`]. For each service called at that member, a further
    /// line has the learned routing weight and its reasons.
    #[must_use]
    pub fn explain(&self, member: &str) -> String {
        let path = self.node().explain(member);
        let mut lines =
            vec![self.why_unreachable(member).map_or(path.clone(), |why| format!("{why}; {path}"))];
        lines.extend(self.messenger().find(member).iter().flat_map(|id| self.0.services.explain(id)));
        lines.join("\n")
    }

    /// Why messages don't reach a member, by its name or id, in words: it is dead, cut off, has left, or no connection can be made. `None`
    /// if nothing is known to be wrong with it, or if there was none of this name.
    #[must_use]
    pub fn why_unreachable(&self, member: &str) -> Option<String> {
        let machine = self.core().machine();
        let known = match (member.parse::<NodeId>(), member.parse::<NodeName>()) {
            (Ok(id), _) => machine.member(&id),
            (_, Ok(name)) => {
                machine.named(&name).max_by_key(|known| (known.standing.is_present(), known.since))
            }
            _ => None,
        }?;
        let (id, name, seconds) = (known.id, &known.profile.name, known.since.elapsed().as_secs());
        match known.standing {
            Standing::Alive if self.messenger().without_connection().contains(&id) => {
                Some(Problem::NoConnection(name.to_string()).to_string())
            }
            Standing::Alive => None,
            Standing::Suspect => Some(format!(
                "{name} has not responded for {seconds} s; it may be paused, down or unreachable"
            )),
            Standing::Dead if machine.is_parted(&id) => {
                Some(format!("the network between {name} and this member failed {seconds} s ago"))
            }
            Standing::Dead => Some(format!("{name} has been down for {seconds} s; restart it or remove it")),
            Standing::Left | Standing::Removed => Some(format!("{name} left the cluster {seconds} s ago")),
        }
    }

    /// The problems of this member and its cluster, as far as it can see. None if all is well.
    #[must_use]
    pub fn health_check(&self) -> Vec<Problem> {
        let Status { state, alive, has_quorum, parted, .. } = self.status();
        let mut problems = Vec::new();
        match state {
            State::Joining => problems.push(Problem::NotJoined),
            State::Left => problems.push(Problem::Leaving),
            State::Alive | State::Suspect | State::Dead => {}
        }
        match self.quorum() {
            Some(quorum) => {
                problems.extend((!has_quorum).then_some(Problem::NoQuorum { alive }));
                if !quorum.waiting_for.is_empty() {
                    problems.push(Problem::QuorumRuleUnconfirmed(quorum.waiting_for));
                }
                if quorum.is_agreed && !quorum.outdated.is_empty() {
                    problems.push(Problem::QuorumRuleIgnored(quorum.outdated));
                }
            }
            None => problems.push(Problem::QuorumRuleUnknown),
        }
        if parted > 0 {
            problems.push(Problem::Parted(parted));
        }
        let members = self.members();
        for member in &members {
            match member.state {
                State::Suspect => problems.push(Problem::Suspect(member.name.clone())),
                State::Dead if parted == 0 => problems.push(Problem::Dead(member.name.clone())),
                State::Dead | State::Alive | State::Joining | State::Left => {}
            }
        }
        let without = self.messenger().without_connection();
        for member in members.into_iter().filter(|member| member.state == State::Alive) {
            if without.contains(&member.id) {
                problems.push(Problem::NoConnection(member.name));
            } else if let Some(health) = member.link.filter(|_| self.0.health.is_poor(&member.id)) {
                problems.push(Problem::PoorLink { member: member.name, health });
            }
        }
        let busy = self.offered_services().into_iter().filter(|service| service.in_flight >= service.limit);
        problems.extend(busy.map(|service| Problem::Busy(service.name)));
        problems.extend(self.core().clock.error().map(Problem::Clock));
        problems.extend(self.0.health.second_founder.lock().clone().map(Problem::SecondFounder));
        self.0.health.checked(problems.is_empty());
        problems
    }

    /// Counts a request for `/health`.
    #[cfg(feature = "http")]
    pub(crate) fn health_checked(&self, is_healthy: bool) {
        self.0.health.checked(is_healthy);
    }
}
