//! Resolves conflicts between two processes that use the same key, or two nodes that use the same
//! name.
//!
//! When a second process joins with the same key as a connected member, the usual cause is a
//! restart. However, the process may also be running on a clone of the member's machine, and the
//! two would then keep disconnecting each other. To tell these cases apart, the broker pings the
//! existing member. If the member responds, the new process is rejected. If not, the broker assumes
//! the member has crashed or lost connectivity and admits the new process.
//!
//! A process that is merely reconnecting replaces its previous connection immediately. The broker
//! recognizes the process by its instance ID (or by its resume token, for older Meetpoint
//! versions).
//!
//! Name conflicts with an ephemeral member are resolved the same way. Ephemeral members lose their
//! key when they exit, so their names are only reserved for as long as they respond to pings.

use std::time::{Duration, Instant};

use meetpoint_proto::Code;
use meetpoint_proto::wire::{Hello, Refusal};

use crate::Broker;
use crate::api::ConnId;
use crate::state::{Contender, Phase, Timer};

/// How long a member has to respond. TCP can retransmit a lost packet twice in this time.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(3);

impl Broker {
    /// Requests admission for a node that has proven its key, unless another process with this key
    /// is online.
    pub(crate) fn admit(&mut self, now: Instant, conn: ConnId) {
        match self.other_process(conn) {
            Some((member, refusal)) => self.contend(now, conn, member, refusal),
            None => self.request_admission(conn),
        }
    }

    /// Returns the member that has a joining node's key if it is another process, and the error to
    /// send the node if that member responds.
    pub(crate) fn other_process(&self, conn: ConnId) -> Option<(ConnId, Refusal)> {
        let Phase::Admitting(joining) = &self.conns.get(&conn)?.phase else { return None };
        let member = *self.clusters.get(&joining.cluster)?.members.get(&joining.hello.node_id)?;
        let is_other = !self.presence(member)?.identity.is_same_process(&joining.hello);
        is_other.then(|| (member, key_in_use(&joining.hello)))
    }

    /// Handles a join that the registry has rejected because another node has the name.
    pub(crate) fn name_refused(&mut self, now: Instant, conn: ConnId, mut refusal: Refusal) {
        let Some(Phase::Admitting(joining)) = self.conns.get(&conn).map(|state| &state.phase) else {
            return self.refuse(now, conn, refusal);
        };
        if joining.hello.page {
            let source = if joining.hello.pass.is_some() { "claim of its pass" } else { "option" };
            refusal.hint = format!(
                "another tab or node has the name {}; give each tab its own name in the `name` {source}, or \
                 supply the `key` with which the name was registered",
                joining.name
            );
        }

        let holder = self.name_holder(joining).filter(|holder| holder.identity.is_ephemeral());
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
        if presence.liveness.add_contender(conn) {
            self.send_ping(now, member);
            self.timers.set(Timer::Liveness(member), Some(now + LIVENESS_TIMEOUT));
        }
    }

    /// Rejects the nodes that want a member's key or name, after the member has responded.
    pub(crate) fn contended_alive(&mut self, now: Instant, member: ConnId) {
        self.timers.set(Timer::Liveness(member), None);
        let Some(presence) = self.presence_mut(member) else { return };
        for conn in presence.liveness.take_contenders() {
            if let Some(Phase::Contending(contender)) = self.conns.get(&conn).map(|state| &state.phase) {
                let refusal = contender.refusal.clone();
                self.refuse(now, conn, refusal);
            }
        }
    }

    /// Continues the joins that were waiting for a member, after its session has ended.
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

/// Builds the error for a key that is in use. Older nodes do not know its code and would retry
/// forever, so they receive `Replaced`.
fn key_in_use(hello: &Hello) -> Refusal {
    let mut refusal = Refusal::new(Code::KeyInUse);
    if hello.page {
        refusal.hint = "another tab or program is already connected with this key; close it, call `leave` \
                        on its node, or join with a key from `newKey`"
            .to_owned();
    }

    if hello.instance.is_some() { refusal } else { Refusal { code: Code::Replaced, ..refusal } }
}
