//! Starts the web server at home, and the programs that make it public.

use std::fs::File;
use std::path::PathBuf;
use std::process::Command;

use clap::ValueEnum;
use meetpoint_lab::{Host, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::command::started;

use crate::{HarnessError, run_command};

/// The name that visitors ask for.
pub(super) const HOST: &str = "web-home.example.test";
const SITE_PORT: u16 = 8000;
const SMALL_BYTES: u64 = 100;
/// One process, so that its CPU time can be read, with room for all visitors.
const NGINX: &str = "daemon off; master_process off; user root; error_log stderr; \
                     events { worker_connections 8192; } http { access_log off; keepalive_requests 1000000;";

/// A way to make the site public.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Contestant {
    Meetpoint,
    Nginx,
}

impl Contestant {
    pub(super) const ALL: [Self; 2] = [Self::Meetpoint, Self::Nginx];

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Meetpoint => "Meetpoint",
            Self::Nginx => "nginx alone (unencrypted, no NAT)",
        }
    }
}

/// The public server and the home.
pub(super) struct Machines {
    pub(super) server: Host,
    home: Host,
    program: PathBuf,
    pub(super) folder: tempfile::TempDir,
}

impl Machines {
    pub(super) fn new(server: Host, home: Host, program: PathBuf) -> Result<Self, HarnessError> {
        let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
        let mut openssl = Command::new("openssl");
        openssl.current_dir(folder.path()).args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
        ]);
        openssl.args(["-nodes", "-keyout", "key.pem", "-out", "cert.pem", "-subj", "/CN=ingress"]);
        run_command(openssl.args(["-addext", &format!("subjectAltName=DNS:{HOST}")]))?;
        Ok(Self { server, home, program, folder })
    }

    fn file(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str) -> Result<String, HarnessError> {
        std::fs::write(self.file(name), text).map_err(HarnessError::io(name))?;
        Ok(self.file(name))
    }

    fn nginx(&self, host: &Host, name: &str, sections: &str) -> Result<Process, HarnessError> {
        let config = self.write(name, &format!("pid {}.pid; {NGINX} {sections} }}", self.file(name)))?;
        Ok(Process::spawn(name, host.command("nginx").args(["-c", &config]))?)
    }

    /// Starts the web server at home, with the files `small` and `large`.
    pub(super) fn start_site(&self, megabytes: u64) -> Result<Process, HarnessError> {
        for (name, len) in [("small", SMALL_BYTES), ("large", megabytes * 1_000_000)] {
            File::create(self.file(name))
                .and_then(|file| file.set_len(len))
                .map_err(HarnessError::io(name))?;
        }
        self.nginx(
            &self.home,
            "site.conf",
            &format!("sendfile on; server {{ listen {SITE_PORT}; root {}; }}", self.file("")),
        )
    }

    /// nginx with HTTPS on the public server. It keeps its connections to `upstream`, and streams as Meetpoint does.
    fn front(&self, upstream: &str) -> Result<Process, HarnessError> {
        let (cert, key) = (self.file("cert.pem"), self.file("key.pem"));
        let sections = format!(
            "upstream site {{ server {upstream}; keepalive 2048; keepalive_requests 1000000; }} \
             server {{ listen 443 ssl backlog=1024; ssl_protocols TLSv1.3; ssl_certificate {cert}; ssl_certificate_key {key}; \
             location / {{ proxy_pass http://site; proxy_http_version 1.1; proxy_set_header Connection ''; \
             proxy_set_header X-Forwarded-For $remote_addr; proxy_buffers 8 64k; proxy_max_temp_file_size 0; }} }}"
        );
        self.nginx(&self.server, "front.conf", &sections)
    }

    /// Starts a contestant, and returns all its processes.
    pub(super) fn start(&self, contestant: Contestant) -> Result<Vec<Process>, HarnessError> {
        match contestant {
            Contestant::Meetpoint => Ok(self.meetpoint()),
            Contestant::Nginx => Ok(vec![self.front(&format!("{}:{SITE_PORT}", self.home.addr()))?]),
        }
    }

    fn meetpoint(&self) -> Vec<Process> {
        let (ip, cert, key) = (SERVER_ADDRS[0], self.file("cert.pem"), self.file("key.pem"));
        let address = format!("--public={ip}");
        // All requests come from one address, and the lab has no certificate authority.
        let public =
            ["--public-domain=example.test", "--public-requests-per-source=4096", "--acme-directory=off"];
        let flags = [&public[..], &[&address, "--public-cert", &cert, "--public-key", &key]].concat();
        let server =
            Server::start(self.server.command(&self.program), &self.folder.path().join("data"), &flags);
        let server = Server { http: (ip, 8080).into(), ..server };
        let mut up = self.home.command(&self.program);
        up.env("XDG_CONFIG_HOME", self.file("home")).env("MEETPOINT_RENDEZVOUS", server.url());
        up.env("MEETPOINT_JOIN_TOKEN", server.join_token());
        let up = started(
            up.args(["up", "--name=home", &format!("--offer=web={SITE_PORT}"), "--publish=web"]),
            "offers",
        );
        server.operate(&self.server, "PUT", "/v1/clusters/default/publishers/home", "{}");
        vec![up, server.process]
    }
}
