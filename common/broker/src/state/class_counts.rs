//! Member counts per network class, maintained so that metrics can be collected without iterating
//! over all members.

use meetpoint_proto::rules::Found;

/// One entry for each combination of class and evidence that has occurred.
#[derive(Debug, Default)]
pub(crate) struct ClassCounts(pub(crate) Vec<(Found, usize)>);

impl ClassCounts {
    /// Moves one member to another class. Members without a class are not counted.
    pub(crate) fn replace(&mut self, former: Option<Found>, new: Option<Found>) {
        if let Some((_, count)) = self.0.iter_mut().find(|(found, _)| Some(*found) == former) {
            *count = count.saturating_sub(1);
        }
        match self.0.iter_mut().find(|(found, _)| Some(*found) == new) {
            Some((_, count)) => *count += 1,
            None => self.0.extend(new.map(|found| (found, 1))),
        }
    }
}
