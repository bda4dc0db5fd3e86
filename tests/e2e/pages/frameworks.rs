//! Installs the npm package into the projects in `tests/frameworks`, and builds them.
//!
//! Each result runs at home, and exchanges data with a Rust node behind the office's NAT.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use meetpoint_lab::Process;
use meetpoint_test_support::browser::{Browser, Page, source_file};
use meetpoint_test_support::command::{fails, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use tempfile::TempDir;

use super::project::{expect_output, install_package, node, start_node};
use super::rig::Rig;

const NEXT: &str = "node_modules/.bin/next";
const VITE: &str = "node_modules/.bin/vite";

struct Project {
    _peer: Process,
    rig: Rig,
    path: PathBuf,
    /// Contains the project, and the copies of its output that must work without it.
    directory: TempDir,
}

impl Project {
    fn install(name: &str) -> Option<Self> {
        let lab = lab_or_skip(module_path!())?;
        if !Browser::Chromium.is_available_for(module_path!()) {
            return None;
        }

        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join(name);
        succeeds(
            Command::new("cp").arg("-r").arg(source_file(&format!("tests/frameworks/{name}"))).arg(&path),
        );
        install_package(&path, &[]);

        let rig = Rig::public(lab);
        fs::write(path.join("options.json"), rig.options().to_string()).expect("a file");
        Some(Self { _peer: rig.rust_peer(), rig, path, directory })
    }

    /// Runs a script from the project's `package.json`, and returns all of its output.
    fn build(&self, script: &str) -> String {
        let mut command = self.rig.home.host.command("npm");
        command.args(["run", "--no-update-notifier"]).args(script.split(' ')).current_dir(&self.path);
        succeeds(command.env("HOME", self.directory.path()).env("NEXT_TELEMETRY_DISABLED", "1"))
    }

    fn node(&self, directory: &Path, args: &[&str]) -> Command {
        let mut command = node(&self.rig.home.host, directory, args);
        command.env("NODE_EXTRA_CA_CERTS", &self.rig.authority).env("SSL_CERT_FILE", &self.rig.authority);
        command
    }

    /// Moves a directory out of the project, and deletes the rest.
    fn deploy(&self, output: &str) -> PathBuf {
        let deployed = self.directory.path().join("deployed");
        fs::rename(self.path.join(output), &deployed).expect("it is moved");
        fs::remove_dir_all(&self.path).expect("it is removed");
        deployed
    }

    /// Starts a Next.js server, and checks its client component and its route handler.
    fn expect_next_to_serve(&self, directory: &Path, args: &[&str], port: u16) {
        let mut command = self.node(directory, args);
        command.env("HOSTNAME", "127.0.0.1").env("PORT", port.to_string());
        let mut server = Process::spawn("next", &mut command).expect("it starts");
        expect_output(&mut server, "Ready");

        let page = self.rig.visit(&format!("http://localhost:{port}/"));
        assert_eq!(result(&page), "hello, direct");

        let response = page.eval("fetch('/api', { method: 'POST' }).then((response) => response.text())");
        assert_eq!(response, "hello, direct, native", "{}", server.output());
        let _ = server.terminate();
    }
}

fn result(page: &Page) -> String {
    let text = "document.querySelector('output').textContent";
    page.until(text);
    page.eval(text).as_str().expect("a string").to_owned()
}

fn expect_next_to_work(bundler: &str) {
    let Some(project) = Project::install("next") else { return };

    // React only runs each effect twice in development.
    project.expect_next_to_serve(&project.path, &[NEXT, "dev", bundler], 3000);

    let log = project.build(&format!("build -- {bundler}"));
    assert!(!log.to_lowercase().contains("warning"), "{log}");

    let output = project.path.join(".next");
    fs::rename(output.join("static"), output.join("standalone/.next/static")).expect("it is moved");
    project.expect_next_to_serve(&project.deploy(".next/standalone"), &["server.js"], 3001);
}

#[test]
#[ignore = "tests/run --only frameworks"]
fn next_works_with_turbopack() {
    expect_next_to_work("--turbopack");
}

#[test]
#[ignore = "tests/run --only frameworks"]
fn next_works_with_webpack() {
    expect_next_to_work("--webpack");
}

#[test]
#[ignore = "tests/run --only frameworks"]
fn vue_works_with_vite_webpack_and_esbuild() {
    let Some(project) = Project::install("vue") else { return };
    project.build("build");
    let _site = start_node(&project.rig.home.host, &project.path, &[VITE, "preview"], "localhost:4173");
    let visit = |path: &str| result(&project.rig.visit(&format!("http://localhost:4173/{path}")));

    assert_eq!(visit(""), "hello, direct");

    for (bundle, kind) in [("webpack", ""), ("iife", ""), ("cjs", ""), ("esm", "module")] {
        let html =
            format!("<!doctype html><main></main><script type='{kind}' src='{bundle}/main.js'></script>");
        fs::write(project.path.join(format!("dist/{bundle}.html")), html).expect("a file");
    }
    assert_eq!(visit("webpack.html"), "hello, direct");

    // esbuild does not copy the module, so the error must contain a remedy that works.
    let module = "node_modules/meetpoint/meetpoint.wasm";
    fs::copy(project.path.join(module), project.path.join("dist/meetpoint.wasm")).expect("a copy");

    for format in ["iife", "cjs", "esm"] {
        let error = visit(&format!("{format}.html"));
        assert!(error.contains(module) && error.contains("load({ wasm"), "{error}");
        assert_eq!(visit(&format!("{format}.html?wasm=/meetpoint.wasm")), "hello, direct");
    }
}

#[test]
#[ignore = "tests/run --only frameworks"]
fn node_programs_work_with_require_webpack_and_esbuild() {
    let Some(project) = Project::install("vue") else { return };
    project.build("build:node");
    let bundles = ["dist/esbuild.cjs", "dist/esbuild.mjs", "dist/webpack.cjs"];

    for program in bundles.into_iter().chain(["dist/require.cjs"]) {
        for backend in ["native", "wasm"] {
            let output = succeeds(project.node(&project.path, &[program]).env("MEETPOINT_BACKEND", backend));
            assert_eq!(output, format!("hello, {backend}\n"), "{program}");
        }
    }

    let deployed = project.deploy("dist");
    for bundle in bundles {
        let mut command = project.node(&deployed, &[bundle.trim_start_matches("dist/")]);
        fails(command.env_remove("MEETPOINT_BACKEND"), "node_modules/meetpoint next to the bundle");
    }
}
