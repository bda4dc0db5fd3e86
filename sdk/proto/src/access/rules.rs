//! The evaluation of access rules. They are indexed by selector, so a decision looks only at rules that can match.

use std::collections::{BTreeMap, BTreeSet};

use super::document::{each, parse_action};
use super::{Action, Allowed, Attributes, Document, DocumentError, Selector, Test, TestNode};

/// A node as the rules see it.
#[derive(Debug, Clone, PartialEq, Eq)]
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

    /// The node's owner and tags.
    #[must_use]
    pub const fn attributes(&self) -> &Attributes {
        &self.attributes
    }
}

/// The numbers of the rules that have each selector, in ascending order.
#[derive(Debug, Default)]
struct Index {
    any: Vec<usize>,
    same_owner: Vec<usize>,
    same_room: Vec<usize>,
    tags: BTreeMap<String, Vec<usize>>,
    owners: BTreeMap<String, Vec<usize>>,
    names: BTreeMap<String, Vec<usize>>,
}

impl Index {
    fn insert(&mut self, selector: Selector, rule: usize) {
        match selector {
            Selector::Any => self.any.push(rule),
            Selector::SameOwner => self.same_owner.push(rule),
            Selector::SameRoom => self.same_room.push(rule),
            Selector::Tag(tag) => self.tags.entry(tag).or_default().push(rule),
            Selector::Owner(owner) => self.owners.entry(owner).or_default().push(rule),
            Selector::Name(name) => self.names.entry(name).or_default().push(rule),
        }
    }

    /// The lists of the selectors that match a node by itself.
    fn lists(&self, node: &Subject) -> Vec<&Vec<usize>> {
        let Attributes { owner, tags } = &node.attributes;
        let by_owner = owner.as_ref().and_then(|owner| self.owners.get(owner));
        let by_tags = tags.iter().filter_map(|tag| self.tags.get(tag));
        [&self.any].into_iter().chain(self.names.get(&node.name)).chain(by_owner).chain(by_tags).collect()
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
        for (number, test) in rules.document.tests.iter().enumerate() {
            rules.run_test(&format!("tests[{number}]"), test)?;
        }
        Ok(rules)
    }

    /// The document.
    #[must_use]
    pub const fn document(&self) -> &Document {
        &self.document
    }

    /// The numbers of the rules that allow one node something at another.
    #[must_use]
    pub fn between(&self, from: &Subject, to: &Subject, share_room: bool) -> BTreeSet<usize> {
        let share_owner = from.attributes.owner.is_some() && from.attributes.owner == to.attributes.owner;
        let mut peers = self.to.lists(to);
        peers.extend(share_owner.then_some(&self.to.same_owner));
        peers.extend(share_room.then_some(&self.to.same_room));
        let mut sides = [self.from.lists(from), peers];
        sides.sort_by_key(|lists| lists.iter().map(|list| list.len()).sum::<usize>());
        let [fewer, more] = sides;
        fewer
            .into_iter()
            .flatten()
            .filter(|rule| more.iter().any(|list| list.binary_search(rule).is_ok()))
            .copied()
            .collect()
    }

    /// What one node may do at another.
    #[must_use]
    pub fn allowed(&self, from: &Subject, to: &Subject, share_room: bool) -> Allowed {
        let rules = self.between(from, to, share_room);
        let mut patterns: Vec<String> =
            rules.into_iter().flat_map(|rule| &self.document.rules[rule].allow.0).cloned().collect();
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
        self.from
            .lists(from)
            .into_iter()
            .flatten()
            .copied()
            .filter(|rule| self.document.rules[*rule].to.is_none())
    }

    fn run_test(&self, place: &str, test: &Test) -> Result<(), DocumentError> {
        if test.allow.is_empty() && test.deny.is_empty() {
            return Err(DocumentError::new(place, "expected `allow` or `deny`"));
        }
        let subject = |side: &str, node: &TestNode| {
            Attributes::new(node.owner.clone(), node.tags.clone())
                .map(|attributes| Subject::new(node.name.as_deref().unwrap_or_default(), attributes))
                .map_err(|error| DocumentError::new(format!("{place}.{side}"), error.to_string()))
        };
        let from = subject("from", &test.from)?;
        let rooms: BTreeSet<&String> = test.from.rooms.iter().collect();
        let rules = match &test.to {
            Some(to) => {
                self.between(&from, &subject("to", to)?, to.rooms.iter().any(|room| rooms.contains(room)))
            }
            None => self.at_server(&from).collect(),
        };
        for (field, actions, is_wanted) in [("allow", &test.allow, true), ("deny", &test.deny, false)] {
            if !actions.is_empty() {
                each(&format!("{place}.{field}"), actions, |text| {
                    self.expect(&rules, text, test.to.is_some(), is_wanted)
                })?;
            }
        }
        Ok(())
    }

    /// Checks that one of these rules allows an action, or that none does.
    fn expect(
        &self,
        rules: &BTreeSet<usize>,
        text: &str,
        has_peer: bool,
        is_wanted: bool,
    ) -> Result<(), String> {
        let action = parse_action(text, has_peer)?;
        if text.ends_with('*') && (is_wanted || action.is_some()) {
            return Err("a test names single actions; only `deny` takes * for all".to_owned());
        }
        match rules
            .iter()
            .find(|rule| action.is_none_or(|action| self.document.rules[**rule].allow.contains(action)))
        {
            None if is_wanted => Err(format!("no rule allows {text}")),
            Some(rule) if !is_wanted => Err(format!("{text} should be denied, but rules[{rule}] allows it")),
            _ => Ok(()),
        }
    }
}
