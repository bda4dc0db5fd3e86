//! Starts and controls the members of the room, which are processes or pages.

use std::path::{Path, PathBuf};
use std::{env, fs};

use meetpoint_lab::Host;
use meetpoint_test_support::browser::{Browser, Page, source_file};
use meetpoint_test_support::harness::meter::Meter;
use nix::sys::signal::Signal;
use serde_json::json;

use super::history::History;
use super::rust_member;
use crate::combinations::deployments::Infrastructure;
use crate::combinations::program::Program;
use crate::combinations::record::Record;

/// The settings that several members share.
pub(super) struct Launcher<'a> {
    infrastructure: &'a Infrastructure<'a>,
    server: &'a str,
    room_size: usize,
    env: Vec<(&'static str, String)>,
}

impl<'a> Launcher<'a> {
    pub(super) fn new(infrastructure: &'a Infrastructure<'a>, room_size: usize) -> Self {
        Self { infrastructure, server: &infrastructure.entry, room_size, env: Vec::new() }
    }

    pub(super) fn server(self, server: &'a str) -> Self {
        Self { server, ..self }
    }

    pub(super) fn env(self, env: Vec<(&'static str, String)>) -> Self {
        Self { env, ..self }
    }

    pub(super) fn rust(&self, name: &str, host: &Host) -> Member {
        self.process(name, host, env::current_exe().expect("this test"), rust_member::ARGUMENTS)
    }

    pub(super) fn process(
        &self,
        name: &str,
        host: &Host,
        executable: impl AsRef<Path>,
        args: &str,
    ) -> Member {
        let program =
            self.infrastructure.program(name, host).line(executable, args).env(self.env.clone()).env([
                ("MEETPOINT_URL", format!("https://{}", self.server)),
                ("MEETPOINT_TOKEN", self.infrastructure.join_token.clone()),
                ("MEMBER_NAME", name.to_owned()),
                ("ROOM_SIZE", self.room_size.to_string()),
            ]);

        program.start();
        Member { name: name.to_owned(), runtime: Runtime::Process(Box::new(program)) }
    }

    pub(super) fn page(&self, name: &str, host: &Host, authority: &str, record: &Record) -> Member {
        let script = source_file("tests/messages/page.js");
        let page = Page::open(Browser::Chromium, Some(host), &script, &["--ca", authority]);

        let server = format!("https://{}", self.server);
        let options = json!({ "server": server, "joinToken": self.infrastructure.join_token, "name": name });
        page.eval(&format!(
            "start({options}, {}, {})",
            self.room_size,
            json!(env::var("MEETPOINT_LOG").ok())
        ));
        Member {
            name: name.to_owned(),
            runtime: Runtime::Page { page: Box::new(page), log: record.log_file(name) },
        }
    }
}

pub(super) struct Member {
    pub(super) name: String,
    runtime: Runtime,
}

enum Runtime {
    Process(Box<Program>),
    Page { page: Box<Page>, log: PathBuf },
}

impl Member {
    /// Returns what has happened so far. Panics if the member has failed.
    pub(super) fn history(&self) -> History {
        let output = match &self.runtime {
            Runtime::Process(program) => {
                assert!(program.exit_status().is_none(), "{} has exited: {}", self.name, program.last_line());
                program.log_since(0)
            }
            Runtime::Page { page, log } => {
                let output = page.eval("output()").as_str().expect("a string").to_owned();
                fs::write(log, format!("{output}{}", page.console())).expect("a file");
                output
            }
        };
        History::parse(&self.name, &output)
    }

    pub(super) fn set_frozen(&self, is_frozen: bool) {
        match &self.runtime {
            Runtime::Process(program) => {
                program.signal(if is_frozen { Signal::SIGSTOP } else { Signal::SIGCONT });
            }
            Runtime::Page { page, .. } => page.command(if is_frozen { "freeze" } else { "resume" }),
        }
    }

    /// Makes a Rust member send far more to [`rust_member::FLOOD_RECIPIENT`] than it may queue.
    pub(super) fn start_flood(&self) {
        let Runtime::Process(program) = &self.runtime else { panic!("{} is a page", self.name) };
        program.signal(Signal::SIGUSR1);
    }

    /// Returns the anonymous memory of a process, or the WebAssembly memory of a page.
    pub(super) fn memory_bytes(&self) -> u64 {
        match &self.runtime {
            Runtime::Process(program) => {
                let meter = Meter::new(program.id().expect("it has started"));
                meter.and_then(|meter| meter.anonymous_bytes()).expect("it is running")
            }
            Runtime::Page { page, .. } => page.eval("memoryBytes()").as_u64().expect("a number"),
        }
    }
}
