//! An index of a cluster's online members by owner or by tag.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::ConnId;

/// Named groups of members. A group exists only while it has members.
#[derive(Debug, Default)]
pub(crate) struct Groups(BTreeMap<String, BTreeSet<ConnId>>);

impl Groups {
    pub(crate) fn members(&self, name: &str) -> &BTreeSet<ConnId> {
        static NOBODY: BTreeSet<ConnId> = BTreeSet::new();
        self.0.get(name).unwrap_or(&NOBODY)
    }

    pub(super) fn add(&mut self, names: &[String], conn: ConnId) {
        for name in names {
            self.0.entry(name.clone()).or_default().insert(conn);
        }
    }

    pub(super) fn remove(&mut self, names: &[String], conn: ConnId) {
        for name in names {
            if let Some(members) = self.0.get_mut(name)
                && members.remove(&conn)
                && members.is_empty()
            {
                self.0.remove(name);
            }
        }
    }
}
