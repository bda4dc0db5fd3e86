//! Rejects the settings that a page cannot honor.

use meetpoint_proto::ClusterNetwork;

use super::Builder;
use crate::node::start_error::StartError;

const NO_UDP: &str = "it has no UDP socket, so remove this setting";

impl Builder {
    pub(super) fn check_page_settings(&self) -> Result<(), StartError> {
        let settings = [
            ("a key file", self.key_file.is_some(), "store the key yourself, and supply it as `key`"),
            ("a UDP address", self.udp_addr.is_some() || self.port.is_some(), NO_UDP),
            ("a node address", self.node_addr.is_some(), NO_UDP),
            ("a declared network type", self.declared.is_some(), NO_UDP),
            ("detours", self.detours.is_some(), NO_UDP),
            ("a proxy", self.proxy.is_some(), "configure the proxy in the browser instead"),
            ("root certificates", !self.root_certificates.is_empty(), "add them to the browser instead"),
            (
                "a fingerprint",
                !self.fingerprints.is_empty(),
                "give the server a certificate that browsers trust, using ACME or a reverse proxy",
            ),
            (
                "the restriction to a PRIVATE network",
                self.expect == Some(ClusterNetwork::Private),
                "it cannot see where the browser sends its traffic, so remove this setting",
            ),
        ];

        match settings.into_iter().find(|(_, is_set, _)| *is_set) {
            Some((setting, _, hint)) => Err(StartError::Unsupported { setting, hint }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_settings_that_need_an_operating_system_are_rejected() {
        let page = || Builder::default().name("alice").relay_only(true);
        assert!(page().check_page_settings().is_ok());

        for (builder, expected) in [
            (page().key_file("alice.key"), "a key file"),
            (page().root_certificates(""), "root certificates"),
            (page().port(4000), "a UDP address"),
            (page().proxy("http://proxy:3128"), "a proxy"),
            (page().expect_network(ClusterNetwork::Private), "PRIVATE"),
        ] {
            let error = builder.check_page_settings().unwrap_err();
            assert!(error.to_string().contains(expected) && !error.is_transient(), "{error}");
        }
    }
}
