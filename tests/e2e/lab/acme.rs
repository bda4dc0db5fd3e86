//! Certificates from Pebble, the test server of Let's Encrypt, and a browser and git as visitors, in the NAT lab.

mod own_name;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use data_encoding::HEXLOWER;
use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::browser;
use meetpoint_test_support::command::{fails, shell, started, succeeds};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::networks::listening;
use meetpoint_test_support::poll::wait_until;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::common::publishing::{DOMAIN, Site, WEB, assert_has, expect_line, grant_of_token, member};

/// The variable with the size of the browser's upload in MiB.
const UPLOAD_VARIABLE: &str = "MEETPOINT_UPLOAD_MIB";
/// More than the buffers on the way hold.
const UPLOAD_MIB: usize = 32;
pub(crate) const OWN_NAME: &str = "meet.example.test";
/// A name of Pebble with addresses of both families.
const AUTHORITY_NAME: &str = "ca.example.test";

/// Pebble on the server's machine, with a DNS server that leads all names there.
pub(crate) struct Authority {
    folder: tempfile::TempDir,
    _pebble: Process,
    _dns: Process,
}

pub(crate) fn lab_with(programs: &[&str], test: &str) -> Option<Lab> {
    match programs.iter().find(|program| !is_installed(program)) {
        Some(missing) => {
            skip(test, &format!("needs {missing}"));
            None
        }
        None => lab_or_skip(test),
    }
}

impl Authority {
    /// Starts an authority that validates by TLS at this port, and by HTTP at port 80.
    pub(crate) fn start(lab: &Lab, tls_port: u16) -> Self {
        Self::with_lifetime(lab, tls_port, 90 * 24 * 3600)
    }

    fn with_lifetime(lab: &Lab, tls_port: u16, lifetime_s: u64) -> Self {
        Self::with_binding(lab, tls_port, lifetime_s, None)
    }

    /// With an HMAC key, the authority requires a binding to the external account `customer`.
    fn with_binding(lab: &Lab, tls_port: u16, lifetime_s: u64, hmac_key: Option<&str>) -> Self {
        let (folder, ip) = (tempfile::tempdir().expect("a directory"), SERVER_ADDRS[0].to_string());
        let made = rcgen::generate_simple_self_signed([ip.clone(), AUTHORITY_NAME.to_owned()])
            .expect("a certificate");
        let config = json!({ "pebble": {
            "listenAddress": format!("{ip}:14000"), "managementListenAddress": format!("{ip}:15000"),
            "certificate": "pebble.pem", "privateKey": "pebble.key", "httpPort": 80, "tlsPort": tls_port,
            "certificateValidityPeriod": lifetime_s,
            "externalAccountBindingRequired": hmac_key.is_some(),
            "externalAccountMACKeys": hmac_key.map(|key| json!({ "customer": key })),
        }});
        let files = [
            ("pebble.pem", made.cert.pem()),
            ("pebble.key", made.signing_key.serialize_pem()),
            ("pebble.json", config.to_string()),
            ("hosts", format!("{ip} {OWN_NAME}\n::1 {AUTHORITY_NAME}\n{ip} {AUTHORITY_NAME}\n")),
        ];
        files.iter().for_each(|(name, text)| std::fs::write(folder.path().join(name), text).expect("a file"));
        let mut dns = lab.server().command("pebble-challtestsrv");
        dns.args([
            "-dns01=127.0.0.1:8053",
            "-http01=",
            "-https01=",
            "-tlsalpn01=",
            "-management=127.0.0.1:8055",
        ]);
        let dns = started(dns.args(["-defaultIPv6=", "-defaultIPv4", &ip]), "Starting management server");
        let mut pebble = lab.server().command("pebble");
        // By default Pebble sleeps before it validates, and refuses some requests at random.
        pebble.current_dir(folder.path()).env("PEBBLE_VA_NOSLEEP", "1").env("PEBBLE_WFE_NONCEREJECT", "0");
        let pebble = started(
            pebble.args(["-config=pebble.json", "-dnsserver=127.0.0.1:8053"]),
            "ACME directory available",
        );
        let authority = Self { folder, _pebble: pebble, _dns: dns };
        let mut root = lab.server().command("curl");
        root.args(["--silent", "--retry", "30", "--retry-delay", "1", "--retry-all-errors", "--cacert"])
            .arg(authority.file("pebble.pem"));
        succeeds(
            root.arg("--output").arg(authority.file("root.pem")).arg(format!("https://{ip}:15000/roots/0")),
        );
        authority
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The program on a host, with this authority and with a hosts file that has the server's name.
    pub(crate) fn meetpoint(&self, host: &Host) -> Command {
        let mut command = host.command("unshare");
        command
            .args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/hosts && exec "$@""#])
            .arg(self.file("hosts"));
        command
            .arg(meetpoint())
            .env("SSL_CERT_FILE", self.file("pebble.pem"))
            .env("XDG_CONFIG_HOME", self.file("home"));
        command.env("MEETPOINT_ACME_DIRECTORY", format!("https://{}:14000/dir", SERVER_ADDRS[0]));
        command
    }

    /// Starts a server whose seed has this host. All its machines may publish.
    fn serve(&self, lab: &Lab, host: &str) -> Server {
        let seed = format!("--seed=main@{host}:8080");
        // Draining would only delay the restarts.
        let flags = [&seed, "--public-domain", DOMAIN, "--drain-timeout=0s"];
        let server = Server::start(self.meetpoint(lab.server()), &self.file("data"), &flags);
        let server = Server { http: (SERVER_ADDRS[0], 8080).into(), ..server };
        assert_eq!(server.operate(lab.server(), "PUT", &grant_of_token(&server), "{}").0, 200);
        server
    }

    /// curl on a host that trusts this authority alone.
    pub(crate) fn curl(&self, host: &Host, url: &str) -> Command {
        let mut curl = host.command("curl");
        curl.args(["--silent", "--show-error", "--include", "--max-time", "30", "--cacert"])
            .arg(self.file("root.pem"));
        curl.arg("--connect-to").arg(format!("::{}:", SERVER_ADDRS[0])).arg(url);
        curl
    }

    /// Chromium on a host, with this authority among its roots.
    pub(crate) fn browse(&self, host: &Host, url: &str) -> Process {
        let (profile, database) = (self.file("browser"), self.file("browser/.pki/nssdb"));
        std::fs::create_dir_all(&database).expect("a directory");
        let mut certutil = Command::new("certutil");
        certutil.args([
            "-A",
            "-n",
            "pebble",
            "-t",
            "C,,",
            "-d",
            &format!("sql:{}", database.display()),
            "-i",
        ]);
        succeeds(certutil.arg(self.file("root.pem")));
        let mut chromium = browser::headless(host.command(browser::PROGRAM), &profile);
        chromium.arg(format!("--host-resolver-rules=MAP *.{DOMAIN} {}", SERVER_ADDRS[0]));
        Process::spawn("chromium", chromium.args(["--remote-debugging-port=0", url])).expect("it starts")
    }

    /// Pushes a commit to the site's git server, and clones it.
    fn push_and_clone(&self, host: &Host, site: &Site) {
        let git = |folder: &Path, args: &[&str]| {
            let mut git = host.command("git");
            git.current_dir(folder).env("HOME", folder).env("GIT_SSL_CAINFO", self.file("root.pem"));
            // With curl 7.88, git at times waits for more input after it has sent a large push by HTTP/2.
            git.args(["-c", "http.version=HTTP/1.1"]);
            git.arg("-c").arg(format!("http.curloptResolve=web-home.{DOMAIN}:443:{}", SERVER_ADDRS[0]));
            succeeds(
                git.args([
                    "-c",
                    "user.name=a",
                    "-c",
                    "user.email=a@example.test",
                    "-c",
                    "core.compression=0",
                ])
                .args(args),
            );
        };
        let (url, content) = (format!("{WEB}/git/shop"), vec![7; 3 << 20]);
        git(site.repositories.path(), &["init", "--bare", "--initial-branch=main", "shop"]);
        git(self.folder.path(), &["init", "--initial-branch=main", "work"]);
        std::fs::write(self.file("work/large"), &content).expect("a file");
        for args in [
            &["add", "."][..],
            &["commit", "--message=large"],
            &["push", &url, "main"],
            &["clone", &url, "../copy"],
        ] {
            git(&self.file("work"), args);
        }
        assert!(std::fs::read(self.file("copy/large")).expect("a clone") == content);
    }
}

fn site_at(host: &Host) -> Site {
    Site::on(host.run_in(|| TcpListener::bind("127.0.0.1:0")).expect("the machine").expect("a port"))
}

#[test]
fn page_works_in_a_browser_while_home_moves_and_the_server_restarts() {
    let test = "page_works_in_a_browser_while_home_moves_and_the_server_restarts";
    let Some(mut lab) = lab_with(&["pebble", "certutil", "git", browser::PROGRAM], test) else { return };
    let [mut first, mut second] =
        [NatKind::PortRestricted, NatKind::Remap].map(|kind| lab.gateway(kind).expect("a gateway"));
    let (home, friend) =
        (lab.host_behind(&mut first).expect("a host"), lab.node(NatKind::Remap).expect("a host"));
    let uplink = lab.second_uplink(&home, &mut second).expect("an uplink");
    let (authority, site, ip) = (Authority::start(&lab, 443), site_at(&home), SERVER_ADDRS[0].to_string());
    let mut server = authority.serve(&lab, &ip);
    let mut up = member(authority.meetpoint(&home), &server);
    let _up = started(
        up.args(["up", "--name=home", "--offer", &site.offer("web"), "--publish=web"]),
        "web is published",
    );

    let mebibytes =
        std::env::var(UPLOAD_VARIABLE).map_or(UPLOAD_MIB, |count| count.parse().expect("a number"));
    let _browser = authority.browse(&friend, &format!("{WEB}/page?{mebibytes}"));
    assert_eq!([site.note(), site.note(), site.note()], ["h2", "sound-at-500-of-600", "paused"]);
    lab.switch_uplink(&home, first.uplink(), uplink).expect("another uplink");
    site.go_on();
    let mebibyte: Vec<u8> = (0..1_u32 << 20).map(|at| (at % 251) as u8).collect();
    let sum = (0..mebibytes).fold(Sha256::new(), |digest, _| digest.chain_update(&mebibyte)).finalize();
    assert_eq!(site.note(), format!("{}-{}", mebibytes << 20, HEXLOWER.encode(&sum)));
    assert_eq!(site.note(), "same-socket");

    let mut show_certificate = authority.curl(&friend, WEB);
    show_certificate.args(["--output", "/dev/null", "--write-out", "%{certs}"]);
    let certificate = succeeds(&mut show_certificate);
    assert!(server.process.terminate().expect("it ends").success());
    let server = authority.serve(&lab, &ip);
    assert_eq!([site.note(), site.note()], ["new-socket", "sound-at-100-of-600"]);
    authority.push_and_clone(&friend, &site);
    fails(&mut authority.curl(&friend, "https://stranger.example.test"), "unrecognized name");
    assert!(certificate.contains("BEGIN") && succeeds(&mut show_certificate) == certificate, "it is kept");
    assert!(!server.process.output().to_string().contains("ordering"), "{}", server.process.output());
}

#[test]
fn sealed_offer_has_its_certificate_at_home_and_the_server_one_for_its_name() {
    let test = "sealed_offer_has_its_certificate_at_home_and_the_server_one_for_its_name";
    let Some(mut lab) = lab_with(&["pebble"], test) else { return };
    let [home, friend] =
        [NatKind::PortRestricted, NatKind::Remap].map(|kind| lab.node(kind).expect("a host"));
    let (authority, site) = (Authority::start(&lab, 443), site_at(&home));
    let server = authority.serve(&lab, OWN_NAME);
    let own =
        || authority.curl(&friend, &format!("https://{OWN_NAME}:8080/healthz")).output().expect("curl runs");
    wait_until(|| own().status.success(), || format!("{:?}\n{}", own(), server.process.output()));

    // The machine knows the server by its pinned key alone.
    let mut up = member(authority.meetpoint(&home), &server);
    up.env("MEETPOINT_RENDEZVOUS", format!("https://{OWN_NAME}:8080"));
    up.args([
        "up",
        "--name=home",
        "--offer",
        &site.offer("web"),
        "--publish=web,web=meet",
        "--publish-with=web=sealed",
    ]);
    let mut up = started(&mut up, "home offers");
    expect_line(&mut up, "web is published");
    assert_has(&up.output().to_string(), &["meet.example.test is reserved for the server itself"]);
    let seen = succeeds(&mut authority.curl(&friend, WEB));
    assert_has(&seen, &["HTTP/2 200", &format!("X-Forwarded-For: {}", friend.public_addr())]);
    assert!(
        !server.process.output().to_string().contains("issued name=web-home"),
        "the server has no key for it"
    );
    assert_has(
        &succeeds(&mut authority.curl(&friend, &format!("http://{OWN_NAME}/v1/status"))),
        &["No site is published"],
    );
}

#[test]
fn name_is_validated_by_http_if_tls_does_not_reach_the_ingress() {
    let Some(lab) = lab_with(&["pebble"], "name_is_validated_by_http_if_tls_does_not_reach_the_ingress")
    else {
        return;
    };
    let (authority, site) = (Authority::start(&lab, 444), site_at(lab.server()));
    let server = authority.serve(&lab, &SERVER_ADDRS[0].to_string());
    let mut up = member(authority.meetpoint(lab.server()), &server);
    let up = started(
        up.args(["up", "--name=home", "--offer", &site.offer("web"), "--publish=web"]),
        "web is published",
    );
    assert_has(
        &up.output().to_string(),
        &["could not reach this server at web-home.example.test on port 443", "connect"],
    );
}

#[test]
fn authority_is_reached_despite_dead_ipv6_and_through_a_proxy() {
    let test = "authority_is_reached_despite_dead_ipv6_and_through_a_proxy";
    let Some(mut lab) = lab_with(&["pebble", "tinyproxy"], test) else { return };
    let home = lab.node(NatKind::PortRestricted).expect("a host");
    let authority = Authority::start(&lab, 443);
    let ip = SERVER_ADDRS[0].to_string();
    let server = authority.serve(&lab, &ip);
    let up = |name: &str, family: &str| {
        let chain = "chain out { type filter hook output priority 0; tcp dport 14000 drop; }";
        shell(&home, &format!("nft 'table {family} dead {{ {chain}; }}'"));
        let mut up = member(authority.meetpoint(&home), &server);
        up.env("XDG_CONFIG_HOME", authority.file(name));
        up.args(["up", "--name", name, "--offer=web=1", "--publish=web", "--publish-with=web=sealed"]);
        up
    };
    let directory = format!("--acme-directory=https://{AUTHORITY_NAME}:14000/dir");
    started(up("direct", "ip6").arg(directory), "web is published");

    let config = authority.file("tinyproxy.conf");
    std::fs::write(&config, "Port 3128\n").expect("a file");
    let _proxy = listening(lab.server(), 3128, "tinyproxy", &["-d", "-c", config.to_str().expect("a path")]);
    started(up("proxied", "ip").env("HTTPS_PROXY", format!("http://{ip}:3128")), "web is published");
}
