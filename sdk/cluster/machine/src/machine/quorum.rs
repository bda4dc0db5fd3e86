//! Whether this side has the quorum, and this member's part in a change of the rule. `crate::quorum` has the model.
//!
//! No member leads a change. Each confirms the joint phase in its own claim, and the first that sees all confirmations ends it. A
//! confirmation names the roster that its member knows, so a change does not end while some member knows of one that the others don't.

use std::time::Instant;

use meetpoint_proto::NodeId;

use super::{Membership, Timer};
use crate::api::Event;
use crate::quorum::{Quorum, QuorumRecord, QuorumRefusal, QuorumStatus};
use crate::record::{Confirmation, Member, Standing};
use crate::wire::Writer;

/// How often in a period the confirmations are counted during a joint phase.
const COUNTS_PER_PERIOD: u32 = 5;

impl Membership {
    /// Whether this side of the cluster may go on.
    #[must_use]
    pub const fn has_quorum(&self) -> bool {
        self.has_quorum
    }

    /// The record of the cluster's rule. `None` after [`Input::AwaitQuorumRecord`](crate::Input::AwaitQuorumRecord), until one comes.
    #[must_use]
    pub const fn quorum_record(&self) -> Option<&QuorumRecord> {
        self.record.as_ref()
    }

    /// The rule that this member goes by. `None` as long as it has no record.
    #[must_use]
    pub fn quorum(&self) -> Option<QuorumStatus> {
        let record = self.record.as_ref()?;
        let rule = self.or_configured(record.rule.as_ref());
        Some(QuorumStatus {
            rule: rule.clone(),
            is_agreed: record.rule.is_some(),
            previous: record.is_joint.then(|| self.or_configured(record.previous.as_ref()).clone()),
            waiting_for: if record.is_joint { self.unconfirmed(record.version) } else { Vec::new() },
            outdated: self.names(|member| member.is_outdated),
            allows_two_sides: rule.allows_two_sides(self.view.registered()),
        })
    }

    /// The record that begins a change to `rule`, or the present one if it has that rule. Nothing changes until the record is given back
    /// as [`Input::QuorumRecord`](crate::Input::QuorumRecord). The caller must make sure that no two changes begin from the same record.
    ///
    /// # Errors
    /// [`QuorumRefusal`].
    pub fn propose_quorum(&self, rule: Quorum, now_unix_s: u64) -> Result<QuorumRecord, QuorumRefusal> {
        let known = self.record.as_ref().zip(self.quorum()).filter(|_| self.has_joined() && !self.has_left);
        let (record, status) = known.ok_or(QuorumRefusal::NotJoined)?;
        let absent = self.names(|member| member.standing != Standing::Alive);
        if record.rule.as_ref() == Some(&rule) {
            Ok(record.clone())
        } else if record.is_joint {
            Err(QuorumRefusal::Changing { rule: status.rule, waiting_for: status.waiting_for })
        } else if !absent.is_empty() {
            Err(QuorumRefusal::Absent(absent))
        } else if !status.outdated.is_empty() {
            Err(QuorumRefusal::Outdated(status.outdated))
        } else if !rule.is_met(&self.view) {
            Err(QuorumRefusal::NotMet { rule, members: self.names(|_| true) })
        } else {
            // The time keeps versions apart if the registry has lost the record.
            let version = record.version.saturating_add(1).max(now_unix_s);
            Ok(QuorumRecord { version, rule: Some(rule), previous: record.rule.clone(), is_joint: true })
        }
    }

    pub(super) fn look_at_quorum(&mut self) {
        let is_met = |rule: &Option<Quorum>| self.or_configured(rule.as_ref()).is_met(&self.view);
        let is_enough =
            |record: &QuorumRecord| is_met(&record.rule) && (!record.is_joint || is_met(&record.previous));
        let has_quorum = self.has_joined() && self.record.as_ref().is_some_and(is_enough);
        if has_quorum != self.has_quorum {
            self.has_quorum = has_quorum;
            self.event(Event::Quorum(has_quorum));
        }
    }

    /// The epoch of this member's record, which each of its frames carries.
    pub(super) fn epoch(&self) -> u64 {
        self.record.as_ref().map_or(0, QuorumRecord::epoch)
    }

    /// Takes a record if it is later than this member's, and passes it on.
    pub(super) fn adopt(&mut self, now: Instant, record: QuorumRecord) {
        if record.epoch() <= self.epoch() {
            return;
        }
        self.started_in_change = self.record.is_none();
        self.timers.set(Timer::Confirmations, record.is_joint.then_some(now));
        if let Some(rule) = record.rule.clone() {
            let previous = record.is_joint.then(|| self.or_configured(record.previous.as_ref()).clone());
            self.event(Event::QuorumRule { rule, previous });
        }
        self.record = Some(record);
        self.look_at_quorum();
        for node in self.neighbours.clone() {
            self.send_record(node);
        }
    }

    pub(super) fn send_record(&mut self, to: NodeId) {
        if let Some(frame) = self.record.as_ref().map(Writer::with_record) {
            self.push_frame(to, frame);
        }
    }

    /// Confirms the joint phase, and ends it if all members have.
    pub(super) fn count_confirmations(&mut self, now: Instant) {
        let Some(record) = self.record.clone().filter(|record| record.is_joint) else { return };
        self.timers.set(Timer::Confirmations, Some(now + self.config.period / COUNTS_PER_PERIOD));
        if !self.has_joined() || self.strangers().next().is_some() {
            return;
        }
        let wanted = Confirmation { version: record.version, roster: self.view.roster() };
        let own = self.view.own().confirmation;
        // Each confirmation is gossiped to all members, so it is updated for a new roster only while all are present and the
        // change can complete.
        let is_due = own.is_none_or(|own| own.version != wanted.version)
            || own != Some(wanted) && self.view.present() == self.view.registered();
        if is_due {
            self.confirm(now, wanted);
        }
        if self.registered().all(|member| member.confirmation == Some(wanted)) {
            self.adopt(now, QuorumRecord { previous: None, is_joint: false, ..record });
        }
    }

    /// The contacts that may be members without this one knowing them. Members that start together during a change must not take
    /// themselves for the whole cluster.
    fn strangers(&self) -> impl Iterator<Item = &NodeId> {
        self.contacts.iter().filter(|node| self.started_in_change && self.view.get(node).is_none())
    }

    /// Those that hold up a change: members that have not confirmed it, or else those that know another roster.
    fn unconfirmed(&self, version: u64) -> Vec<String> {
        let mut names = self.names(|member| member.confirmation.is_none_or(|told| told.version != version));
        if names.is_empty() {
            let wanted = Confirmation { version, roster: self.view.roster() };
            names = self.names(|member| !member.standing.is_present());
            if names.is_empty() {
                names = self.names(|member| member.confirmation != Some(wanted));
            }
        }
        names.extend(self.strangers().map(NodeId::to_string));
        names
    }

    fn or_configured<'a>(&'a self, rule: Option<&'a Quorum>) -> &'a Quorum {
        rule.unwrap_or(&self.config.quorum)
    }

    fn registered(&self) -> impl Iterator<Item = &Member> {
        self.view.iter().filter(|member| member.standing.is_registered())
    }

    /// The sorted names of the registered members of which this is true.
    fn names(&self, is_so: impl Fn(&&Member) -> bool) -> Vec<String> {
        let mut names: Vec<String> =
            self.registered().filter(is_so).map(|member| member.profile.name.to_string()).collect();
        names.sort();
        names
    }
}
