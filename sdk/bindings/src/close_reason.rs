//! Lists the close reasons, so that other languages can represent them as plain enums.

use meetpoint::CloseReason;

/// One value of each variant. The position determines the number in the C ABI, so only append.
pub static CLOSE_REASONS: [CloseReason; 17] = [
    CloseReason::Closed,
    CloseReason::NodeEnded,
    CloseReason::ClosedByPeer { code: 0, message: String::new() },
    CloseReason::PeerLeft,
    CloseReason::PeerRestarted,
    CloseReason::PeerRemoved,
    CloseReason::PeerBusy,
    CloseReason::NotAccepted,
    CloseReason::PathLost,
    CloseReason::TimedOut,
    CloseReason::AccessRevoked,
    CloseReason::Removed,
    CloseReason::ProtocolViolation,
    CloseReason::Reset,
    CloseReason::OverBudget,
    CloseReason::PeerPassExpired,
    CloseReason::AccessExpired,
];
