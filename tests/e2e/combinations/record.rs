//! The timeline, the violations and the logs of one case.

use std::fmt::{Display, Write as _};
use std::fs;
use std::path::PathBuf;
use std::time::{Instant, SystemTime};

use parking_lot::Mutex;
use tempfile::TempDir;

/// Lines of each log that a failure prints. The kept files are complete.
const PRINTED_LOG_LINES: usize = 12;

pub(crate) struct Record {
    started: Instant,
    logs: TempDir,
    timeline: Mutex<String>,
    violations: Mutex<Vec<String>>,
}

impl Record {
    pub(crate) fn new() -> Self {
        Self {
            started: Instant::now(),
            logs: TempDir::with_prefix("meetpoint-case-").expect("a directory"),
            timeline: Mutex::default(),
            violations: Mutex::default(),
        }
    }

    pub(crate) fn log_file(&self, name: &str) -> PathBuf {
        self.logs.path().join(format!("{name}.log"))
    }

    /// Adds a line to the timeline, with the time of day in UTC as the logs have it.
    pub(crate) fn note(&self, text: impl Display) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let seconds = now.as_secs();
        let _ = writeln!(
            self.timeline.lock(),
            "{:02}:{:02}:{:02}.{:03} {:6.1} s  {text}",
            seconds / 3600 % 24,
            seconds / 60 % 60,
            seconds % 60,
            now.subsec_millis(),
            self.started.elapsed().as_secs_f64(),
        );
    }

    /// Fails the case. It continues, so that one bug does not hide another.
    pub(crate) fn violation(&self, text: impl Display) {
        // A missed time bound means little if the machine was overloaded.
        let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
        let load = load.split(' ').next().unwrap_or_default();
        self.note(format_args!("VIOLATION {text} (load average {load})"));
        self.violations.lock().push(text.to_string());
    }

    pub(crate) fn violations(&self) -> Vec<String> {
        self.violations.lock().clone()
    }

    pub(crate) fn timeline(&self) -> String {
        self.timeline.lock().clone()
    }

    /// Keeps the logs, and returns the timeline and the end of each log.
    pub(crate) fn into_report(self) -> String {
        let directory = self.logs.keep();
        let timeline = self.timeline.into_inner();
        let _ = fs::write(directory.join("timeline"), &timeline);
        let mut report = format!("logs: {}\n{timeline}", directory.display());

        let files = fs::read_dir(&directory).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = files.map(|file| file.path()).collect();
        files.retain(|file| file.extension().is_some());
        files.sort();
        for file in files {
            let log = fs::read_to_string(&file).unwrap_or_default();
            let skipped = log.lines().count().saturating_sub(PRINTED_LOG_LINES);
            let _ = writeln!(report, "--- {}", file.display());
            for line in log.lines().skip(skipped) {
                let _ = writeln!(report, "{line}");
            }
        }
        report
    }
}
