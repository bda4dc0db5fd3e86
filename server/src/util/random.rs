//! Generates random bytes and strings for secrets and keys, using the operating system's random
//! number generator.

use meetpoint_proto::id::Fingerprint;

/// Bytes of the system's random number generator.
pub(crate) fn bytes<const N: usize>() -> Result<[u8; N], getrandom::Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

/// A random text: 256 bits in 52 characters of base32.
pub(crate) fn text() -> Result<String, getrandom::Error> {
    Ok(Fingerprint::from_bytes(bytes()?).to_string())
}
