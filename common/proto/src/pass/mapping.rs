//! Reads a node's ID, owner, tags, rooms and name from the claims that its issuer has chosen.
//!
//! An invalid ID or owner rejects the pass (JWT). Invalid tags, rooms and names only produce
//! warnings: they often come from a directory that the application does not control, and ignoring
//! them never grants additional access. Messages are logged, so they never include claim values.

use serde_json::Value;

use super::{Claims, PassError, identifier, invalid};
use crate::access::{
    Attributes, InvalidName, MAX_PASS_ROOMS, MAX_TAGS, PassTerms, Rules, check_room_name, check_room_pattern,
    check_tag,
};
use crate::{NodeId, NodeName};

/// The claims from which a node's properties are read. An empty name disables an optional claim.
#[derive(Debug, Clone, Copy)]
pub struct ClaimNames<'a> {
    /// The claim that contains the node's ID.
    pub node: &'a str,
    /// The claim that contains the user.
    pub owner: &'a str,
    /// Text that is prepended to the user.
    pub owner_prefix: &'a str,
    /// The claim that contains the tags.
    pub tags: &'a str,
    /// The claim that contains the rooms.
    pub rooms: &'a str,
    /// Whether a trailing `*` in a room is a wildcard.
    pub allows_room_patterns: bool,
    /// The claim that contains the node's name.
    pub name: &'a str,
}

impl ClaimNames<'static> {
    /// The claims of an issuer that has not chosen others.
    pub const STANDARD: Self = Self {
        node: "node",
        owner: "sub",
        owner_prefix: "",
        tags: "tags",
        rooms: "rooms",
        allows_room_patterns: true,
        name: "name",
    };
}

/// What a pass grants to its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The owner and tags.
    pub attributes: Attributes,
    /// The rooms and times.
    pub terms: PassTerms,
    /// The node's name, if the pass has a valid one.
    pub name: Option<NodeName>,
    /// Describes the claims that were ignored.
    pub warnings: Vec<String>,
}

/// Reads the payload of a verified pass.
pub struct ClaimReader<'a> {
    mapping: ClaimNames<'a>,
    claims: &'a Claims,
    payload: &'a Value,
    warnings: Vec<String>,
}

impl<'a> ClaimReader<'a> {
    /// Creates a reader for the given claims.
    #[must_use]
    pub const fn new(mapping: ClaimNames<'a>, claims: &'a Claims) -> Self {
        Self { mapping, claims, payload: &claims.payload, warnings: Vec::new() }
    }

    /// Returns the node that the pass is bound to.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        find(self.payload, self.mapping.node)?.as_str()?.parse().ok()
    }

    /// Reads everything except the node's ID, which the caller must check.
    ///
    /// If there are too many tags, those that `rules` use are kept first.
    ///
    /// # Errors
    ///
    /// Fails if the pass has no valid owner.
    pub fn grant(mut self, rules: Option<&Rules>) -> Result<Grant, PassError> {
        let owner = self.owner()?;
        let attributes =
            Attributes::new(Some(owner), self.tags(rules)).map_err(|error| invalid(error.to_string()))?;
        let terms = PassTerms {
            rooms: self.rooms(),
            issued_unix_s: self.claims.iat.map(|iat| iat as u64),
            until_unix_s: self.claims.until_unix_s(),
            for_peers: None,
        };
        let name = self.name();

        Ok(Grant { attributes, terms, name, warnings: self.warnings })
    }

    /// Explains why the pass is not bound to a node, which is described by `expected`.
    #[must_use]
    pub fn binding_error(&self, expected: &str) -> String {
        let claim = self.mapping.node;
        let hint = match (claim, find(self.payload, claim)) {
            ("nonce", Some(_)) => "; use the ID as the nonce of the login request",
            ("nonce", None) => {
                ", but is missing; log in with the ID as the nonce (a token without a nonce is only \
                 accepted from a node that has used the same login before)"
            }
            (_, Some(_)) => "",
            (_, None) if self.payload["nonce"].is_string() => {
                ", but is missing; to use an ID token, add the issuer with --node-claim nonce"
            }
            (_, None) => ", but is missing",
        };
        format!("`{claim}` must match {expected}{hint}")
    }

    /// Returns whether the pass is for relay credentials. A node's pass never is, so that it
    /// remains useless without the node's key.
    #[must_use]
    pub fn is_for_relay(&self) -> bool {
        self.payload["relay"] == true && self.payload["node"].is_null() && self.node().is_none()
    }

    /// Returns the user, including the issuer's prefix.
    ///
    /// # Errors
    ///
    /// Fails if the claim is missing or invalid.
    pub fn owner(&mut self) -> Result<String, PassError> {
        let ClaimNames { owner: claim, owner_prefix, .. } = self.mapping;
        let user = find(self.payload, claim).ok_or_else(|| {
            invalid(format!(
                "`{claim}` is missing; add it to the token, or choose another claim with --owner-claim"
            ))
        })?;
        let user = identifier(user).filter(|user| !user.is_empty());
        let user =
            user.ok_or_else(|| invalid(format!("`{claim}` must be a non-empty string or an integer")))?;
        if claim.ends_with("email") {
            self.check_email(claim)?;
        }

        let owner = format!("{owner_prefix}{user}");
        Attributes::new(Some(owner.clone()), Vec::new())
            .map_err(|error| invalid(format!("`{claim}`: {error}")))?;
        Ok(owner)
    }

    /// Many providers let a user enter any address, including that of another user.
    fn check_email(&mut self, claim: &str) -> Result<(), PassError> {
        match find(self.payload, &format!("{claim}_verified")).or_else(|| find(self.payload, "email_verified")) {
            Some(verified) if *verified == true || verified == "true" => {}
            Some(_) => {
                return Err(invalid(format!(
                    "`{claim}` cannot be the owner because `email_verified` is not true; verify the \
                     address with the provider"
                )));
            }
            None => self.warnings.push(format!(
                "`email_verified` is missing; use `{claim}` as the owner only if users cannot choose it freely"
            )),
        }
        Ok(())
    }

    /// Returns as many tags as a node can have, preferring those that the rules use.
    fn tags(&mut self, rules: Option<&Rules>) -> Vec<String> {
        let claim = self.mapping.tags;
        let mut tags = self.list(claim, "tags", check_tag);
        let fits = |tags: &[String]| Attributes::new(None, tags.to_vec()).is_ok();
        if fits(&tags) {
            return tags;
        }

        let total = tags.len();
        tags.sort_by_cached_key(|tag| !rules.is_some_and(|rules| rules.uses_tag(tag)));
        tags.truncate(MAX_TAGS);
        while !fits(&tags) {
            tags.pop();
        }
        self.warnings.push(format!(
            "only {} of the {total} tags in `{claim}` fit; those that the rules use were kept first",
            tags.len()
        ));
        tags
    }

    /// Returns the rooms as patterns. Unless patterns are allowed, each matches only one name.
    fn rooms(&mut self) -> Vec<String> {
        let ClaimNames { rooms: claim, allows_room_patterns: allows_patterns, .. } = self.mapping;
        let mut rooms = if allows_patterns {
            self.list(claim, "rooms", check_room_pattern)
        } else {
            self.list(claim, "rooms", check_room_name).into_iter().map(escape_wildcard).collect()
        };

        if rooms.len() > MAX_PASS_ROOMS {
            let remedy = if allows_patterns { "a wildcard or a rule" } else { "a rule" };
            self.warnings.push(format!(
                "only the first {MAX_PASS_ROOMS} of the {} rooms in `{claim}` apply; use {remedy}",
                rooms.len()
            ));
            rooms.truncate(MAX_PASS_ROOMS);
        }
        rooms
    }

    fn name(&mut self) -> Option<NodeName> {
        let claim = self.mapping.name;
        let text = self.optional(claim, "name")?.as_str();
        let name = text
            .filter(|text| text.to_ascii_lowercase().parse::<NodeId>().is_err())
            .and_then(|text| text.parse().ok());
        if name.is_none() {
            self.warnings.push(format!(
                "`{claim}` is ignored because it is not a node name (up to 63 letters, digits, '.', '_' or \
                 '-', and not a node ID)"
            ));
        }
        name
    }

    /// Looks up an optional claim, and warns if the operator has chosen one that is missing.
    fn optional(&mut self, claim: &str, default: &str) -> Option<&'a Value> {
        if claim.is_empty() {
            return None;
        }

        let value = find(self.payload, claim);
        if value.is_none() && claim != default {
            let hint = match self.payload["_claim_names"].get(claim) {
                Some(_) => {
                    "the provider replaced it with a link, usually because the user has too many groups"
                }
                None => "check the scopes of the login request and the provider's settings",
            };
            self.warnings.push(format!("`{claim}` is missing; {hint}"));
        }
        value
    }

    /// Reads a single value, an array, or the keys of an object of objects (Zitadel's roles).
    fn list(
        &mut self,
        claim: &str,
        default: &str,
        check: fn(&str) -> Result<(), InvalidName>,
    ) -> Vec<String> {
        let entries: Vec<Option<String>> = match self.optional(claim, default) {
            None => Vec::new(),
            Some(Value::Array(items)) => items.iter().map(identifier).collect(),
            Some(Value::Object(map)) if map.values().all(Value::is_object) => {
                map.keys().cloned().map(Some).collect()
            }
            Some(value) => vec![identifier(value)],
        };

        let total = entries.len();
        let mut valid = Vec::new();
        let mut first_error = None;
        for (index, entry) in entries.into_iter().enumerate() {
            let entry = entry.ok_or_else(|| "expected a string".to_owned());
            match entry.and_then(|text| check(&text).map(|()| text).map_err(|error| error.to_string())) {
                Ok(text) => valid.push(text),
                Err(error) => first_error = first_error.or(Some((index, error))),
            }
        }

        if let Some((index, error)) = first_error {
            let ignored = total - valid.len();
            self.warnings.push(format!(
                "ignored {ignored} of {total} entries in `{claim}`, starting at index {index}: {error}"
            ));
        }
        valid
    }
}

/// Converts a room name to the pattern that matches only that name.
fn escape_wildcard(mut name: String) -> String {
    if name.ends_with('*') {
        name.insert(name.len() - 1, '\\');
    }
    name
}

/// Looks up a claim by its exact name, or else as a path with dots between the levels. Each level
/// may itself contain dots, as in `https://example.org/app.roles`.
fn find<'v>(object: &'v Value, path: &str) -> Option<&'v Value> {
    let nested =
        || path.match_indices('.').find_map(|(dot, _)| find(object.get(&path[..dot])?, &path[dot + 1..]));
    object.get(path).filter(|value| !value.is_null()).or_else(nested)
}
