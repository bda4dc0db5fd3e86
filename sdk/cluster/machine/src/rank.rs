//! Rendezvous hashing (Thaler and Ravishankar, 1998): which member a key belongs to, without a table that all would have to share.
//!
//! Members are hashed by their names, so one that was restarted keeps its keys.

/// A member's rank for a key. The key belongs to the member with the greatest.
pub(crate) const fn rank(member: u64, key: u64) -> u64 {
    mix(member ^ key)
}

/// FNV-1a: the same in all programs of a cluster, whatever they were built with.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xCBF2_9CE4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01B3)
    })
}

/// The finalizer of SplitMix64.
pub(crate) const fn mix(mut value: u64) -> u64 {
    value = value.wrapping_add(0x9E37_79B9_7F4A_7C15);
    value = (value ^ (value >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    value ^ (value >> 31)
}
