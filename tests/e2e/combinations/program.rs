//! A program on a machine of the lab that can be restarted, and whose output goes to a log file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::thread;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Process};
use meetpoint_test_support::binary::send_signal;
use nix::sys::signal::Signal;
use parking_lot::Mutex;

use super::record::Record;

/// The pause between two checks of a condition. It is long, because many cases run concurrently.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct Program {
    pub(crate) name: String,
    pub(crate) host: Host,
    /// The program's working directory and its home.
    pub(crate) directory: PathBuf,
    log: PathBuf,
    words: Vec<String>,
    env: Vec<(&'static str, String)>,
    process: Mutex<Option<Process>>,
}

impl Program {
    /// Prepares a program with a directory of its own below `parent`.
    pub(crate) fn new(name: &str, host: &Host, parent: &Path, record: &Record) -> Self {
        let directory = parent.join(name);
        fs::create_dir_all(&directory).expect("a directory");
        Self {
            name: name.to_owned(),
            host: host.clone(),
            directory,
            log: record.log_file(name),
            words: Vec::new(),
            env: Vec::new(),
            process: Mutex::default(),
        }
    }

    /// Sets the executable and its arguments, which are separated by spaces.
    pub(crate) fn line(mut self, executable: impl AsRef<Path>, args: &str) -> Self {
        self.words = vec![executable.as_ref().display().to_string()];
        self.words.extend(args.split_whitespace().map(str::to_owned));
        self
    }

    pub(crate) fn env(mut self, env: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        self.env.extend(env);
        self
    }

    /// Starts the program. It reads the file `input` of its directory, which is empty by default.
    pub(crate) fn start(&self) {
        self.spawn(&self.words);
    }

    /// Like [`Self::start`], but replaces a flag and its value this time.
    pub(crate) fn start_replacing(&self, flag: &str, replacement: [&str; 2]) {
        let mut words = self.words.clone();
        let position = words.iter().position(|word| word == flag).expect("the program has this flag");
        words.splice(position..position + 2, replacement.map(Into::into));

        self.spawn(&words);
    }

    /// Runs the program to its end, and returns whether it has succeeded, and its output.
    pub(crate) fn run(&self, timeout: Duration) -> (bool, String) {
        let offset = self.log_len();
        self.start();
        wait_for(Instant::now() + timeout, || self.exit_status().is_some());
        let has_succeeded = self.exit_status().is_some_and(|status| status.success());
        self.kill();
        (has_succeeded, self.log_since(offset).trim().to_owned())
    }

    pub(crate) fn id(&self) -> Option<u32> {
        self.process.lock().as_ref().map(Process::id)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        if let Some(process) = &mut *self.process.lock()
            && process.wait(Duration::ZERO).is_err()
        {
            send_signal(process.id(), signal);
        }
    }

    pub(crate) fn kill(&self) {
        if let Some(process) = &mut *self.process.lock() {
            process.kill().expect("SIGKILL");
        }
    }

    /// Returns `None` while the program is running.
    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        self.process.lock().as_mut()?.wait(Duration::ZERO).ok()
    }

    pub(crate) fn log_len(&self) -> usize {
        fs::metadata(&self.log).map_or(0, |file| file.len() as usize)
    }

    pub(crate) fn log_since(&self, offset: usize) -> String {
        let log = fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&log[offset.min(log.len())..]).into_owned()
    }

    pub(crate) fn last_line(&self) -> String {
        self.log_since(0).lines().last().unwrap_or("its log is empty").to_owned()
    }

    fn spawn(&self, words: &[String]) {
        let script = r#": >>input; exec "$@" <input >>"$0" 2>&1"#;
        let mut command = self.host.command("sh");
        command.args(["-c", script]).arg(&self.log).args(words).current_dir(&self.directory);

        // The variables of the test's own environment, such as a proxy, must not change the defaults.
        command.env_clear().env("HOME", &self.directory).envs(self.env.iter().cloned());
        for name in ["PATH", "MEETPOINT_LOG"] {
            command.envs(std::env::var_os(name).map(|value| (name, value)));
        }

        *self.process.lock() = Some(Process::spawn(&self.name, &mut command).expect("it starts"));
    }
}

/// Waits until `condition` holds. Returns false if it still does not at `deadline`.
pub(crate) fn wait_for(deadline: Instant, mut condition: impl FnMut() -> bool) -> bool {
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
    true
}

pub(crate) fn sleep_until(time: Instant) {
    thread::sleep(time.saturating_duration_since(Instant::now()));
}
