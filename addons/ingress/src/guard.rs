//! Passwords and expiring links for the visitors of an offer.
//!
//! The password is asked by Basic authentication (RFC 7617), with any user name, so that browsers, git and media players all can give it. A
//! link has a token in its query. Either earns a cookie, after which `Authorization` is free for the service's own login. The service sees
//! neither password, token nor cookie.

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use data_encoding::{BASE64, BASE64URL_NOPAD};
use hyper::header::{AUTHORIZATION, COOKIE, HeaderValue};
use hyper::http::request::Parts;
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use meetpoint_proto::rate::FixedWindow;
use meetpoint_relay::Source;
use parking_lot::Mutex;
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::address::HostName;

const LINK_PARAMETER: &str = "meetpoint-link=";
/// The prefix keeps the sites of sibling names from setting this cookie.
const COOKIE_NAME: &str = "__Host-meetpoint=";
/// How long the cookie for a password is valid.
const SESSION_LIFETIME_S: u64 = 7 * 24 * 3600;
/// Wrong passwords of one source in one window.
const MAX_WRONG_PASSWORDS: u32 = 10;
pub(crate) const WRONG_PASSWORD_WINDOW: Duration = Duration::from_secs(60);
/// The sources whose wrong passwords are counted. While the table is full, no further source can try one.
const MAX_COUNTED_SOURCES: usize = 4_096;

/// The keys by which an ingress checks visitors. They are never stored at the server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKeys {
    key: [u8; 32],
    /// The password's MAC.
    password: Option<Vec<u8>>,
    takes_links: bool,
}

impl AccessKeys {
    /// The keys of one offer. Links and cookies are valid as long as the node's `secret` stays the same.
    #[must_use]
    pub fn new(secret: &[u8], offer: &str, password: Option<&str>, takes_links: bool) -> Self {
        let mut key = [0; 32];
        key.copy_from_slice(sign(secret, offer.to_lowercase().as_bytes()).as_ref());
        let password = password.map(|password| ComposingNormalizerBorrowed::new_nfc().normalize(password));
        let password =
            password.map(|password| sign(&key, &password_text(password.as_bytes())).as_ref().to_vec());
        Self { key, password, takes_links }
    }

    /// The query of a link to `host` that is valid until this time, in seconds since 1970. `None` if the offer takes no links.
    #[must_use]
    pub fn link_query(&self, host: &HostName, until_s: u64) -> Option<String> {
        self.takes_links.then(|| format!("{LINK_PARAMETER}{}", self.token(None, host, until_s)))
    }

    /// Whether visitors are asked for a password.
    #[must_use]
    pub fn has_password(&self) -> bool {
        self.password.is_some()
    }

    /// Whether links admit visitors.
    #[must_use]
    pub fn takes_links(&self) -> bool {
        self.takes_links
    }

    /// A token: its expiry and a MAC. One that a password has earned ends when the password changes.
    fn token(&self, password: Option<&[u8]>, host: &HostName, until_s: u64) -> String {
        let mac = sign(&self.key, &token_text(password, host, until_s));
        format!("{until_s}.{}", BASE64URL_NOPAD.encode(mac.as_ref()))
    }

    /// The expiry of a token, if it is valid now.
    fn expiry(&self, token: &str, host: &HostName, now_s: u64) -> Option<u64> {
        let (until_s, mac) = token.split_once('.')?;
        let (until_s, mac) = (until_s.parse().ok()?, BASE64URL_NOPAD.decode(mac.as_bytes()).ok()?);
        let is_of = |password| verify(&self.key, &token_text(password, host, until_s), &mac);
        let is_genuine =
            self.takes_links && is_of(None) || self.has_password() && is_of(self.password.as_deref());
        (is_genuine && now_s < until_s).then_some(until_s)
    }

    /// Compares in Unicode's normal form C (RFC 7617, section 2.1). Nodes of earlier releases have signed the form in their file.
    fn is_password(&self, given: &[u8]) -> bool {
        let Some(mac) = &self.password else { return false };
        let Ok(given) = str::from_utf8(given) else { return false };
        let composed = ComposingNormalizerBorrowed::new_nfc().normalize(given);
        let decomposed = DecomposingNormalizerBorrowed::new_nfd().normalize(given);
        [&*composed, &*decomposed, given]
            .iter()
            .any(|form| verify(&self.key, &password_text(form.as_bytes()), mac))
    }
}

impl fmt::Debug for AccessKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKeys").finish_non_exhaustive()
    }
}

fn sign(key: &[u8], text: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text)
}

fn verify(key: &[u8], text: &[u8], mac: &[u8]) -> bool {
    hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), text, mac).is_ok()
}

fn password_text(password: &[u8]) -> Vec<u8> {
    [b"password\n", password].concat()
}

fn token_text(password: Option<&[u8]>, host: &HostName, until_s: u64) -> Vec<u8> {
    [format!("token\n{host}\n{until_s}\n").as_bytes(), password.unwrap_or_default()].concat()
}

/// Why a visitor is not admitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Denial {
    PasswordNeeded,
    LinkNeeded,
    TooManyAttempts,
}

/// The time of a request by both clocks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    pub(crate) instant: Instant,
    pub(crate) unix_s: u64,
}

/// Checks the requests for one address.
pub(crate) struct Guard {
    keys: AccessKeys,
    attempts: Mutex<HashMap<Source, FixedWindow>>,
}

impl Guard {
    pub(crate) fn new(keys: AccessKeys) -> Self {
        Self { keys, attempts: Mutex::default() }
    }

    /// Admits a request, and takes the ingress's credentials out of it. Returns the `Set-Cookie` for its response, if it earns one.
    pub(crate) fn check(
        &self,
        now: Now,
        visitor: IpAddr,
        host: &HostName,
        request: &mut Parts,
    ) -> Result<Option<HeaderValue>, Denial> {
        let valid = |token: String| Some((self.keys.expiry(&token, host, now.unix_s)?, token));
        let (link, cookie) = (take_link(request).and_then(valid), take_cookie(request).and_then(valid));
        let password = basic_password(request);
        let is_right = password.as_ref().is_some_and(|password| self.keys.is_password(password));
        let earned = if link.is_some() || cookie.is_some() {
            link
        } else if !self.keys.has_password() {
            return Err(Denial::LinkNeeded);
        } else if password.is_some() && !self.may_try(now.instant, Source::of(visitor), is_right) {
            return Err(Denial::TooManyAttempts);
        } else if is_right {
            let until_s = now.unix_s + SESSION_LIFETIME_S;
            Some((until_s, self.keys.token(self.keys.password.as_deref(), host, until_s)))
        } else {
            return Err(Denial::PasswordNeeded);
        };
        if is_right {
            request.headers.remove(AUTHORIZATION);
        }
        Ok(earned.and_then(|(until_s, token)| {
            let max_age = until_s - now.unix_s;
            format!("{COOKIE_NAME}{token}; Max-Age={max_age}; Path=/; Secure; HttpOnly; SameSite=Lax")
                .parse()
                .ok()
        }))
    }

    /// Counts a wrong password. Beyond the limit the right one is refused too, or guessing would go on.
    fn may_try(&self, now: Instant, source: Source, is_right: bool) -> bool {
        let mut attempts = self.attempts.lock();
        if !attempts.contains_key(&source) && attempts.len() >= MAX_COUNTED_SOURCES {
            attempts.retain(|_, window| window.is_open(now));
            if attempts.len() >= MAX_COUNTED_SOURCES {
                return false;
            }
        }
        if is_right {
            return attempts.get(&source).is_none_or(|window| window.clone().take(now).is_ok());
        }
        let new = FixedWindow::new(MAX_WRONG_PASSWORDS, WRONG_PASSWORD_WINDOW);
        attempts.entry(source).or_insert(new).take(now).is_ok()
    }
}

fn basic_password(request: &Parts) -> Option<Vec<u8>> {
    let (scheme, credentials) = request.headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let credentials = BASE64.decode(credentials.trim().as_bytes()).ok()?;
    let colon = credentials.iter().position(|byte| *byte == b':')?;
    scheme.eq_ignore_ascii_case("basic").then(|| credentials[colon + 1..].to_vec())
}

/// Removes a link's token from the query, and returns it.
fn take_link(request: &mut Parts) -> Option<String> {
    let query = request.uri.query()?;
    let token = query.split('&').find_map(|pair| pair.strip_prefix(LINK_PARAMETER))?.to_owned();
    let rest: Vec<&str> = query.split('&').filter(|pair| !pair.starts_with(LINK_PARAMETER)).collect();
    let separator = if rest.is_empty() { "" } else { "?" };
    request.uri = format!("{}{separator}{}", request.uri.path(), rest.join("&")).parse().ok()?;
    Some(token)
}

/// Removes the ingress's cookie from the one `Cookie` header, and returns its token. Other cookies need not be text.
fn take_cookie(request: &mut Parts) -> Option<String> {
    let cookies = request.headers.get(COOKIE)?.as_bytes().split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    let (own, rest): (Vec<_>, Vec<_>) =
        cookies.partition(|cookie| cookie.starts_with(COOKIE_NAME.as_bytes()));
    let token = String::from_utf8_lossy(&own.first()?[COOKIE_NAME.len()..]).into_owned();
    match HeaderValue::from_bytes(&rest.join(&b"; "[..])) {
        Ok(rest) if !rest.is_empty() => request.headers.insert(COOKIE, rest),
        _ => request.headers.remove(COOKIE),
    };
    Some(token)
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    const NOW_S: u64 = 1_000;

    fn keys(password: Option<&str>, takes_links: bool) -> AccessKeys {
        AccessKeys::new(b"secret", "web", password, takes_links)
    }

    fn basic(password: &str) -> (&'static str, String) {
        ("authorization", format!("Basic {}", BASE64.encode(format!("anna:{password}").as_bytes())))
    }

    /// Returns the cookie that the request earns, and the request as the service gets it.
    fn check(
        guard: &Guard,
        (host, instant): (&str, Instant),
        uri: &str,
        headers: &[(&str, String)],
    ) -> Result<(Option<String>, Parts), Denial> {
        let request =
            headers.iter().fold(Request::get(uri), |request, (name, value)| request.header(*name, value));
        let mut parts = request.body(()).unwrap().into_parts().0;
        let now = Now { instant, unix_s: NOW_S };
        let earned = guard.check(now, [192, 0, 2, 1].into(), &host.parse().unwrap(), &mut parts)?;
        Ok((earned.map(|cookie| cookie.to_str().unwrap().split(';').next().unwrap().to_owned()), parts))
    }

    #[test]
    fn cookie_of_a_password_leaves_authorization_to_the_service_and_ends_with_the_password() {
        let (guard, at) = (Guard::new(keys(Some("pä:ss"), false)), ("a.test", Instant::now()));
        assert_eq!(check(&guard, at, "/", &[]).unwrap_err(), Denial::PasswordNeeded);
        let (cookie, passed) = check(&guard, at, "/", &[basic("pä:ss")]).unwrap();
        assert!(passed.headers.is_empty());
        let headers = [("cookie", format!("a=1; {}; b=2", cookie.unwrap())), basic("of the service")];
        let (_, passed) = check(&guard, at, "/", &headers).unwrap();
        assert_eq!(passed.headers[COOKIE], "a=1; b=2");
        assert_eq!(passed.headers[AUTHORIZATION], headers[1].1);
        let changed = Guard::new(keys(Some("new"), true));
        assert_eq!(check(&changed, at, "/", &headers).unwrap_err(), Denial::PasswordNeeded);
    }

    #[test]
    fn password_is_compared_in_normal_form() {
        let forms = ["\u{E4}\u{E9}", "a\u{308}e\u{301}", "\u{E4}e\u{301}"];
        let mut earlier = keys(None, false);
        earlier.password = Some(sign(&earlier.key, &password_text(forms[1].as_bytes())).as_ref().to_vec());
        for keys in forms.map(|form| keys(Some(form), false)).into_iter().chain([earlier]) {
            assert_eq!(forms.map(|typed| keys.is_password(typed.as_bytes())), [true; 3]);
            assert!(!keys.is_password(b"ae"));
        }
    }

    #[test]
    fn link_is_valid_for_its_name_until_it_ends() {
        let (guard, now) = (Guard::new(keys(None, true)), Instant::now());
        let link = |until_s| keys(None, true).link_query(&"a.test".parse().unwrap(), until_s).unwrap();
        let (cookie, passed) =
            check(&guard, ("a.test", now), &format!("/x?a=%2F&{}&b", link(NOW_S + 1)), &[]).unwrap();
        assert_eq!(passed.uri, "/x?a=%2F&b");
        assert!(check(&guard, ("a.test", now), "/", &[("cookie", cookie.unwrap())]).is_ok());
        let prolonged = link(NOW_S).replace("=1000.", "=9000.");
        for (host, query) in [("a.test", link(NOW_S)), ("b.test", link(NOW_S + 1)), ("a.test", prolonged)] {
            assert_eq!(
                check(&guard, (host, now), &format!("/?{query}"), &[]).unwrap_err(),
                Denial::LinkNeeded
            );
        }
    }

    #[test]
    fn guessing_is_stopped_for_a_minute() {
        let (guard, now) = (Guard::new(keys(Some("right"), false)), Instant::now());
        let attempt = |at, password| check(&guard, ("a.test", at), "/", &[basic(password)]).map(drop);
        for _ in 0..MAX_WRONG_PASSWORDS {
            assert_eq!(attempt(now, "right"), Ok(()));
            assert_eq!(attempt(now, "wrong"), Err(Denial::PasswordNeeded));
        }
        assert_eq!(attempt(now, "right"), Err(Denial::TooManyAttempts));
        assert_eq!(attempt(now + WRONG_PASSWORD_WINDOW, "right"), Ok(()));
    }
}
