//! Tracks failed attempts to open a seed link so that each distinct error is logged only once per
//! outage.

/// How many distinct causes are logged during one outage.
const MAX_CAUSES: usize = 16;
/// The longest cause in bytes. Parts of it come from the other machine.
const MAX_CAUSE_LEN: usize = 512;

/// The failures since a link was last open.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    logged: Vec<String>,
    latest: String,
}

impl Failures {
    /// Records a failure. Returns whether its cause is new, and should be logged.
    pub(crate) fn record(&mut self, cause: &str) -> bool {
        cause[..cause.floor_char_boundary(MAX_CAUSE_LEN)].clone_into(&mut self.latest);

        let is_new = self.logged.len() < MAX_CAUSES && !self.logged.contains(&self.latest);
        if is_new {
            self.logged.push(self.latest.clone());
        }
        is_new
    }

    /// The cause of the latest failure.
    pub(crate) fn latest(&self) -> &str {
        &self.latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternating_causes_are_logged_once_each() {
        let mut failures = Failures::default();
        let logged = ["refused", "refused", "timeout", "refused"].map(|cause| failures.record(cause));
        assert_eq!(logged, [true, false, true, false]);
        assert_eq!(failures.latest(), "refused");
    }
}
