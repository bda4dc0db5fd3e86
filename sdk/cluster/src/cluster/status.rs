//! The status of the cluster and its members, as this member sees it.

use meetpoint_cluster_machine::{Counters, Standing};

use super::Cluster;
use crate::member::{Member, State};

/// A summary of a member's state and of its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// This member's state.
    pub state: State,
    /// Members that answer, this one included.
    pub alive: usize,
    /// Members that don't answer, and may be dead.
    pub suspect: usize,
    /// Members that have not answered for too long.
    pub dead: usize,
    /// This side of the cluster may go on ([`Cluster::has_quorum`]).
    pub has_quorum: bool,
    /// Members on the other side of a partition. 0 if there is none.
    pub parted: usize,
}

impl Status {
    /// This member has joined, is not leaving, and is on the side that may go on. A load balancer should send it requests.
    #[must_use]
    pub const fn is_healthy(&self) -> bool {
        matches!(self.state, State::Alive) && self.has_quorum
    }
}

impl Cluster {
    /// A summary of this member's state and of its cluster.
    #[must_use]
    pub fn status(&self) -> Status {
        let own = self.core().own_state();
        let machine = self.core().machine();
        let count = |standing| machine.members().filter(|member| member.standing == standing).count();
        Status {
            state: own.unwrap_or(State::Alive),
            alive: count(Standing::Alive),
            suspect: count(Standing::Suspect),
            dead: count(Standing::Dead),
            has_quorum: machine.has_quorum(),
            parted: machine.parted(),
        }
    }

    /// All members that are known, this one, the dead, and those who left in the last ten minutes included.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        let mut members = self.core().members();
        for member in &mut members {
            member.detour = self.0.health.detour_to(&member.id);
            member.link = self.0.health.of(&member.id);
        }
        members
    }

    /// The members that answer.
    #[must_use]
    pub fn alive(&self) -> Vec<Member> {
        self.members().into_iter().filter(|member| member.state == State::Alive).collect()
    }

    /// This side of the cluster may go on by its [rule](Cluster::quorum). A member that has just started may know all others before it
    /// knows the rule, and has no quorum until then: [`Cluster::with_quorum`] waits for it.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.core().machine().has_quorum()
    }

    /// Counters of the failure detector.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.core().machine().counters()
    }
}
