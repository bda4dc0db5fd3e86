//! Creates a NAT lab for a test, or skips the test where none can run.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::PathBuf;

use meetpoint_lab::probe::Dependence;
use meetpoint_lab::{Gateway, Host, Lab};

use crate::command::{shell, succeeds};

/// `required` turns a lab that this machine cannot run from a skipped test into a failed one; `off` skips all.
pub const LAB_SWITCH: &str = "MEETPOINT_LAB";

/// Names a file that collects what was skipped, one line each, since a runner hides what a passing test says.
pub const SKIPPED_FILE: &str = "MEETPOINT_SKIPPED";

/// A lab, or `None` if the test `name` must be skipped because this machine cannot run one, which is then said on
/// standard error.
pub fn lab_or_skip(name: &str) -> Option<Lab> {
    let switch = std::env::var(LAB_SWITCH).unwrap_or_default();
    if switch == "off" {
        skip(name, "the NAT lab is switched off");
        return None;
    }
    match Lab::new() {
        Ok(lab) => Some(lab),
        Err(error) if error.is_unavailable() && switch != "required" => {
            skip(name, &error.to_string());
            None
        }
        Err(error) => panic!("{name}: {error}"),
    }
}

/// Drops all packets that the two gateways would exchange directly.
pub fn keep_apart(lab: &Lab, gateway: &Gateway, other: &Gateway) {
    let addr = other.addr();
    let rules = format!(
        "table ip apart {{ chain between {{ type filter hook forward priority -20;\n\
         ip daddr {addr} drop\nip saddr {addr} drop\n}}\n}}\n"
    );
    let status = lab.router(gateway).command("nft").arg(rules).status().expect("nft runs");
    assert!(status.success(), "{status}");
}

/// Silently drops all IP packets between a public machine and the rest of the lab, until
/// [`restore_lines`]. Neither end loses its carrier or gets an ICMP error.
pub fn cut_line(lab: &Lab, machine: &Host) {
    let port = shell(machine, "cat /sys/class/net/wan/iflink");
    let port = port.trim();
    let rules = format!(
        "table bridge cut {{ chain lines {{ type filter hook forward priority 0; \
         ether type arp accept; iif {port} drop; oif {port} drop; }}; }}"
    );
    succeeds(lab.switch().command("nft").arg(rules));
}

/// Undoes all calls of [`cut_line`].
pub fn restore_lines(lab: &Lab) {
    succeeds(lab.switch().command("nft").arg("delete table bridge cut"));
}

/// Reports a skipped test. Writes to standard error directly, because the test runner captures the print macros of a passing test.
pub fn skip(name: &str, reason: &str) {
    let line = format!("skipped: {name}: {reason}\n");
    let _ = std::io::stderr().write_all(line.as_bytes());
    if let Some(file) = std::env::var_os(SKIPPED_FILE) {
        let _ = OpenOptions::new()
            .create(true)
            .append(true)
            .open(file)
            .map(|mut file| file.write_all(line.as_bytes()));
    }
}

/// True if this program is in the search path.
pub fn is_installed(program: &str) -> bool {
    std::env::var_os("PATH")
        .is_some_and(|path| std::env::split_paths(&path).any(|dir| dir.join(program).is_file()))
}

/// The words of `turnutils_natdiscovery` for a NAT's mapping or filtering behaviour.
pub const fn in_coturns_words(dependence: Dependence) -> &'static str {
    match dependence {
        Dependence::Nothing => "Endpoint Independent",
        Dependence::Address => "Address Dependent",
        Dependence::AddressAndPort => "Address and Port Dependent",
    }
}

/// Files that the programs of one machine see in `/etc` instead of the system's, until this is dropped (ip-netns(8)).
#[derive(Debug)]
pub struct EtcFiles(PathBuf);

impl EtcFiles {
    /// Writes the files, each given by its name and its text.
    #[must_use]
    pub fn of(host: &Host, files: &[(&str, &str)]) -> Self {
        let folder = Self(PathBuf::from("/etc/netns").join(host.namespace()));
        std::fs::create_dir_all(&folder.0).expect("a folder");
        for (name, text) in files {
            std::fs::write(folder.0.join(name), text).expect("a file");
        }
        folder
    }
}

impl Drop for EtcFiles {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A runtime whose tasks run on a host of the lab. A future in its `block_on` does not, so it has to be spawned.
pub fn runtime_on(host: &Host) -> tokio::runtime::Runtime {
    let build = || tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    host.run_in(build).expect("the host's namespace").expect("a runtime")
}
