//! Evaluation of access rules.
//!
//! Rules are indexed by selector, so an access decision only has to intersect two bit sets: the
//! rules that match the caller and the rules that match its peer.

use std::collections::{BTreeMap, BTreeSet};

use super::document::{each, parse_action};
use super::pattern::Pattern;
use super::pattern_index::PatternIndex;
use super::rule_set::RuleSet;
use super::{Action, Allowed, Attributes, Document, DocumentError, Selector, Test, TestNode};

/// A node as the rules see it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subject {
    name: String,
    attributes: Attributes,
}

impl Subject {
    /// A node with this name.
    #[must_use]
    pub fn new(name: &str, attributes: Attributes) -> Self {
        Self { name: name.to_ascii_lowercase(), attributes }
    }

    /// Replaces the node's owner and tags.
    pub fn set_attributes(&mut self, attributes: Attributes) {
        self.attributes = attributes;
    }

    /// The node's owner and tags.
    #[must_use]
    pub const fn attributes(&self) -> &Attributes {
        &self.attributes
    }
}

/// The rules that select a node. They count only for the [`Rules`] that have found them.
#[derive(Debug, Default)]
pub struct Matches {
    owner: Option<String>,
    from: RuleSet,
    to: RuleSet,
    /// For each of the node's tags, the rules with a `same-tag` selector that covers it, if any.
    same_tag: BTreeMap<String, RuleSet>,
}

impl Matches {
    /// Returns the node's tags that a `same-tag` selector covers.
    pub fn shareable_tags(&self) -> impl Iterator<Item = &String> {
        self.same_tag.keys()
    }
}

/// The rules that have each selector.
#[derive(Debug, Default)]
struct Index {
    any: RuleSet,
    same_owner: RuleSet,
    same_room: RuleSet,
    tag_prefixes: BTreeMap<String, RuleSet>,
    tags: BTreeMap<String, RuleSet>,
    owners: BTreeMap<String, RuleSet>,
    names: BTreeMap<String, RuleSet>,
}

impl Index {
    fn insert(&mut self, selector: Selector, rule: usize) {
        match selector {
            Selector::Any => self.any.insert(rule),
            Selector::SameOwner => self.same_owner.insert(rule),
            Selector::SameRoom => self.same_room.insert(rule),
            Selector::SameTag(prefix) => self.tag_prefixes.entry(prefix).or_default().insert(rule),
            Selector::Tag(tag) => self.tags.entry(tag).or_default().insert(rule),
            Selector::Owner(owner) => self.owners.entry(owner).or_default().insert(rule),
            Selector::Name(name) => self.names.entry(name).or_default().insert(rule),
        }
    }

    /// The rules with a selector that matches a node by itself.
    fn select(&self, node: &Subject) -> RuleSet {
        let Attributes { owner, tags } = &node.attributes;
        let by_owner = owner.as_ref().and_then(|owner| self.owners.get(owner));
        let by_tags = tags.iter().filter_map(|tag| self.tags.get(tag));
        let sets = self.names.get(&node.name).into_iter().chain(by_owner).chain(by_tags);
        sets.fold(self.any.clone(), RuleSet::union)
    }

    /// Returns the rules that select a peer because it shares this tag with the caller.
    fn select_by_shared_tag(&self, tag: &str) -> Option<RuleSet> {
        if self.tag_prefixes.is_empty() {
            return None;
        }

        let mut sets = (0..=tag.len()).filter_map(|len| self.tag_prefixes.get(tag.get(..len)?));
        let first = sets.next()?.clone();
        Some(sets.fold(first, RuleSet::union))
    }
}

/// A [`Document`] that is well-formed and passes its tests.
#[derive(Debug)]
pub struct Rules {
    document: Document,
    from: Index,
    to: Index,
}

impl Rules {
    /// Checks a document, and runs its tests.
    ///
    /// # Errors
    /// [`DocumentError`] names the first mistake and its place.
    pub fn new(document: Document) -> Result<Self, DocumentError> {
        document.check_size()?;
        let mut rules = Self { document, from: Index::default(), to: Index::default() };
        for (number, rule) in rules.document.rules.iter().enumerate() {
            let (from, to) = rule.parse(&format!("rules[{number}]"))?;
            for selector in from {
                rules.from.insert(selector, number);
            }
            for selector in to {
                rules.to.insert(selector, number);
            }
        }

        let patterns = PatternIndex::new(&rules.document.rules);
        for (number, test) in rules.document.tests.iter().enumerate() {
            rules.run_test(&format!("tests[{number}]"), test, &patterns)?;
        }
        Ok(rules)
    }

    /// The document.
    #[must_use]
    pub const fn document(&self) -> &Document {
        &self.document
    }

    /// Returns whether any `tag` or `same-tag` selector covers this tag.
    #[must_use]
    pub fn uses_tag(&self, tag: &str) -> bool {
        self.from.tags.contains_key(tag)
            || self.to.tags.contains_key(tag)
            || self.to.select_by_shared_tag(tag).is_some()
    }

    /// The numbers of the rules that allow one node something at another.
    #[must_use]
    pub fn between(&self, from: &Subject, to: &Subject, share_room: bool) -> BTreeSet<usize> {
        let from = self.matches(from);
        let to = self.matches(to);
        self.matching(&from, &to, share_room).collect()
    }

    /// Looks a node up once for many decisions.
    #[must_use]
    pub fn matches(&self, node: &Subject) -> Matches {
        let with_rules = |tag: &String| self.to.select_by_shared_tag(tag).map(|rules| (tag.clone(), rules));
        Matches {
            owner: node.attributes.owner.clone(),
            from: self.from.select(node),
            to: self.to.select(node),
            same_tag: node.attributes.tags.iter().filter_map(with_rules).collect(),
        }
    }

    /// Like [`Self::between`], for nodes that were looked up.
    pub fn matching<'a>(
        &'a self,
        from: &'a Matches,
        to: &'a Matches,
        share_room: bool,
    ) -> impl Iterator<Item = usize> {
        let share_owner = from.owner.is_some() && from.owner == to.owner;
        let shared_tags = from.same_tag.keys().filter_map(|tag| to.same_tag.get(tag));
        let by_tag = shared_tags.fold(RuleSet::default(), RuleSet::union);

        from.from.masked(move |index| {
            let by_owner = if share_owner { self.to.same_owner.word(index) } else { 0 };
            let by_room = if share_room { self.to.same_room.word(index) } else { 0 };
            to.to.word(index) | by_owner | by_room | by_tag.word(index)
        })
    }

    /// What one node may do at another.
    #[must_use]
    pub fn allowed(&self, from: &Subject, to: &Subject, share_room: bool) -> Allowed {
        self.allowed_by(self.between(from, to, share_room).into_iter())
    }

    /// What the rules with these numbers allow together.
    #[must_use]
    pub fn allowed_by(&self, rules: impl Iterator<Item = usize>) -> Allowed {
        let mut patterns: Vec<String> = Vec::new();
        for rule in rules.filter_map(|rule| self.document.rules.get(rule)) {
            patterns.extend_from_slice(&rule.allow.0);
        }
        patterns.sort_unstable();
        patterns.dedup();
        Allowed(patterns)
    }

    /// Whether a node may do this at the server.
    #[must_use]
    pub fn allows_at_server(&self, from: &Subject, action: Action<'_>) -> bool {
        self.at_server(from).any(|rule| self.document.rules[rule].allow.contains(action))
    }

    fn at_server(&self, from: &Subject) -> impl Iterator<Item = usize> {
        let rules: Vec<usize> = self.from.select(from).masked(|_| u64::MAX).collect();
        rules.into_iter().filter(|rule| self.document.rules[*rule].to.is_none())
    }

    fn run_test(&self, place: &str, test: &Test, patterns: &PatternIndex<'_>) -> Result<(), DocumentError> {
        if test.allow.is_empty() && test.deny.is_empty() {
            return Err(DocumentError::new(place, "a test must specify `allow` or `deny`"));
        }
        let subject = |side: &str, node: &TestNode| {
            Attributes::new(node.owner.clone(), node.tags.clone())
                .map(|attributes| Subject::new(node.name.as_deref().unwrap_or_default(), attributes))
                .map_err(|error| DocumentError::new(format!("{place}.{side}"), error.to_string()))
        };
        let from = subject("from", &test.from)?;
        let rooms: BTreeSet<&String> = test.from.rooms.iter().collect();
        let rules: RuleSet = match &test.to {
            Some(to) => {
                let share_room = to.rooms.iter().any(|room| rooms.contains(room));
                let from = self.matches(&from);
                let to = self.matches(&subject("to", to)?);
                self.matching(&from, &to, share_room).collect()
            }
            None => self.at_server(&from).collect(),
        };
        for (field, actions, is_wanted) in [("allow", &test.allow, true), ("deny", &test.deny, false)] {
            if !actions.is_empty() {
                each(&format!("{place}.{field}"), actions, |text| {
                    Self::expect(patterns, &rules, text, test.to.is_some(), is_wanted)
                })?;
            }
        }
        Ok(())
    }

    /// Checks that one of these rules allows an action, or that none does.
    fn expect(
        patterns: &PatternIndex<'_>,
        rules: &RuleSet,
        text: &str,
        has_peer: bool,
        is_wanted: bool,
    ) -> Result<(), String> {
        parse_action(text, has_peer)?;

        let allowing = match Pattern::new(text) {
            Pattern::Exact(action) => patterns.first_allowing(&action, rules),
            Pattern::Prefix("") if !is_wanted => rules.masked(|_| u64::MAX).next(),
            Pattern::Prefix(_) => {
                return Err("wildcards are not allowed in tests, except for a bare * in `deny`".to_owned());
            }
        };
        match allowing {
            None if is_wanted => Err(format!("no rule allows {text}")),
            Some(rule) if !is_wanted => Err(format!("{text} should be denied, but rules[{rule}] allows it")),
            _ => Ok(()),
        }
    }
}
