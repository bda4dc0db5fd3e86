//! Whether two nodes can meet directly, and how. Computed from their two NATs alone.
//!
//! A side with an endpoint-independent mapping sends from where the server observed it. A symmetric side sends from
//! another port, so the peer has to learn that port from a packet that its filter lets in. Two symmetric sides meet
//! only if the ports of one can be predicted, or are few enough to guess.

use meetpoint_proto::{Evidence, Filtering, Mapping, NatBehavior, NetworkClass};

use super::middlebox::{MiddleboxKind, Ports};

/// How two nodes can meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// By sending to observed addresses, for certain.
    Direct,
    /// By predicting the next ports, or a small set of them.
    Predictable,
    /// By many sockets on one side and many guesses on the other, almost certainly.
    Birthday,
    /// By many flows on both sides within small blocks of ports, likely.
    Block,
    /// Not worth trying: with many flows, the blocks of ports are exhausted.
    UsedUp,
    /// Perhaps by luck, without a guarantee.
    Unclear,
    /// Not directly.
    Relay,
}

pub fn verdict(a: MiddleboxKind, b: MiddleboxKind) -> Verdict {
    use Ports::{Block, Random, Sequential};
    if direct(a, b) {
        return Verdict::Direct;
    }
    let few = |ports: Ports| matches!(ports, Sequential(_) | Block { .. });
    match (is_fixed(a), is_fixed(b)) {
        (true, _) | (_, true) => match if is_fixed(a) { b.ports } else { a.ports } {
            Sequential(_) | Block { .. } => Verdict::Predictable,
            Random => Verdict::Birthday,
            Ports::Preserved | Ports::Rewritten => Verdict::Unclear,
        },
        (false, false) => match (a.ports, b.ports) {
            (Sequential(_), Sequential(_)) => Verdict::Predictable,
            (Block { reused: false, .. }, other) | (other, Block { reused: false, .. }) if few(other) => {
                Verdict::UsedUp
            }
            (one, other) if few(one) && few(other) => Verdict::Block,
            (Random, _) | (_, Random) => Verdict::Relay,
            _ => Verdict::Unclear,
        },
    }
}

/// Meet by sending to observed addresses at the same time and learning the peer's real source.
pub fn direct(a: MiddleboxKind, b: MiddleboxKind) -> bool {
    use Filtering::{AddressAndPortDependent as Strict, EndpointIndependent as Open};
    let chasing = |middlebox: MiddleboxKind| middlebox.mapping == Mapping::AddressAndPortDependent;
    match (is_fixed(a), is_fixed(b)) {
        (true, true) => true,
        (true, false) => a.filtering != Strict,
        (false, true) => b.filtering != Strict,
        (false, false) if chasing(a) && chasing(b) => false,
        (false, false) => {
            (a.filtering == Open && b.filtering != Strict) || (b.filtering == Open && a.filtering != Strict)
        }
    }
}

fn is_fixed(middlebox: MiddleboxKind) -> bool {
    matches!(middlebox.mapping, Mapping::None | Mapping::EndpointIndependent)
}

/// The class that the server must find: proven reachable exactly if the server can send a dial-back
/// and the filter admits any source.
pub fn class(middlebox: MiddleboxKind, has_second_address: bool) -> (NetworkClass, Evidence) {
    match (middlebox.filtering, middlebox.mapping) {
        (Filtering::EndpointIndependent, _) if has_second_address => {
            (NetworkClass::PublicReachable, Evidence::Proven)
        }
        (_, Mapping::None) => (NetworkClass::PublicUndefined, Evidence::Observed),
        (_, _) => (NetworkClass::Private, Evidence::Observed),
    }
}

/// Returns whether a node has measured all that the server's addresses allow, and nothing wrong.
pub fn is_measured(middlebox: MiddleboxKind, found: NatBehavior, has_second_address: bool) -> bool {
    if has_second_address {
        return found.mapping == Some(middlebox.mapping) && found.filtering == Some(middlebox.filtering);
    }

    let may_assume = matches!(middlebox.mapping, Mapping::EndpointIndependent | Mapping::AddressDependent);
    let has_mapping = found.mapping == Some(middlebox.mapping) || (may_assume && found.is_mapping_assumed());
    let filters_by_port = middlebox.filtering == Filtering::AddressAndPortDependent;
    has_mapping && found.filtering == filters_by_port.then_some(middlebox.filtering)
}
