//! The flags for automatic certificates, shared by servers and seeds.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use data_encoding::BASE64URL_NOPAD;
use meetpoint_acme::{AccountBinding, AcmeDirectory, HostName, LETS_ENCRYPT};
use meetpoint_io::text_file::read_secret;
use meetpoint_proto::addr;
use meetpoint_proto::seed::Host;

use super::{ConfigError, ServeConfig, StreamAddr};

/// The port on which certificate authorities validate HTTP-01 challenges (RFC 8555, section 8.3).
const HTTP_PORT: u16 = 80;
/// The limit for one server. Each name needs a separate order.
pub(crate) const MAX_ACME_NAMES: usize = 16;

/// Automatic certificates.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Automatic certificates")]
pub struct AcmeArgs {
    /// Obtain and renew a trusted TLS certificate automatically.
    ///
    /// The certificate authority (Let's Encrypt by default) must be able to reach this machine on
    /// TCP port 443 or 80. By using it, you accept its terms of service. The private key does not
    /// change, so existing join tokens remain valid.
    #[arg(long, env = "MEETPOINT_ACME", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub acme: Option<bool>,
    /// Host names or IP addresses for which --acme obtains certificates.
    ///
    /// The first one is used in `turns:` URLs. Defaults to the public host name of this machine, or
    /// to its public IP address if it has no name.
    #[arg(long = "acme-domain", env = "MEETPOINT_ACME_DOMAIN", value_name = "NAME", value_delimiter = ',', value_parser = domain_or_ip)]
    pub acme_domains: Vec<HostName>,
    /// Address to listen on for the HTTP-01 challenges of --acme, or `off`.
    ///
    /// Defaults to port 80 on the IP address of --http, unless that port is unavailable or
    /// --trusted-proxy is set. With `off`, only TLS-ALPN-01 on port 443 is used.
    #[arg(long, env = "MEETPOINT_ACME_HTTP", value_name = "IP:PORT|off")]
    pub acme_http: Option<StreamAddr>,
    /// ACME directory URL of the certificate authority, or `off`.
    ///
    /// This applies to --acme and to published host names. By using a certificate authority, you
    /// accept its terms of service.
    #[arg(long, env = "MEETPOINT_ACME_DIRECTORY", value_name = "URL|off", default_value = LETS_ENCRYPT)]
    pub acme_directory: AcmeDirectory,
    /// Key ID for a certificate authority that requires external account binding, such as ZeroSSL.
    #[arg(long, env = "MEETPOINT_ACME_EAB_ID", value_name = "ID", value_parser = key_id, requires = "acme_eab_key_file")]
    pub acme_eab_id: Option<String>,
    /// File containing the HMAC key that belongs to --acme-eab-id, in base64url format.
    #[arg(long, env = "MEETPOINT_ACME_EAB_KEY_FILE", value_name = "FILE", requires = "acme_eab_id")]
    pub acme_eab_key_file: Option<PathBuf>,
}

impl AcmeArgs {
    pub(crate) fn is_enabled(&self) -> bool {
        self.acme == Some(true)
    }

    /// Reads the credentials for external account binding, if they are configured.
    pub(crate) fn read_binding(&self) -> Result<Option<AccountBinding>, ConfigError> {
        let (Some(id), Some(path)) = (&self.acme_eab_id, &self.acme_eab_key_file) else { return Ok(None) };

        let key = read_secret(path).and_then(|text| {
            BASE64URL_NOPAD.decode(text.trim_end_matches('=').as_bytes()).map_err(|_| {
                let reason = "expected only the HMAC key that the certificate authority issued, in base64url";
                io::Error::new(ErrorKind::InvalidData, reason)
            })
        });
        let key = key.map_err(|source| ConfigError::File {
            flag: "--acme-eab-key-file",
            path: path.clone(),
            source,
        })?;

        Ok(Some(AccountBinding { id: id.clone(), key }))
    }
}

impl ServeConfig {
    /// Returns the configured host names that lead to this particular machine, best first.
    pub(crate) fn own_names(&self) -> Vec<HostName> {
        if !self.acme.acme_domains.is_empty() {
            return self.acme.acme_domains.clone();
        }

        let only_seed = self.seeds.first().filter(|_| self.seeds.len() == 1).map(|seed| &seed.host);
        let mut hosts = self.public_host.iter().chain(only_seed).chain(&self.external_ip);
        let name = hosts.clone().find_map(public_name);

        // A name that replicated servers share is better than this machine's address.
        let has_shared_name =
            self.raft.is_some() && self.seeds.iter().any(|seed| public_name(&seed.host).is_some());
        if name.is_none() && self.acme.is_enabled() && !has_shared_name {
            return hosts.find_map(public_ip).into_iter().collect();
        }
        name.into_iter().collect()
    }

    /// Returns the names for which `--acme` obtains certificates.
    pub(crate) fn acme_names(&self) -> Vec<HostName> {
        if !self.acme.is_enabled() {
            return Vec::new();
        }

        let mut names = self.own_names();
        // The seeds of replicated servers are those servers, or their load balancer.
        if self.raft.is_some() && self.acme.acme_domains.is_empty() {
            for name in self.seeds.iter().filter_map(|seed| public_name(&seed.host)) {
                if !names.contains(&name) {
                    names.push(name);
                }
            }
        }
        names
    }

    /// Returns the address of the listener for HTTP-01 challenges, if one is wanted.
    pub(crate) fn acme_http(&self) -> Option<SocketAddr> {
        match self.acme.acme_http {
            _ if !self.acme.is_enabled() => None,
            Some(StreamAddr::At(addr)) => Some(addr),
            Some(StreamAddr::Off) => None,
            // A proxy usually needs port 80 itself, and may start after this server.
            None if self.is_proxied() => None,
            None => Some(SocketAddr::new(self.http.ip(), HTTP_PORT)),
        }
    }

    pub(super) fn check_acme(&self) -> Result<(), ConfigError> {
        self.acme.read_binding()?;
        if !self.acme.is_enabled() {
            return Ok(());
        }

        let count = self.acme.acme_domains.len();
        if self.tls.is_some() {
            Err(ConfigError::AcmeConflict("--tls-cert"))
        } else if self.acme.acme_directory.url().is_none() {
            Err(ConfigError::AcmeConflict("--acme-directory off"))
        } else if count > MAX_ACME_NAMES {
            Err(ConfigError::TooManyAcmeNames(count))
        } else if self.acme_names().is_empty() {
            Err(ConfigError::AcmeWithoutName)
        } else {
            Ok(())
        }
    }
}

/// Returns the name of a host, unless it is an IP address or a single label such as `localhost`.
pub(crate) fn public_name(host: &Host) -> Option<HostName> {
    match host {
        Host::Dns(name) => domain(name).ok(),
        Host::Ip(_) => None,
    }
}

fn public_ip(host: &Host) -> Option<HostName> {
    match host {
        Host::Ip(ip) if addr::is_public(*ip) => Some((*ip).into()),
        _ => None,
    }
}

fn key_id(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("expected visible ASCII characters");
    }
    Ok(text.to_owned())
}

fn domain_or_ip(text: &str) -> Result<HostName, String> {
    text.trim().parse::<IpAddr>().map_or_else(|_| domain(text), |ip| Ok(ip.into()))
}

fn domain(text: &str) -> Result<HostName, String> {
    if text.contains('*') {
        return Err("wildcard names are not supported; list each host name".to_owned());
    }

    let name = text.parse::<HostName>().map_err(|error| error.to_string())?;
    if name.is_label() {
        return Err("expected a fully qualified host name such as turn.example.org".to_owned());
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use crate::config::ServeArgs;

    fn names(flags: &str) -> Result<String, String> {
        let config = ServeArgs::of_flags(flags.split(' ')).unwrap().validate();
        let names = config.map_err(|error| error.to_string())?.acme_names();
        Ok(names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn names_are_only_ordered_on_request() {
        for (flags, expected) in [
            ("--public a.test:443", ""),
            ("--public a.test --acme=false --acme-directory https://ca.test/dir", ""),
            ("--acme --public A.test:443 --external-ip b.test", "a.test"),
            ("--acme --public 20.0.0.1:443", "20.0.0.1"),
            ("--acme --public 20.0.0.1 --external-ip b.test", "b.test"),
            ("--acme --public a.test --acme-domain 2a00:0::1", "2a00::1"),
            ("--acme --seed main@a.test:443", "a.test"),
            ("--acme --public a.test --seed a@a.test:443,other@b.test:443", "a.test"),
            ("--acme --public a.test --acme-domain c.test,b.test", "c.test b.test"),
        ] {
            assert_eq!(names(flags).unwrap(), expected, "{flags}");
        }
    }

    #[test]
    fn settings_that_cannot_work_are_rejected() {
        for (flags, expected) in [
            ("--acme --public 10.0.0.1", "--acme-domain"),
            ("--acme --public a.test --tls-cert c --tls-key k", "--tls-cert"),
            ("--acme --public a.test --acme-directory off", "--acme-directory off"),
        ] {
            assert!(names(flags).unwrap_err().contains(expected), "{flags}");
        }
    }
}
