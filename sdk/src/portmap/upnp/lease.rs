//! Manages the lifetime of a UPnP port mapping.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Router, UpnpError, external};

/// The mapping's description, which the router shows its owner.
const DESCRIPTION: &str = "meetpoint";
/// The error `NoSuchEntryInArray`, which means that the router does not have the mapping.
const NO_SUCH_ENTRY: u16 = 714;
/// A lease without an end.
const PERMANENT: u32 = 0;
/// The maximum number of requests for one mapping. Each is adjusted to the previous error.
const MAX_TRIES: usize = 6;

/// The terms that a mapping is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Terms {
    /// The port at the router.
    external: u16,
    /// The node's own port.
    internal: u16,
    lease_s: u32,
}

impl Terms {
    /// The terms to try after these were refused, if any may help. The errors are those of AddPortMapping (WANIPConnection:1, section
    /// 2.4.16; WANIPConnection:2, section 2.5.16).
    ///
    /// Two errors are left as they are on purpose. 727 wants the wildcard as external port, which would lead every free
    /// port of the router to this machine. 728 says that the router has no place for one more mapping.
    fn after(self, error: u16) -> Option<Self> {
        match error {
            // OnlyPermanentLeasesSupported, and Invalid Args, which some routers return for any finite lease.
            725 | 402 if self.lease_s != PERMANENT => Some(Self { lease_s: PERMANENT, ..self }),
            // SamePortValuesRequired.
            724 if self.external != self.internal => Some(Self { external: self.internal, ..self }),
            // ConflictInMappingEntry, ConflictWithOtherMechanisms, and the errors with which routers refuse a port: Action
            // Failed, Action not authorized.
            718 | 729 | 501 | 606 => Some(Self { external: other_port(self.external), ..self }),
            _ => None,
        }
    }
}

/// A mapping.
#[derive(Debug)]
pub(in crate::portmap) struct Lease {
    router: Router,
    terms: Terms,
    lifetime: Duration,
}

impl Lease {
    /// Asks the router to map a port, preferably to the same number.
    pub(in crate::portmap) async fn ask(
        router: Router,
        port: u16,
        lifetime: Duration,
    ) -> Result<Self, UpnpError> {
        let lease_s = u32::try_from(lifetime.as_secs()).unwrap_or(u32::MAX);
        let terms = Terms { external: port, internal: port, lease_s };
        let mut lease = Self { router, terms, lifetime };
        lease.add().await?;
        Ok(lease)
    }

    pub(in crate::portmap) fn addr(&self) -> SocketAddr {
        SocketAddr::new(self.router.external, self.terms.external)
    }

    /// A permanent lease is renewed like any other: routers forget.
    pub(in crate::portmap) fn lifetime(&self) -> Duration {
        self.lifetime
    }

    /// Renews the mapping. The external port may change.
    pub(in crate::portmap) async fn renew(&mut self) -> Result<(), UpnpError> {
        self.router.learn_external().await?;
        self.add().await
    }

    /// Returns whether the router has lost the mapping or has another address.
    pub(in crate::portmap) async fn is_lost(&self) -> bool {
        // Some routers cannot look up a mapping, and reject the request with another error.
        if matches!(self.call("GetSpecificPortMappingEntry").await, Err(UpnpError::Refused(NO_SUCH_ENTRY))) {
            return true;
        }

        // This also fails if the router's service has restarted on another port.
        let response = self.router.call("GetExternalIPAddress", &[]).await;
        response.ok().and_then(|response| external(&response)) != Some(self.router.external)
    }

    pub(in crate::portmap) async fn remove(self) -> Result<(), UpnpError> {
        self.call("DeletePortMapping").await?;
        Ok(())
    }

    /// Calls an action that refers to this mapping.
    async fn call(&self, action: &str) -> Result<String, UpnpError> {
        let port = self.terms.external.to_string();
        let arguments = [("NewRemoteHost", ""), ("NewExternalPort", &*port), ("NewProtocol", "UDP")];
        self.router.call(action, &arguments).await
    }

    async fn add(&mut self) -> Result<(), UpnpError> {
        let mut tries = 1;
        loop {
            let refused = match self.add_by(self.terms).await {
                Err(UpnpError::Refused(error)) => error,
                added => return added,
            };
            let next = self.terms.after(refused).filter(|_| tries < MAX_TRIES);
            self.terms = next.ok_or(UpnpError::Refused(refused))?;
            tries += 1;
        }
    }

    async fn add_by(&self, terms: Terms) -> Result<(), UpnpError> {
        let [external, internal] = [terms.external, terms.internal].map(|port| port.to_string());
        let (local, lease_s) = (self.router.local.to_string(), terms.lease_s.to_string());
        let arguments = [
            ("NewRemoteHost", ""),
            ("NewExternalPort", &*external),
            ("NewProtocol", "UDP"),
            ("NewInternalPort", &*internal),
            ("NewInternalClient", &*local),
            ("NewEnabled", "1"),
            ("NewPortMappingDescription", DESCRIPTION),
            ("NewLeaseDuration", &*lease_s),
        ];
        self.router.call("AddPortMapping", &arguments).await.map(|_| ())
    }
}

/// Derives another port to try: far from `port`, and never a system port.
fn other_port(port: u16) -> u16 {
    port.wrapping_mul(31).wrapping_add(7_919) | 0x8000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternative_port_differs_and_is_unprivileged() {
        for port in [0, 1, 4_000, 32_768, 65_535] {
            let other = other_port(port);
            assert!(other >= 0x8000 && other != port, "{port}: {other}");
        }
    }
}
