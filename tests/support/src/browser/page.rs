//! A page in Chromium or Firefox, which is controlled using `tests/browser/run.mjs`.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use meetpoint_lab::{Host, Process};
use parking_lot::Mutex;
use serde_json::Value;
use tempfile::TempDir;

use crate::binary::profile_directory;
use crate::lab::{is_installed, skip};
use crate::poll::poll;

/// The value of `--allow-origin` that admits the pages of [`Page::open`].
pub const ORIGIN: &str = "http://localhost:*";

/// The environment variable that selects another build of the npm package.
pub const PACKAGE_VARIABLE: &str = "MEETPOINT_NPM_PACKAGE";

/// The timeout for each step. Firefox needs more than a minute to start on an overloaded machine.
pub const PAGE_TIMEOUT: Duration = Duration::from_secs(240);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Browser {
    Chromium,
    Firefox,
}

impl Browser {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Chromium => "chromium",
            Self::Firefox => "firefox",
        }
    }

    /// Returns what this machine lacks to run the npm package in this browser.
    pub fn missing(self) -> Option<String> {
        let executable = match self {
            Self::Chromium => super::PROGRAM,
            Self::Firefox => "firefox-esr",
        };
        let programs = [executable, "node", "certutil", "setpriv"];
        let program = programs.into_iter().find(|program| !is_installed(program));
        program.map(|program| format!("{program} is not installed"))
    }

    /// Returns whether the browser and the package exist. If not, reports the test as skipped.
    pub fn is_available_for(self, test: &str) -> bool {
        let no_package = || "the npm package is not built: run `sdk/js/build --test`".to_owned();
        let missing = self.missing().or_else(|| (!package().exists()).then(no_package));
        if let Some(reason) = &missing {
            skip(test, reason);
        }
        missing.is_none()
    }
}

/// Returns the directory of the npm package under test.
pub fn package() -> PathBuf {
    let built = || profile_directory().with_file_name("npm").join("meetpoint");
    std::env::var_os(PACKAGE_VARIABLE).map_or_else(built, PathBuf::from)
}

/// Returns the absolute path of a file in this repository.
pub fn source_file(path: &str) -> String {
    format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))
}

/// A page in its own browser. Dropping it closes the browser.
///
/// Several threads may evaluate expressions concurrently.
pub struct Page {
    process: Mutex<Process>,
    directory: TempDir,
}

impl Page {
    /// Starts a browser on a host of the lab, or else on loopback, and waits for the page to load.
    ///
    /// `target` is a URL or the path of a script. `tests/browser/README.md` lists the `options`.
    pub fn open(browser: Browser, host: Option<&Host>, target: &str, options: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let runner = source_file("tests/browser/run.mjs");
        let mut command = host.map_or_else(|| Command::new(&runner), |host| host.command(&runner));
        command.env("TMPDIR", directory.path()).env(PACKAGE_VARIABLE, package());
        command.args(["--browser", browser.name()]).args(host.map(|_| "--mdns"));
        command.arg("--control").arg(directory.path().join("control")).args(options).arg(target);

        let mut process = Process::spawn(browser.name(), &mut command).expect("it starts");
        let ready =
            process.expect_line("ready", PAGE_TIMEOUT, |line| line.starts_with("ready").then_some(()));
        ready.unwrap_or_else(|error| panic!("{error}"));
        Self { process: Mutex::new(process), directory }
    }

    /// Evaluates an expression, and awaits it if it is a promise.
    #[track_caller]
    pub fn eval(&self, expression: &str) -> Value {
        match self.try_eval(expression) {
            Ok(value) => value,
            Err(error) => panic!("{expression:.200}: {error}\n{}", self.console()),
        }
    }

    /// Like [`Self::eval`], but returns an exception as an error.
    pub fn try_eval(&self, expression: &str) -> Result<Value, String> {
        self.request("eval", expression)
    }

    /// Waits until an expression is truthy. An exception counts as false.
    #[track_caller]
    pub fn until(&self, expression: &str) {
        poll(PAGE_TIMEOUT, POLL_INTERVAL, || {
            match self.try_eval(&format!("Boolean(await ({expression}))")) {
                Ok(Value::Bool(true)) => Ok(()),
                outcome => Err(format!("{expression}: {outcome:?}\n{}", self.console())),
            }
        });
    }

    /// Runs `reload`, `hide`, `freeze`, `resume`, `offline` or `online`.
    pub fn command(&self, name: &str) {
        self.request(name, "").unwrap_or_else(|error| panic!("{name}: {error}\n{}", self.console()));
    }

    /// Writes a PNG image of the page.
    pub fn screenshot(&self, file: &Path) {
        let image = self.request("screenshot", "").expect("a screenshot");
        let image = data_encoding::BASE64.decode(image.as_str().expect("a string").as_bytes());
        fs::write(file, image.expect("base64")).expect("a file");
    }

    /// Returns the last lines of the page's console.
    pub fn console(&self) -> String {
        self.process.lock().output().stderr.join("\n")
    }

    /// Closes the browser, which makes all pending calls fail.
    pub fn close(&self) {
        let _ = self.process.lock().terminate();
    }

    fn request(&self, command: &str, body: &str) -> Result<Value, String> {
        let response = self.exchange(command, body).map_err(|error| format!("no response: {error}"))?;
        match response.split_once("\r\n\r\n") {
            Some((head, body)) if head.starts_with("HTTP/1.1 200") => {
                serde_json::from_str(body).map_err(|error| error.to_string())
            }
            Some((_, body)) => Err(body.trim().to_owned()),
            None => Err("the browser has exited".to_owned()),
        }
    }

    fn exchange(&self, command: &str, body: &str) -> io::Result<String> {
        let mut stream = UnixStream::connect(self.directory.path().join("control"))?;
        stream.set_read_timeout(Some(PAGE_TIMEOUT))?;
        let request = format!("POST /{command} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes())?;

        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        self.close();
    }
}
