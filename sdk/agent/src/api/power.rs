//! Network and power state changes that the application reports to the agent.

/// An input about the device's network or battery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Power {
    /// The node becomes dormant whenever it has no peers.
    AllowDormancy,
    /// The network may be another one, even if the machine's addresses are the same.
    NetworkChanged,
    /// The node gives up its server and its paths until [`Power::Resume`].
    Suspend,
    /// A suspended node joins again, and restores its paths.
    Resume,
}
