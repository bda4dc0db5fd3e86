//! The decision table that classifies a seed.
//!
//! The network type that the user declared is accepted unless the seed's address contradicts it.

use super::{SeedFacts, fits};
use crate::addr::AddressClass;
use crate::code::Code;
use crate::network::{Evidence, NetworkClass, NetworkType};

/// The user's declaration of a seed's network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeedWord {
    /// The seed was declared PUBLIC.
    Public,
    /// The seed was declared PRIVATE.
    Private,
    /// The operator lists the seed among the cluster's seeds and does not declare its network.
    Listed,
    /// The seed has registered itself, and the operator has not approved it.
    None,
}

/// The outcome of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeedOutcome {
    /// The declaration contradicts the address.
    Mismatch(Code),
    /// The seed has this class.
    Counts {
        /// The class.
        class: NetworkClass,
        /// The evidence for the class.
        evidence: Evidence,
    },
    /// The seed is not public until it is proven to be.
    Discover,
}

/// One row of [`SEED`]. An empty list means "any".
#[derive(Debug)]
pub struct SeedRow {
    /// The row's stable name.
    pub name: &'static str,
    /// The user's declaration.
    pub words: &'static [SeedWord],
    /// The class of the seed's address; special-purpose addresses count as private.
    pub addresses: &'static [AddressClass],
    /// The outcome.
    pub outcome: SeedOutcome,
}

/// A seed's class. The last row matches everything else.
pub const SEED: &[SeedRow] = {
    use AddressClass::{Loopback, Private, Public};
    const DECLARED: SeedOutcome =
        SeedOutcome::Counts { class: NetworkClass::PublicReachable, evidence: Evidence::Declared };
    &[
        SeedRow {
            name: "seed/declared-public-but-private",
            words: &[SeedWord::Public],
            addresses: &[Loopback, Private],
            outcome: SeedOutcome::Mismatch(Code::DeclaredPublicButPrivate),
        },
        SeedRow {
            name: "seed/declared-public",
            words: &[SeedWord::Public],
            addresses: &[Public],
            outcome: DECLARED,
        },
        SeedRow {
            name: "seed/declared-private-but-public",
            words: &[SeedWord::Private],
            addresses: &[Public],
            outcome: SeedOutcome::Mismatch(Code::DeclaredPrivateButPublic),
        },
        SeedRow {
            name: "seed/listed-public",
            words: &[SeedWord::Listed],
            addresses: &[Public],
            outcome: DECLARED,
        },
        SeedRow {
            name: "seed/loopback",
            words: &[SeedWord::Private, SeedWord::Listed],
            addresses: &[Loopback],
            outcome: SeedOutcome::Counts { class: NetworkClass::Loopback, evidence: Evidence::Observed },
        },
        SeedRow {
            name: "seed/private",
            words: &[SeedWord::Private, SeedWord::Listed],
            addresses: &[Private],
            outcome: SeedOutcome::Counts { class: NetworkClass::Private, evidence: Evidence::Observed },
        },
        SeedRow { name: "seed/unvouched", words: &[], addresses: &[], outcome: SeedOutcome::Discover },
    ]
};

/// The row of [`SEED`] that decides.
#[must_use]
pub fn seed(word: SeedWord, address: AddressClass) -> &'static SeedRow {
    let address = address.of_a_host();
    let row = SEED.iter().find(|row| fits(row.words, &word) && fits(row.addresses, &address));
    row.unwrap_or(&SEED[SEED.len() - 1])
}

/// Whether a seed in the operator's list counts as public. `declared` is its declared network; without one, being listed
/// with a public address declares it PUBLIC.
///
/// # Errors
/// The [`Code`] of the contradiction.
pub fn seed_check(declared: Option<NetworkType>, address: AddressClass) -> Result<SeedFacts, Code> {
    let word = match declared {
        Some(NetworkType::Public) => SeedWord::Public,
        Some(NetworkType::Private) => SeedWord::Private,
        None => SeedWord::Listed,
    };
    match seed(word, address).outcome {
        SeedOutcome::Mismatch(code) => Err(code),
        SeedOutcome::Counts { class, .. } => Ok(SeedFacts { public: class.is_public_and_reachable() }),
        SeedOutcome::Discover => Ok(SeedFacts { public: false }),
    }
}
