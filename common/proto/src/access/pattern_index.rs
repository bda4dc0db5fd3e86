//! An index from action patterns to the rules that contain them.
//!
//! Without it, running a document's tests would compare every action of every test with every
//! pattern of every matching rule.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::document::Rule;
use super::pattern::Pattern;
use super::rule_set::RuleSet;

#[derive(Default)]
pub(super) struct PatternIndex<'a> {
    exact: BTreeMap<Cow<'a, str>, RuleSet>,
    /// The patterns that end with `*`, without that character.
    prefixes: BTreeMap<&'a str, RuleSet>,
}

impl<'a> PatternIndex<'a> {
    pub(super) fn new(rules: &'a [Rule]) -> Self {
        let mut index = Self::default();
        for (number, rule) in rules.iter().enumerate() {
            for pattern in &rule.allow.0 {
                match Pattern::new(pattern) {
                    Pattern::Prefix(prefix) => index.prefixes.entry(prefix).or_default().insert(number),
                    Pattern::Exact(action) => index.exact.entry(action).or_default().insert(number),
                }
            }
        }
        index
    }

    /// Returns the first of the `candidates` that allows an action, such as `offer:ssh`.
    pub(super) fn first_allowing(&self, action: &str, candidates: &RuleSet) -> Option<usize> {
        (0..=action.len())
            .filter_map(|len| self.prefixes.get(action.get(..len)?))
            .chain(self.exact.get(action))
            .filter_map(|rules| rules.masked(|index| candidates.word(index)).next())
            .min()
    }
}
