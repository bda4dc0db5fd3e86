//! The record of one member, and which of two claims about it is the newer.
//!
//! A claim is an incarnation and a [`Standing`]. The greater pair wins, whichever member sends it and in whatever order claims
//! arrive, so all members end with the same view. Only a member itself raises its incarnation: when it starts, when its profile
//! changes, and to refute a claim that it is suspect or dead.

use std::collections::BTreeSet;
use std::time::Instant;

use meetpoint_proto::{NodeId, NodeName};

/// A member's description of itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Profile {
    /// The member's name, unique among living members.
    pub name: NodeName,
    /// When the member's process started, by its own clock.
    pub started_unix_ms: u64,
    /// Data that the program publishes about itself; at most [`MAX_DETAILS`] bytes.
    pub details: Vec<u8>,
}

/// Bytes of [`Profile::details`]: with it a profile still fits into one datagram.
pub const MAX_DETAILS: usize = 800;

/// The state of a member. Within one incarnation a later variant overrides an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// The member answers.
    Alive,
    /// Some member gets no answer from it.
    Suspect,
    /// The member has not refuted a suspicion in time.
    Dead,
    /// The member has left gracefully, or another one has taken its name after its death.
    Left,
    /// An operator has removed the member: no incarnation brings it back.
    Removed,
}

impl Standing {
    /// Whether the member takes part: it is probed, and gossip goes to it.
    #[must_use]
    pub const fn is_present(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    /// Whether the member counts for the majority: it is or should be there.
    #[must_use]
    pub const fn is_registered(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect | Self::Dead)
    }
}

/// Names a member that suspects another: the first bytes of its id.
pub(crate) type Accuser = u32;

/// The confirmations after which a suspicion has its shortest duration (Lifeguard, section 4.2).
pub(crate) const CONFIRMATIONS: usize = 3;

/// A member's word that it is in the joint phase of a change of the quorum rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Confirmation {
    /// The version of the change.
    pub(crate) version: u64,
    /// A digest of the registered members that it knows.
    pub(crate) roster: u64,
}

/// A claim about a member, as it travels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    pub(crate) standing: Standing,
    /// The members that suspect this one.
    pub(crate) accusers: BTreeSet<Accuser>,
    pub(crate) profile: Profile,
    pub(crate) confirmation: Option<Confirmation>,
}

/// One member, as this member sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The member's id.
    pub id: NodeId,
    /// The member's description of itself.
    pub profile: Profile,
    /// Rises with each start of the member's process, each change of its profile, each refutation and each confirmation of a quorum rule.
    pub incarnation: u64,
    /// The member's state.
    pub standing: Standing,
    /// When the member got this standing.
    pub since: Instant,
    /// When the member was last heard directly. Only its neighbours hear from it.
    pub last_heard: Option<Instant>,
    pub(crate) accusers: BTreeSet<Accuser>,
    pub(crate) confirmation: Option<Confirmation>,
    /// The member's last frame to this one was of a release without agreed quorum rules.
    pub(crate) is_outdated: bool,
}

/// The change that a claim has made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// No change: the claim is known or outdated.
    None,
    /// The suspicion has more accusers.
    Confirmed,
    /// The incarnation or standing has changed. This was the former standing.
    From(Standing),
}

impl Member {
    pub(crate) fn new(now: Instant, claim: Claim) -> Self {
        let Claim { node: id, incarnation, standing, accusers, profile, confirmation } = claim;
        Self {
            id,
            profile,
            incarnation,
            standing,
            since: now,
            last_heard: None,
            accusers,
            confirmation,
            is_outdated: false,
        }
    }

    pub(crate) fn claim(&self) -> Claim {
        Claim {
            node: self.id,
            incarnation: self.incarnation,
            standing: self.standing,
            accusers: self.accusers.clone(),
            profile: self.profile.clone(),
            confirmation: self.confirmation,
        }
    }

    /// Applies a claim if it is newer.
    pub(crate) fn merge(&mut self, now: Instant, claim: Claim) -> Change {
        let (known, told) = ((self.incarnation, self.standing), (claim.incarnation, claim.standing));
        if told == known && self.standing == Standing::Suspect {
            let before = self.accusers.len();
            self.accuse(claim.accusers);
            return if self.accusers.len() > before { Change::Confirmed } else { Change::None };
        }
        if told <= known || self.standing == Standing::Removed {
            return Change::None;
        }
        let former = self.standing;
        if claim.incarnation > self.incarnation {
            self.is_outdated &= self.profile.started_unix_ms == claim.profile.started_unix_ms;
            self.profile = claim.profile;
            self.confirmation = claim.confirmation;
        }
        (self.incarnation, self.standing) = told;
        self.accusers.clear();
        if self.standing == Standing::Suspect {
            self.accuse(claim.accusers);
        }
        if former != self.standing {
            self.since = now;
        }
        Change::From(former)
    }

    fn accuse(&mut self, accusers: BTreeSet<Accuser>) {
        for accuser in accusers {
            if self.accusers.len() <= CONFIRMATIONS {
                self.accusers.insert(accuser);
            }
        }
    }
}

/// The short name of a member that suspects another.
pub(crate) fn accuser(node: &NodeId) -> Accuser {
    let [a, b, c, d, ..] = *node.as_bytes();
    u32::from_be_bytes([a, b, c, d])
}
