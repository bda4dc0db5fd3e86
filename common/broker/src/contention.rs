//! Resolves conflicts between two processes that use the same key, or two nodes that use the same
//! name.
//!
//! When a second process joins with the key of a connected member, it is usually the same machine
//! after a restart. However, it can also be a different machine with a cloned disk, in which case
//! the two would keep replacing each other forever. The broker therefore pings the existing member
//! first. If the member responds, it keeps its session and the second process is rejected.
//! Otherwise, the broker assumes that the member has crashed or lost connectivity and admits the
//! second process.
//!
//! A process that is merely reconnecting replaces its previous connection immediately. It is
//! recognized by its instance ID or, if it runs an older Meetpoint version, by its resume token.
//!
//! Name conflicts with an ephemeral member are resolved the same way. An ephemeral member's key is
//! lost when its process exits, so its name is only reserved while it responds to pings.

use std::time::{Duration, Instant};

use meetpoint_proto::Code;
use meetpoint_proto::wire::{Hello, Refusal};

use crate::Broker;
use crate::api::ConnId;
use crate::state::{Contender, Phase, Presence, Timer};

/// How long a member has to answer: TCP can repeat a lost packet twice.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(3);

impl Broker {
    /// Has the registry admit a node that has proven its key, unless another process with this key is a member.
    pub(crate) fn admit(&mut self, now: Instant, conn: ConnId) {
        match self.other_process(conn) {
            Some((member, refusal)) => self.contend(now, conn, member, refusal),
            None => self.request_admission(conn),
        }
    }

    /// The member with the key of a joining node, if that is another process, and the refusal for the node if the member answers.
    pub(crate) fn other_process(&self, conn: ConnId) -> Option<(ConnId, Refusal)> {
        let Phase::Admitting(joining) = &self.conns.get(&conn)?.phase else { return None };
        let member = *self.clusters.get(&joining.cluster)?.members.get(&joining.hello.node_id)?;
        let is_other = !is_same_process(self.presence(member)?, &joining.hello);
        is_other.then(|| (member, key_in_use(&joining.hello)))
    }

    /// The registry says that another node has the name.
    pub(crate) fn name_refused(&mut self, now: Instant, conn: ConnId, refusal: Refusal) {
        let holder = match self.conns.get(&conn).map(|state| &state.phase) {
            Some(Phase::Admitting(joining)) => self.name_holder(joining).filter(|holder| holder.ephemeral),
            _ => None,
        };
        match holder.and_then(|holder| self.presences.get(&holder.id).copied()) {
            Some(member) => self.contend(now, conn, member, refusal),
            None => self.refuse(now, conn, refusal),
        }
    }

    /// Lets a joining node wait for a member's sign of life.
    fn contend(&mut self, now: Instant, conn: ConnId, member: ConnId, refusal: Refusal) {
        let Some(state) = self.conns.get_mut(&conn) else { return };
        state.phase = match std::mem::replace(&mut state.phase, Phase::Greeting) {
            Phase::Admitting(joining) => Phase::Contending(Box::new(Contender { joining, refusal })),
            phase => phase,
        };
        let Some(presence) = self.presence_mut(member) else { return };
        let is_first = presence.contenders.is_empty();
        presence.contenders.push(conn);
        if is_first {
            self.ask(now, member);
            self.timers.set(Timer::Liveness(member), Some(now + LIVENESS_TIMEOUT));
        }
    }

    /// A member has answered: the nodes that want its key or its name are refused.
    pub(crate) fn contended_alive(&mut self, now: Instant, member: ConnId) {
        self.timers.set(Timer::Liveness(member), None);
        let Some(presence) = self.presence_mut(member) else { return };
        for conn in std::mem::take(&mut presence.contenders) {
            if let Some(Phase::Contending(contender)) = self.conns.get(&conn).map(|state| &state.phase) {
                let refusal = contender.refusal.clone();
                self.refuse(now, conn, refusal);
            }
        }
    }

    /// The member is gone: the joins of the nodes that have waited for it go on.
    pub(crate) fn contended_gone(&mut self, now: Instant, contenders: Vec<ConnId>) {
        for conn in contenders {
            let Some(state) = self.conns.get_mut(&conn) else { continue };
            state.phase = match std::mem::replace(&mut state.phase, Phase::Greeting) {
                Phase::Contending(contender) => Phase::Admitting(contender.joining),
                phase => phase,
            };
            self.admit(now, conn);
        }
    }
}

fn is_same_process(member: &Presence, hello: &Hello) -> bool {
    let is_instance = member.instance.is_some() && member.instance == hello.instance;
    is_instance || (member.resume.is_some() && member.resume == hello.resume)
}

/// Nodes of earlier releases do not know the code, and would try again for ever.
fn key_in_use(hello: &Hello) -> Refusal {
    let refusal = Refusal::new(Code::KeyInUse);
    if hello.instance.is_some() { refusal } else { Refusal { code: Code::Replaced, ..refusal } }
}
