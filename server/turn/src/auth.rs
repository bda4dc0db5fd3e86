//! The long-term credential mechanism (RFC 8489, section 9.2.4).
//!
//! The nonce is deliberately checked before the credentials, reversing the order in the RFC. A
//! request without a valid nonce then costs the server only one short HMAC. Its sender learns
//! nothing about the credentials and cannot exhaust the rate limit for verified clients. If both
//! the nonce and the credentials are wrong, the client gets error 438 first and 401 on its next
//! attempt.
//!
//! There are two kinds of users: static users ([`crate::users`]), which are configured in advance,
//! and users with time-limited credentials ([`crate::credentials`]), which the server does not
//! store. A username that contains a colon is treated as time-limited. Any other username is first
//! looked up as a static user and, if there is no match, parsed as a bare expiry timestamp.
//!
//! USERHASH can only identify static users. The server cannot recover a time-limited username from
//! its hash and treats it as unknown. For this reason, username anonymity is only advertised if the
//! operator enables it ([`Users::announcing_hashes`]).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::stun::{PASSWORD_ALGORITHMS, REALM};
use meetpoint_stun::{IntegrityKey, IntegrityKind, Writer};

use crate::attr;
use crate::credentials::{PasswordAlgorithm, Secret, SecretId, Secrets, TimeLimited, key_for};
use crate::holder::node_presence;
use crate::message::{BINDING, Message};
use crate::nonce::{Features, NonceKey, Origin};
use crate::refusals::Requester;
use crate::users::{LongTermKeys, User, Users};

/// Usernames are shorter than 509 bytes (RFC 8489, section 14.3).
const MAX_USERNAME_LEN: usize = 508;

/// Why credentials were rejected. A client learns only that they are bad (RFC 8489, section 9.2.4); the reason is for the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoginFault {
    /// The credentials are for another realm.
    Realm,
    /// The credentials have expired.
    Expired,
    /// The username names no static user, and has no expiry.
    UnknownUser,
    /// The password does not belong to the username.
    Password,
}

/// Why the mechanism refuses a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// 400: attributes are missing, or the password algorithm was tampered with.
    BadRequest,
    /// 401: no credentials.
    Unauthenticated,
    /// 401: bad credentials.
    BadLogin(LoginFault),
    /// 438: the nonce is not valid for this source at this time.
    StaleNonce,
}

impl Refusal {
    pub(crate) const fn code(self) -> u16 {
        match self {
            Self::BadRequest => 400,
            Self::Unauthenticated | Self::BadLogin(_) => 401,
            Self::StaleNonce => 438,
        }
    }
}

/// How a request names its user.
#[derive(Clone, Copy)]
enum NamedBy<'a> {
    Username(&'a [u8]),
    /// SHA-256 of name and realm (RFC 8489, section 14.4).
    Hash(&'a [u8]),
}

/// A request with a valid nonce. Its credentials are not checked yet.
pub(crate) struct Claim<'a> {
    user: NamedBy<'a>,
    realm: &'a [u8],
    algorithm: PasswordAlgorithm,
    kind: IntegrityKind,
    pub(crate) has_stream_nonce: bool,
}

/// The username of verified credentials.
enum Username<'a> {
    /// A time-limited username, and the secret that its password was derived from.
    TimeLimited(&'a str, SecretId),
    Static(Arc<str>),
}

/// The credentials of a request whose integrity was verified.
pub(crate) struct Login<'a> {
    username: Username<'a>,
    algorithm: PasswordAlgorithm,
    /// Protects the request and its response.
    pub(crate) key: IntegrityKey,
    /// The nonce came with the credentials ([`crate::stream_nonce`]), so it does not prove that the sender receives at its
    /// source address.
    pub(crate) has_stream_nonce: bool,
    /// For how long the credentials have been expired; `None` if they are valid.
    pub(crate) expired_for: Option<Duration>,
}

impl Login<'_> {
    /// The whole username, with its expiry if it has one.
    pub(crate) fn username(&self) -> &str {
        match &self.username {
            Username::TimeLimited(username, _) => username,
            Username::Static(name) => name,
        }
    }

    /// The credential to store with an allocation.
    pub(crate) fn credential(&self) -> Credential {
        Credential {
            username: self.username().into(),
            algorithm: self.algorithm,
            key: self.key.clone(),
            secret: match self.username {
                Username::TimeLimited(_, secret) => Some(secret),
                Username::Static(_) => None,
            },
        }
    }
}

/// The credentials that an allocation was made or last refreshed with. For a time-limited user the key is kept, so that it is not
/// derived from each secret again for each request.
#[derive(Debug)]
pub(crate) struct Credential {
    username: Box<str>,
    algorithm: PasswordAlgorithm,
    key: IntegrityKey,
    /// The secret that the key was derived from; dropping that secret invalidates the key. `None` for a static user, who is
    /// looked up each time, so that a removed one is refused at once.
    secret: Option<SecretId>,
}

impl Credential {
    pub(crate) const fn key(&self) -> &IntegrityKey {
        &self.key
    }

    /// The user by whom the allocation is known. If the username names no user, this is the username.
    pub(crate) fn user(&self) -> &str {
        self.named_user().unwrap_or(&self.username)
    }

    /// The user whom the username names. A bare timestamp names nobody.
    pub(crate) fn named_user(&self) -> Option<&str> {
        match self.secret {
            Some(_) => TimeLimited::parse(&self.username)?.user,
            None => Some(&self.username),
        }
    }

    /// True for a time-limited credential with an earlier issue time, or with none.
    pub(crate) fn is_issued_before(&self, unix_ms: u64) -> bool {
        self.secret.is_some()
            && TimeLimited::parse(&self.username).is_some_and(|name| name.issued_unix_ms < unix_ms)
    }

    /// The secret of a time-limited credential; `None` for a static user.
    pub(crate) const fn secret(&self) -> Option<SecretId> {
        self.secret
    }

    /// The guest that has minted the credential.
    pub(crate) fn guest(&self) -> Option<SecretId> {
        self.secret.filter(|secret| secret.is_guest)
    }

    /// Identifies the holder of this credential in a refusal.
    pub(crate) fn requester(&self, client: SocketAddr) -> Requester<'_> {
        Requester { guest: self.guest(), user: self.user().as_bytes(), client }
    }

    /// True if both are the same credential, and not two of one user.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.username == other.username
    }
}

/// Dummy keys for a name that no user has. Refusing it then takes as long as refusing a wrong password, so timing does not reveal
/// which names exist.
static DUMMY_KEYS: LongTermKeys = LongTermKeys { md5: [0; 16], sha256: [0; 32] };

/// Checks requests and writes challenges.
pub(crate) struct Authenticator {
    realm: String,
    secrets: Secrets,
    /// Further secrets, which are valid for all time-limited usernames except those of nodes.
    application_secrets: Vec<Secret>,
    users: Users,
    nonces: NonceKey,
}

impl Authenticator {
    pub(crate) fn new(realm: String, secrets: Secrets, nonce_key: &[u8; 32]) -> Self {
        Self {
            realm,
            secrets,
            application_secrets: Vec::new(),
            users: Users::default(),
            nonces: NonceKey::new(nonce_key),
        }
    }

    pub(crate) fn set_secrets(&mut self, secrets: Secrets) {
        self.secrets = secrets;
    }

    pub(crate) fn set_application_secrets(&mut self, secrets: Vec<Secret>) {
        self.application_secrets = secrets;
    }

    /// The server's own secrets and those of applications.
    pub(crate) fn all_secrets(&self) -> Secrets {
        self.secrets.and(self.application_secrets.iter().cloned())
    }

    /// The secrets that are valid for a time-limited username.
    fn secrets_for(&self, username: &str) -> impl Iterator<Item = &Secret> {
        let is_eligible = !self.application_secrets.is_empty() && node_presence(username).is_none();
        let of_applications: &[Secret] = if is_eligible { &self.application_secrets } else { &[] };
        self.secrets.iter().chain(of_applications)
    }

    /// The realm that applies to a request. Nodes sign their first request without waiting for a
    /// challenge ([`crate::stream_nonce`]), so they may always use the default realm.
    fn realm_for(&self, message: &Message<'_>) -> &str {
        let keeps_default = self.realm != REALM
            && message.attribute(attr::REALM).is_none_or(|realm| realm == REALM.as_bytes())
            && is_from_node(message);
        if keeps_default { REALM } else { &self.realm }
    }

    /// Returns the former users.
    pub(crate) fn replace_users(&mut self, users: Users) -> Users {
        std::mem::replace(&mut self.users, users)
    }

    /// Checks everything but the credentials themselves, for a request that is not anonymous.
    pub(crate) fn check_nonce<'a>(
        &self,
        message: &Message<'a>,
        origin: Origin,
        unix_s: u64,
    ) -> Result<Claim<'a>, Refusal> {
        let kind = message.integrity().ok_or(Refusal::Unauthenticated)?;
        let name = message.attribute(attr::USERNAME).map(NamedBy::Username);
        let user = name.or_else(|| message.attribute(attr::USERHASH).map(NamedBy::Hash));
        let (Some(user), Some(realm), Some(nonce)) =
            (user, message.attribute(attr::REALM), message.attribute(attr::NONCE))
        else {
            return Err(Refusal::BadRequest);
        };
        let has_stream_nonce = !self.nonces.is_valid(nonce, origin, unix_s);
        let allows_stream_nonce = origin.is_stream || message.method() == BINDING;
        if has_stream_nonce && !(allows_stream_nonce && self.is_stream_nonce(nonce, user, unix_s)) {
            return Err(Refusal::StaleNonce);
        }
        let algorithm = password_algorithm(message).ok_or(Refusal::BadRequest)?;
        Ok(Claim { user, realm, algorithm, kind, has_stream_nonce })
    }

    fn is_stream_nonce(&self, nonce: &[u8], user: NamedBy<'_>, unix_s: u64) -> bool {
        match user {
            NamedBy::Username(name) => self.secrets.is_stream_nonce(nonce, name, unix_s),
            NamedBy::Hash(_) => false,
        }
    }

    /// Checks the integrity, and unless `may_be_expired` also that the credentials are valid now. `known` is the
    /// credential of the allocation at the request's 5-tuple, if there is one.
    pub(crate) fn check_login<'a>(
        &self,
        message: &Message<'a>,
        claim: &Claim<'a>,
        known: Option<&Credential>,
        unix_s: u64,
        may_be_expired: bool,
    ) -> Result<Login<'a>, Refusal> {
        if claim.realm != self.realm_for(message).as_bytes() {
            return Err(Refusal::BadLogin(LoginFault::Realm));
        }
        let mut fault = LoginFault::Password;
        let login = match claim.user {
            NamedBy::Hash(hash) => self.check_static(message, claim, self.users.by_hash(hash), &mut fault),
            NamedBy::Username(name) => {
                let name = std::str::from_utf8(name).unwrap_or_default();
                // A static user's name has no colon.
                let user = if name.contains(':') { None } else { self.users.by_name(name) };
                match TimeLimited::parse(name) {
                    Some(parsed) if user.is_none() && name.len() <= MAX_USERNAME_LEN => {
                        let expired_for = parsed.expired_for(unix_s);
                        if expired_for.is_some() && !may_be_expired {
                            return Err(Refusal::BadLogin(LoginFault::Expired));
                        }
                        let login = self.check_time_limited(message, claim, name, known);
                        login.map(|login| Login { expired_for, ..login })
                    }
                    _ => self.check_static(message, claim, user, &mut fault),
                }
            }
        };
        login.ok_or(Refusal::BadLogin(fault))
    }

    /// Tries the allocation's own key first, and then one derived from each accepted secret.
    fn check_time_limited<'a>(
        &self,
        message: &Message<'a>,
        claim: &Claim<'a>,
        username: &'a str,
        known: Option<&Credential>,
    ) -> Option<Login<'a>> {
        let algorithm = claim.algorithm;
        let login = |secret, key| Login {
            username: Username::TimeLimited(username, secret),
            algorithm,
            key,
            has_stream_nonce: claim.has_stream_nonce,
            expired_for: None,
        };
        if let Some(known) = known
            && let Some(secret) = known.secret
            && self.secrets_for(username).any(|valid| valid.id() == secret)
            && (&*known.username, known.algorithm) == (username, algorithm)
            && message.verify(&known.key)
        {
            return Some(login(secret, known.key.clone()));
        }

        let realm = self.realm_for(message);
        self.secrets_for(username)
            .map(|secret| (secret.id(), key_for(secret, algorithm, claim.kind, username, realm)))
            .find(|(_, key)| message.verify(key))
            .map(|(secret, key)| login(secret, key))
    }

    fn check_static<'a>(
        &self,
        message: &Message<'a>,
        claim: &Claim<'a>,
        user: Option<&User>,
        fault: &mut LoginFault,
    ) -> Option<Login<'a>> {
        if user.is_none() {
            *fault = LoginFault::UnknownUser;
        }
        let algorithm = claim.algorithm;
        let key = user.map_or(&DUMMY_KEYS, User::keys).key(algorithm, claim.kind);
        let is_genuine = message.verify(&key);
        let name = user.filter(|_| is_genuine)?.name();
        let username = Username::Static(Arc::clone(name));
        let has_stream_nonce = claim.has_stream_nonce;
        Some(Login { username, algorithm, key, has_stream_nonce, expired_for: None })
    }

    /// Adds the attributes that a client needs to try again (RFC 8489, section 9.2.4).
    pub(crate) fn write_challenge(
        &self,
        writer: &mut Writer,
        request: Option<&Message<'_>>,
        origin: Origin,
        unix_s: u64,
    ) {
        let realm = request.map_or(self.realm.as_str(), |request| self.realm_for(request));
        writer.attribute(attr::REALM, realm.as_bytes());
        let features = if self.users.announces_hashes() {
            Features::UsernameAnonymity
        } else {
            Features::PasswordAlgorithms
        };
        writer.attribute(attr::NONCE, &self.nonces.issue(features, origin, unix_s));
        writer.attribute(attr::PASSWORD_ALGORITHMS, &PASSWORD_ALGORITHMS);
    }
}

/// Whether a request contains the username of a node. This does not verify the request.
pub(crate) fn is_from_node(message: &Message<'_>) -> bool {
    let username = message.attribute(attr::USERNAME).unwrap_or_default();
    std::str::from_utf8(username).is_ok_and(|username| node_presence(username).is_some())
}

/// True for a request that names no user and has no integrity. It gets a plain response.
pub(crate) fn is_anonymous(message: &Message<'_>) -> bool {
    message.integrity().is_none()
        && message.attribute(attr::USERNAME).is_none()
        && message.attribute(attr::USERHASH).is_none()
}

/// The password algorithm of a request whose nonce, and so our announcement, is genuine: MD5 if it names none, otherwise
/// one of ours together with our own unchanged list (RFC 8489, section 9.2.4).
fn password_algorithm(message: &Message<'_>) -> Option<PasswordAlgorithm> {
    let algorithm = message.attribute(attr::PASSWORD_ALGORITHM);
    let algorithms = message.attribute(attr::PASSWORD_ALGORITHMS);
    match (algorithm, algorithms) {
        (None, None) => Some(PasswordAlgorithm::Md5),
        (Some(algorithm), Some(algorithms)) if algorithms == PASSWORD_ALGORITHMS => match algorithm {
            [0, 1, 0, 0] => Some(PasswordAlgorithm::Md5),
            [0, 2, 0, 0] => Some(PasswordAlgorithm::Sha256),
            _ => None,
        },
        _ => None,
    }
}
