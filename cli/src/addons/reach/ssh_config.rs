//! `meetpoint ssh-config`: writes entries for OpenSSH, so that plain `ssh home` reaches a machine.
//!
//! The entries stand at the top of the configuration, because the first value counts (ssh_config(5)). The rest of the file is unchanged.
//! Machines choose their own names, so a name that the user has for another host gets no entry.

mod own_entries;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use meetpoint_io::file::{AtomicFile, Mode};
use meetpoint_proto::name::{NodeName, is_same_name};

use super::list::{Machine, machines};
use crate::args::SshConfigArgs;
use crate::exit::Failure;
use crate::os::config_dir;
use crate::os::program;
use crate::output;
use own_entries::{Claim, OwnEntries};

/// The offer that is an SSH server.
const OFFER: &str = "ssh";
const BEGIN_MARKER: &str = "# The next lines are those of `meetpoint ssh-config`, which replaces them, or takes them out with --remove.\n";
/// The end of the entries. `Host *` makes the following lines apply to all hosts again, as at the top of the file.
const END_MARKER: &str = "Host *\n# The lines of `meetpoint ssh-config` end here.\n";

/// Writes or removes the entries.
pub(crate) async fn ssh_config(args: SshConfigArgs) -> Result<(), Failure> {
    let file = args
        .file
        .clone()
        .or_else(|| Some(config_dir::of_openssh()?.join(".ssh").join("config")))
        .ok_or_else(config_dir::missing)?;
    // A link is followed, so that it is not replaced by a file.
    let file = if file.is_symlink() { file.canonicalize().unwrap_or(file) } else { file };
    let unusable = |error| Failure::failed(config_dir::unusable(&file, &error));
    let text = match fs::read_to_string(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.map_err(unusable)?,
    };
    let (known, rest) = split(&text);
    let named: BTreeSet<String> = args.nodes.iter().cloned().collect();
    let own = OwnEntries::read(&rest, &config_dir::of_openssh().unwrap_or_default());
    let mut hosts = match (args.remove, named.is_empty()) {
        (true, true) => BTreeSet::new(),
        (true, false) => {
            let is_named = |host: &String| named.iter().any(|name| is_same_name(name, host));
            known.into_iter().filter(|host| !is_named(host)).collect()
        }
        (false, true) => {
            let mut found = &offered(&args).await? - &known;
            found.retain(|host| passes(check(host, &own).and_then(|()| check_unnamed(host, &own))));
            &known | &found
        }
        (false, false) => {
            named.iter().try_for_each(|host| check(host, &own)).map_err(Failure::usage)?;
            &known | &named
        }
    };
    hosts.retain(|host| passes(check(host, &own)));
    let block = if hosts.is_empty() { String::new() } else { block(&program::path()?, &hosts) };
    write(&file, &format!("{block}{rest}")).map_err(unusable)?;
    let hosts: Vec<String> = hosts.iter().map(|host| format!("`ssh {host}`")).collect();
    output::print(if hosts.is_empty() {
        format!("{} no longer contains any Meetpoint entries", file.display())
    } else {
        format!("updated {}; you can now run {}", file.display(), hosts.join(", "))
    })
}

/// Checks that OpenSSH can read a name, and that the user does not lead it elsewhere.
fn check(host: &str, own: &OwnEntries) -> Result<(), String> {
    host.parse::<NodeName>().map_err(|error| format!("cannot add an entry for {host:?}: {error}"))?;
    if own.claim(host) == Claim::Route {
        return Err(format!(
            "cannot add an entry for {host}: your SSH config already sets HostName, ProxyJump or \
             ProxyCommand for this host; remove that setting or rename the machine"
        ));
    }
    Ok(())
}

/// Checks that a machine which the user has not named can't be mistaken for another host.
fn check_unnamed(host: &str, own: &OwnEntries) -> Result<(), String> {
    let reason = if own.claim(host) != Claim::None {
        "your SSH config already has an entry for that name"
    } else if host.contains('.') || is_same_name(host, "localhost") {
        "the name may also refer to a host outside the cluster"
    } else {
        return Ok(());
    };
    Err(format!("skipped {host} because {reason}; run `meetpoint ssh-config {host}` to add it anyway"))
}

/// Whether a check has passed. A failure is reported.
fn passes(checked: Result<(), String>) -> bool {
    checked.map_err(output::warn).is_ok()
}

/// The machines that offer SSH now.
async fn offered(args: &SshConfigArgs) -> Result<BTreeSet<String>, Failure> {
    let is_offered = |machine: &Machine| machine.offers.iter().flatten().any(|offer| offer.name == OFFER);
    let machines = machines(&args.temporary, "offers").await?;
    let found: BTreeSet<String> =
        machines.into_iter().filter(is_offered).map(|machine| machine.name).collect();
    if found.is_empty() {
        return Err(Failure::failed(
            "no machine currently offers `ssh`; run `meetpoint up --offer ssh=22` on a machine, or \
             pass a machine name to this command",
        ));
    }
    Ok(found)
}

/// The hosts of this command's lines, and the text without these.
fn split(text: &str) -> (BTreeSet<String>, String) {
    // An editor on Windows may have changed the ends of all lines.
    let parts = ["\n", "\r\n"].into_iter().find_map(|line_end| {
        let (before, rest) = text.split_once(&BEGIN_MARKER.replace('\n', line_end))?;
        Some((before, rest.split_once(&END_MARKER.replace('\n', line_end))?))
    });
    let Some((before, (lines, behind))) = parts else { return (BTreeSet::new(), text.to_owned()) };
    let hosts = lines.lines().filter_map(|line| line.strip_prefix("Host ")?.split(' ').next());
    (hosts.map(str::to_owned).collect(), format!("{before}{behind}"))
}

fn block(program: &Path, hosts: &BTreeSet<String>) -> String {
    // OpenSSH replaces what begins with `%`.
    let program = quoted(&program.display().to_string()).replace('%', "%%");
    let mut lines = BEGIN_MARKER.to_owned();
    for host in hosts {
        let small = host.to_ascii_lowercase();
        let also = if small == *host { String::new() } else { format!(" {small}") };
        // Writing to a string does not fail.
        let _ = writeln!(lines, "Host {host}{also}\n    ProxyCommand {program} pipe {host}:{OFFER}");
    }
    lines + END_MARKER
}

/// A path as the first word of a command. On Unix a shell runs the command. Windows' own OpenSSH passes it to `CreateProcess`, and that
/// of Git to a shell: both take double quotes and slashes.
fn quoted(path: &str) -> String {
    if cfg!(windows) {
        format!("\"{}\"", path.replace('\\', "/"))
    } else {
        format!("'{}'", path.replace('\'', "'\\''"))
    }
}

/// Replaces the file, and keeps its mode. A new file gets mode 0600.
fn write(file: &Path, text: &str) -> io::Result<()> {
    if let Some(folder) = file.parent().filter(|folder| !folder.as_os_str().is_empty() && !folder.exists()) {
        config_dir::create(folder)?;
    }
    let mut part = AtomicFile::create(file, "part", Mode::Private)?;
    part.write_all(text.as_bytes())?;
    if let Ok(former) = fs::metadata(file) {
        fs::set_permissions(part.path(), former.permissions())?;
    }
    config_dir::give(part.path())?;
    part.commit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_of_the_file_stays_as_it_is() {
        let hosts = BTreeSet::from(["Living-PC".to_owned(), "home".to_owned()]);
        let block = block(Path::new("/opt/100% mine/meetpoint"), &hosts);
        assert!(
            block.contains("Host home\n    ProxyCommand '/opt/100%% mine/meetpoint' pipe home:ssh\n"),
            "{block}"
        );
        assert!(block.contains("Host Living-PC living-pc\n"), "{block}");
        for rest in ["", "User ada\n\nHost nas\n  HostName 10.0.0.2", "\r\nHost *\r\n"] {
            assert_eq!(split(&format!("{block}{rest}")), (hosts.clone(), rest.to_owned()));
            assert_eq!(split(rest), (BTreeSet::new(), rest.to_owned()));
        }
    }
}
