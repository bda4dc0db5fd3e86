//! The lab of one round: a public server, and two sites behind port-restricted NATs.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use meetpoint_lab::{Lab, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::browser::{ORIGIN, Page, package, source_file};
use meetpoint_test_support::command::started;
use meetpoint_test_support::harness::delay::SlowSwitch;
use meetpoint_test_support::line::{Bottleneck, Line};
use meetpoint_test_support::networks::{Site, without_proxy};
use serde_json::{Value, json};

use super::PagesArgs;
use crate::HarnessError;
use crate::program::program;

const SCRIPT: &str = "tools/bench/src/pages/page.mjs";

/// A browser keeps the processors busy for a while after it has loaded its first page.
pub(crate) const SETTLE_TIME: Duration = Duration::from_secs(3);

/// Starts a public server that admits pages, and keeps its files in the site's directory. Also
/// returns the file with its certificate authority.
pub(crate) fn start_server(
    lab: &Lab,
    site: &Site,
    binary: Option<&Path>,
) -> Result<(Server, String), HarnessError> {
    let http = (SERVER_ADDRS[0], 8080).into();
    let public = format!("--public={http}");
    let [authority, identity] = site.certificate(&SERVER_ADDRS[0].to_string());
    let flags = [&*public, "--tls-cert", &identity, "--tls-key", &identity, "--allow-origin", ORIGIN];

    let command = lab.server().command(program(binary)?);
    let server = Server { http, ..Server::start(command, &site.folder.path().join("data"), &flags) };
    Ok((server, authority))
}

pub(super) struct Rig<'a> {
    pub(super) args: &'a PagesArgs,
    server: Server,
    /// The site of the page.
    pub(super) home: Site,
    /// The site of its peer.
    pub(super) office: Site,
    authority: String,
    round: usize,
    lab: Lab,
}

impl<'a> Rig<'a> {
    pub(super) fn new(args: &'a PagesArgs, round: usize) -> Result<Self, HarnessError> {
        let mut lab = Lab::new()?;
        let home = Site::new(&mut lab);
        let office = Site::new(&mut lab);
        let (server, authority) = start_server(&lab, &office, args.meetpoint.as_deref())?;

        Ok(Self { args, server, home, office, authority, round, lab })
    }

    /// Applies the line's delay to all packets, and its rate and loss to those for one site.
    pub(super) fn limit(&self, receiver: &Site, line: Line) -> Result<SlowSwitch, HarnessError> {
        let bottleneck = Bottleneck::new(line, self.round, Instant::now());
        SlowSwitch::with_bottleneck(&self.lab, receiver.gateway.addr(), Arc::new(Mutex::new(bottleneck)))
    }

    /// Returns the options of `join`.
    pub(super) fn options(&self) -> Value {
        json!({ "server": self.server.url(), "joinToken": self.server.join_token(), "name": "page" })
    }

    pub(super) fn open(&self, site: &Site) -> Page {
        let page = Page::open(
            self.args.browser(),
            Some(&site.host),
            &source_file(SCRIPT),
            &["--ca", &self.authority],
        );
        thread::sleep(SETTLE_TIME);
        page
    }

    pub(super) fn start_peer(&self) -> Process {
        started(self.speed(&self.office).arg("serve"), "ready")
    }

    /// Returns a command that runs the `speed` example.
    pub(super) fn speed(&self, site: &Site) -> Command {
        let mut command = without_proxy(site.host.command(&self.args.peer));
        command.env("MEETPOINT_RENDEZVOUS", self.server.url()).env("SSL_CERT_FILE", &self.authority);
        command.env("MEETPOINT_JOIN_TOKEN", self.server.join_token());
        command
    }

    /// Returns a command that runs a script in Node.js, in a project with the package and
    /// `page.mjs`.
    pub(super) fn node(&self, script: &str) -> io::Result<Command> {
        let project = self.home.folder.path();
        fs::create_dir(project.join("node_modules"))?;
        symlink(package().canonicalize()?, project.join("node_modules/meetpoint"))?;
        fs::copy(source_file(SCRIPT), project.join("page.mjs"))?;

        let mut command = without_proxy(self.home.host.command("node"));
        command.arg(self.home.file("main.mjs", script));
        command.env("MEETPOINT_BACKEND", "native").env("SSL_CERT_FILE", &self.authority);
        Ok(command)
    }
}
