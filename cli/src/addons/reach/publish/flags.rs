//! Checks `--publish` and `--publish-with` against each other and against the offers.

use std::num::NonZeroU32;
use std::path::Path;

use meetpoint_ingress::{AccessKeys, Address, MAX_PUBLICATIONS, Mode, Offered, Publication};
use meetpoint_proto::name::is_same_name;

use crate::args::{PublishOption, Published, PublishedWith};
use crate::input::secret_file;

/// The flags that say what is published.
#[derive(Debug, Clone, Default)]
pub(in crate::addons::reach) struct Flags {
    pub(in crate::addons::reach) published: Vec<Published>,
    pub(in crate::addons::reach) options: Vec<PublishedWith>,
}

/// All options of one offer.
#[derive(Default)]
struct Options<'a> {
    password_file: Option<&'a Path>,
    takes_links: bool,
    is_sealed: bool,
    is_passed_through: bool,
    is_tls: bool,
    sends_proxy_header: bool,
    host: Option<&'a str>,
    limit: Option<NonZeroU32>,
}

impl Flags {
    /// These flags without some offers.
    pub(super) fn without(mut self, is_removed: impl Fn(&str) -> bool) -> Self {
        self.published.retain(|published| !is_removed(&published.offer));
        self.options.retain(|with| !is_removed(&with.offer));
        self
    }

    /// These flags with others. New addresses of an offer replace its former ones. Options are added, so that no password is lost by a
    /// change of something else.
    pub(super) fn with(mut self, new: Self) -> Self {
        self.published.retain(|old| !new.published.iter().any(|new| is_same_name(&new.offer, &old.offer)));
        let is_same = |a: &PublishedWith, b: &PublishedWith| {
            is_same_name(&a.offer, &b.offer)
                && std::mem::discriminant(&a.option) == std::mem::discriminant(&b.option)
        };
        self.options.retain(|old| !new.options.iter().any(|new| is_same(new, old)));
        self.published.extend(new.published);
        self.options.extend(new.options);
        self
    }

    pub(super) fn has(&self, offer: &str) -> bool {
        self.published.iter().any(|published| is_same_name(&published.offer, offer))
    }

    /// The published offers. `secret` gives the machine's secret for links and cookies.
    pub(super) fn offered(
        &self,
        secret: impl Fn() -> Result<String, String>,
    ) -> Result<Vec<Offered>, String> {
        if let Some(with) = self.options.iter().find(|with| !self.has(&with.offer)) {
            return Err(format!(
                "--publish-with {with}: {0} is not published; add --publish {0}",
                with.offer
            ));
        }
        if self.published.len() > MAX_PUBLICATIONS {
            return Err(format!("--publish: too many addresses (limit {MAX_PUBLICATIONS} per machine)"));
        }
        let offered = |published: &Published| {
            let options = self.options_of(&published.offer);
            let mode = options.mode(published).map_err(|why| format!("--publish {published}: {why}"))?;
            let password = options.password_file.map(read_password).transpose()?;
            let access = (password.is_some() || options.takes_links).then(&secret).transpose()?;
            let publication = Publication {
                access: access.map(|secret| {
                    AccessKeys::new(
                        secret.as_bytes(),
                        &published.offer,
                        password.as_deref(),
                        options.takes_links,
                    )
                }),
                host: options.host.map(str::to_owned),
                max_connections: options.limit.map(NonZeroU32::get),
                ..Publication::new(published.offer.to_lowercase(), published.address.clone(), mode)
            };
            Ok(Offered {
                publication,
                sends_proxy_header: options.sends_proxy_header,
                is_tls: options.is_tls,
            })
        };
        self.published.iter().map(offered).collect()
    }

    fn options_of(&self, offer: &str) -> Options<'_> {
        let mut options = Options::default();
        for with in self.options.iter().filter(|with| is_same_name(&with.offer, offer)) {
            match &with.option {
                PublishOption::Password(file) => options.password_file = Some(file),
                PublishOption::Links => options.takes_links = true,
                PublishOption::Sealed => options.is_sealed = true,
                PublishOption::Passthrough => options.is_passed_through = true,
                PublishOption::Https => options.is_tls = true,
                PublishOption::ProxyProtocol => options.sends_proxy_header = true,
                PublishOption::Host(host) => options.host = Some(host),
                PublishOption::Limit(count) => options.limit = Some(*count),
            }
        }
        options
    }
}

impl Options<'_> {
    /// An option that can't take effect is an error: a password that nobody asks for would leave the offer open.
    fn mode(&self, published: &Published) -> Result<Mode, &'static str> {
        let needs_http = self.password_file.is_some()
            || self.takes_links
            || self.is_sealed
            || self.is_tls
            || self.host.is_some();
        match published.address {
            Some(Address::Port(_)) if needs_http || self.is_passed_through => {
                Err("a public port forwards raw TCP, so it only supports the `proxy-protocol` and \
                     `limit` options")
            }
            Some(Address::Port(_)) => Ok(Mode::Tcp),
            _ if self.is_passed_through && needs_http => {
                Err("`passthrough` forwards traffic without decrypting it, so it can only be \
                 combined with `proxy-protocol` and `limit`")
            }
            _ if self.is_passed_through => Ok(Mode::Passthrough),
            _ if self.is_sealed => Ok(Mode::Sealed),
            _ => Ok(Mode::Https),
        }
    }
}

fn read_password(file: &Path) -> Result<String, String> {
    let password =
        secret_file::read("--publish-with", file).map_err(|failure| failure.message().to_owned())?;
    if password.is_empty() || password.contains('\n') {
        return Err(format!("--publish-with: {} must contain the password on a single line", file.display()));
    }
    Ok(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(published: &str, options: &str) -> Flags {
        let published = published.split_whitespace().map(|text| text.parse().unwrap()).collect();
        Flags { published, options: options.split_whitespace().map(|text| text.parse().unwrap()).collect() }
    }

    #[test]
    fn option_that_would_not_take_effect_is_refused() {
        for (published, options, expect) in [
            ("web", "", Ok(Mode::Https)),
            ("Web=photos", "web=Sealed WEB=links", Ok(Mode::Sealed)),
            ("web", "web=passthrough web=proxy-protocol", Ok(Mode::Passthrough)),
            ("ssh=2222", "ssh=limit:5", Ok(Mode::Tcp)),
            ("web=2222", "web=links", Err("a public port forwards raw TCP")),
            ("web", "web=passthrough web=links", Err("without decrypting it")),
            ("web", "wbe=links", Err("wbe is not published")),
            ("web", "web=password-file:/no/such/file", Err("such")),
        ] {
            let mode = flags(published, options)
                .offered(|| Ok("secret".to_owned()))
                .map(|all| all[0].publication.mode);
            match (mode, expect) {
                (Err(error), Err(part)) => assert!(error.contains(part), "{error}"),
                (mode, expect) => assert_eq!(mode.ok(), expect.ok(), "{published} {options}"),
            }
        }
    }

    #[test]
    fn change_of_address_keeps_the_options() {
        let changed =
            flags("web=a web=b ssh=22", "web=links web=limit:1").with(flags("Web=c", "web=limit:2"));
        let expect = flags("ssh=22 Web=c", "web=links web=limit:2");
        assert_eq!((changed.published, changed.options), (expect.published, expect.options));
    }
}
