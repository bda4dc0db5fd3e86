//! Fallback to the name server on the local machine.
//!
//! As specified in resolv.conf(5), the local name server is used if `/etc/resolv.conf` is missing
//! or does not list any name servers.

use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::system_conf::parse_resolv_conf;

/// Settings that ask this machine, with the file's search domains and options.
pub(crate) fn local_settings() -> Result<(ResolverConfig, ResolverOpts), NetError> {
    with_local_server(&std::fs::read("/etc/resolv.conf").unwrap_or_default())
}

fn with_local_server(file: &[u8]) -> Result<(ResolverConfig, ResolverOpts), NetError> {
    parse_resolv_conf([file, b"\nnameserver 127.0.0.1\n"].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_without_a_name_server_keeps_its_other_settings() {
        let (config, options) = with_local_server(b"search lan\noptions ndots:3\n# no line end").unwrap();
        assert!(config.name_servers()[0].ip.is_loopback());
        assert_eq!(config.search()[0].to_ascii(), "lan");
        assert_eq!(options.ndots, 3);
    }
}
