//! Runs cases concurrently, and reports their results.

use std::cmp::Reverse;
use std::io::Write as _;
use std::panic::{self, AssertUnwindSafe};
use std::str::FromStr;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use parking_lot::Mutex;

use super::case::Case;
use super::pace::Pace;
use super::play::play;
use super::record::Record;

const REQUIRED_PROGRAMS: [&str; 5] = ["curl", "nginx", "socat", "tayga", "tinyproxy"];

pub(crate) struct Runner {
    test: &'static str,
    allowance: Duration,
    pace: Pace,
    failures: Mutex<Vec<String>>,
}

impl Runner {
    /// `allowance` is added to each time bound.
    pub(crate) fn new(test: &'static str, allowance: Duration, pace: Pace) -> Self {
        Self { test, allowance, pace, failures: Mutex::default() }
    }

    /// Runs all cases, and then panics if any of them has failed.
    pub(crate) fn run(self, mut cases: Vec<Case>) {
        if !self.can_run() {
            return;
        }
        cases.retain(|case| case.browser.is_none_or(|browser| browser.is_available_for(&case.to_string())));

        // This may build the binary, which must not count against a case.
        meetpoint();

        // Long cases start first, so that the run does not wait for one of them at its end.
        cases.sort_by_key(|case| Reverse(case.events.iter().map(|event| event.seconds).sum::<u64>()));
        let total = cases.len();
        thread::scope(|scope| {
            let runner = &self;
            let mut running: Vec<ScopedJoinHandle<()>> = Vec::new();
            for (case, number) in cases.iter().zip(1..) {
                self.pace.wait_for_room(|| running.iter().filter(|case| !case.is_finished()).count());
                running.push(scope.spawn(move || runner.run_case(case, &format!("[{number}/{total}]"))));
            }
        });

        let failures = self.failures.into_inner();
        assert!(failures.is_empty(), "{} of {total} cases failed:\n{}", failures.len(), failures.join("\n"));
    }

    fn can_run(&self) -> bool {
        if lab_or_skip(self.test).is_none() {
            return false;
        }
        if let Some(missing) = REQUIRED_PROGRAMS.iter().find(|program| !is_installed(program)) {
            skip(self.test, &format!("{missing} is not installed"));
            return false;
        }
        if std::fs::File::open("/dev/net/tun").is_err() {
            skip(self.test, "there is no /dev/net/tun");
            return false;
        }
        true
    }

    fn run_case(&self, case: &Case, position: &str) {
        let started = Instant::now();
        let record = Record::new();
        if let Err(panic) = panic::catch_unwind(AssertUnwindSafe(|| play(case, &record, self.allowance))) {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message.or_else(|| panic.downcast_ref::<&str>().copied());
            record.violation(format_args!("the case could not continue: {}", message.unwrap_or("a panic")));
        }

        let seed = case.seed.map(|seed| format!(" (seed {seed})")).unwrap_or_default();
        let title = format!("{case}{seed} in {} s", started.elapsed().as_secs());
        let violations = record.violations();
        let text = if violations.is_empty() {
            format!("{position} ok {title}\n")
        } else {
            self.failures.lock().push(format!("{case}{seed}: {}", violations.join("; ")));
            format!(
                "{position} FAILED {title}\nreplay: MEETPOINT_CASE={case} tests/run --only combinations\n{}\n",
                record.into_report()
            )
        };
        // The test harness would hold back the output of the print macros until the end.
        let _ = std::io::stderr().write_all(text.as_bytes());
    }
}

/// The value of an environment variable, if it is set.
pub(crate) fn variable<T: FromStr>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a whole number, but is {text:?}")))
}
