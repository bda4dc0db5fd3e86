//! Access rules: the members that may send messages and requests of a name.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::member::Member;

type Rule = Arc<dyn Fn(&Member) -> bool + Send + Sync>;

/// Names without a rule are open to all members.
#[derive(Default)]
pub(super) struct Rules(Mutex<Vec<(String, Rule)>>);

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.lock().iter().map(|(pattern, _)| pattern)).finish()
    }
}

impl Rules {
    pub(super) fn add(&self, pattern: &str, rule: Rule) {
        self.0.lock().push((pattern.to_owned(), rule));
    }

    /// One of the rules for this name has to accept the sender, if there are any.
    pub(super) fn allow(&self, name: &str, sender: impl FnOnce() -> Option<Member>) -> bool {
        let rules: Vec<Rule> = self
            .0
            .lock()
            .iter()
            .filter(|(pattern, _)| fits(pattern, name))
            .map(|(_, rule)| rule.clone())
            .collect();
        if rules.is_empty() {
            return true;
        }
        sender().is_some_and(|sender| rules.iter().any(|rule| rule(&sender)))
    }
}

/// A `*` at the end stands for any rest.
fn fits(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_matches_the_name_or_its_prefix() {
        for (pattern, name, expect) in [
            ("admin.*", "admin.stop", true),
            ("admin.*", "admins", false),
            ("stop", "stop", true),
            ("stop", "stopped", false),
            ("*", "", true),
        ] {
            assert_eq!(fits(pattern, name), expect, "{pattern} {name}");
        }
    }
}
