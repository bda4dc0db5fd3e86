//! A bounded record of failed logins by source address.
//!
//! Operators block the addresses in this record, so a request may only be added if its nonce or its
//! TCP connection proves that the sender owns the source address.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use crate::auth::LoginFault;

/// Limits the memory and the number of log lines that an attack from many addresses can cause.
const MAX_SOURCES: usize = 1024;
/// One host usually owns a whole IPv6 /64, and must not be able to displace all other sources.
const MAX_SOURCES_PER_PREFIX: usize = 16;
/// Enough for an expiry time and a Matrix user ID of typical length.
const MAX_USERNAME_LEN: usize = 64;

/// The failed logins from one address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedLogin {
    /// Why the credentials were rejected. This is only [`LoginFault::Expired`] if all of them had
    /// expired, so that a client cannot hide its guesses behind a harmless failure.
    pub fault: LoginFault,
    /// The username that belongs to `fault`, shortened and with `?` for each unusual character. It
    /// is empty if the client only sent a hash.
    pub username: String,
    /// The number of rejected requests.
    pub count: u64,
}

impl FailedLogin {
    /// A single failure. `username` is the unchecked value from the request.
    #[must_use]
    pub fn new(fault: LoginFault, username: &[u8]) -> Self {
        // Log filters such as that of fail2ban must not find fields or quotes in the name.
        let printable = |c: char| if c.is_alphanumeric() || "._-+@:/ ".contains(c) { c } else { '?' };
        let username = crate::refusals::chars_of(username, MAX_USERNAME_LEN).map(printable).collect();
        Self { fault, username, count: 1 }
    }
}

/// The failed logins from all addresses.
#[derive(Debug, Default)]
pub struct FailedLogins {
    /// The failures by source address.
    pub sources: BTreeMap<IpAddr, FailedLogin>,
    /// The number of failures from addresses for which there was no room.
    pub unlisted: u64,
}

impl FailedLogins {
    /// Adds failures from one address.
    pub fn add(&mut self, source: IpAddr, login: FailedLogin) {
        if let Some(known) = self.sources.get_mut(&source) {
            let count = known.count + login.count;
            if known.count == 0 || login.fault != LoginFault::Expired {
                *known = login;
            }
            known.count = count;
        } else if self.has_room_for(source) {
            self.sources.insert(source, login);
        } else {
            self.unlisted += login.count;
        }
    }

    /// Adds all failures from another record.
    pub fn merge(&mut self, other: Self) {
        self.unlisted += other.unlisted;
        for (source, login) in other.sources {
            self.add(source, login);
        }
    }

    fn has_room_for(&self, source: IpAddr) -> bool {
        if self.sources.len() >= MAX_SOURCES {
            return false;
        }
        let IpAddr::V6(source) = source else { return true };

        let host_bits = u128::from(u64::MAX);
        let first = IpAddr::V6(Ipv6Addr::from_bits(source.to_bits() & !host_bits));
        let last = IpAddr::V6(Ipv6Addr::from_bits(source.to_bits() | host_bits));
        self.sources.range(first..=last).count() < MAX_SOURCES_PER_PREFIX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_is_bounded_in_total_and_per_prefix() {
        let mut logins = FailedLogins::default();
        let login = FailedLogin::new(LoginFault::Password, b"phone");

        for host in 0..2000_u16 {
            logins.add([0x2001, 0xdb8, 0, 0, host, 0, 0, 1].into(), login.clone());
        }
        assert_eq!(logins.sources.len(), MAX_SOURCES_PER_PREFIX);

        for prefix in 1..=2000_u16 {
            logins.add([0x2001, 0xdb8, 0, prefix, 0, 0, 0, 1].into(), login.clone());
        }
        assert_eq!(logins.sources.len(), MAX_SOURCES);
        assert_eq!(logins.unlisted, 4000 - MAX_SOURCES as u64);
    }

    #[test]
    fn expired_credentials_do_not_hide_a_guess() {
        let mut logins = FailedLogins::default();
        let source = IpAddr::from([192, 0, 2, 1]);

        for fault in [LoginFault::Expired, LoginFault::Password, LoginFault::Expired] {
            logins.add(source, FailedLogin::new(fault, b"phone"));
        }
        assert_eq!(logins.sources[&source].fault, LoginFault::Password);
        assert_eq!(logins.sources[&source].count, 3);
    }
}
