//! From the pasted line to the first `ssh`, on a bare Debian behind a NAT. Its service manager is OpenRC, which runs in a `chroot`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use meetpoint_lab::{Host, NatKind};
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::command::{invitation, succeeds};
use meetpoint_test_support::lab::skip;
use meetpoint_test_support::poll::wait_until;
use meetpoint_test_support::ssh;

use super::{built, invite, lab_with};
use crate::common::release_folder::{self, release_key};

/// Runs a line as root of the machine. Its mounts last as long as the processes that it starts, and the lab ends those.
fn inside(host: &Host, root: &Path, line: &str) -> Command {
    let enter = r#"mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && exec env -i PATH="$2" HOME=/root chroot "$0" sh -c "$1""#;
    let mut command = host.command("unshare");
    command.args(["--mount", "--propagation", "private", "sh", "-c", enter]).arg(root);
    command.args([line, "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]);
    command
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn one_line_makes_a_bare_debian_reachable_and_it_upgrades_over_its_own_connection() {
    let test = "one_line_makes_a_bare_debian_reachable_and_it_upgrades_over_its_own_connection";
    let Some((mut lab, program)) = lab_with(test, "linux-x86_64", &["ssh"]) else { return };
    let folder = tempfile::tempdir_in(built()).expect("a directory");
    let (root, programs) = (folder.path().join("root"), folder.path().join("programs"));
    let bootstrap = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/scripts/debian-root"))
        .arg(&root)
        .output()
        .expect("it runs");
    if !bootstrap.status.success() {
        return skip(test, String::from_utf8_lossy(&bootstrap.stdout).lines().last().unwrap_or_default());
    }
    release_folder::write(
        &programs,
        env!("CARGO_PKG_VERSION"),
        "linux-x86_64",
        &fs::read(program).expect("the program"),
    );
    let server = Server::on_the_internet(
        &lab,
        &folder.path().join("data"),
        &["--programs", &programs.display().to_string()],
    );
    let [home, laptop] = [(); 2].map(|()| lab.node(NatKind::PortRestricted).expect("a host"));
    let keys = folder.path();
    succeeds(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(keys.join("user")));
    fs::create_dir_all(root.join("root/.ssh"))
        .and_then(|()| fs::copy(keys.join("user.pub"), root.join("root/.ssh/authorized_keys")))
        .expect("a copy");
    // The part of a boot that this needs.
    succeeds(&mut inside(
        &home,
        &root,
        "mkdir -p /run/openrc /run/sshd && echo default >/run/openrc/softlevel && /usr/sbin/sshd -o UsePAM=no",
    ));
    let on_laptop = |program: &str| {
        let mut command = laptop.command(program);
        command.env("XDG_CONFIG_HOME", folder.path());
        command
    };
    let real = meetpoint().display().to_string();
    succeeds(on_laptop(&real).args(["login", &server.url(), "--join-token", &server.join_token()]));
    let ssh = |line: &str| {
        let mut command = on_laptop("ssh");
        command.args(ssh::client(keys)).args([
            "-o",
            &format!("ProxyCommand={real} pipe %h:ssh"),
            "root@home",
            line,
        ]);
        command
    };

    let (_invite, line) = invitation(&mut invite(&lab, &server, &["--install", "sh", "--offer", "ssh=22"]));
    let pasted = Instant::now();
    succeeds(&mut inside(&home, &root, &format!("{line} --name home")));
    assert!(succeeds(&mut ssh("meetpoint --version")).starts_with("meetpoint "));
    println!("from the pasted line to the end of the first ssh: {:.1?}", pasted.elapsed());

    // The restart cuts this session, so its exit code says nothing.
    ssh(&format!("meetpoint upgrade --force --release-key {}", release_key())).output().expect("it runs");
    let log = || fs::read_to_string(root.join("var/log/meetpoint-up.log")).unwrap_or_default();
    wait_until(|| log().contains("with the new binary"), log);
    wait_until(|| ssh("true").output().expect("it runs").status.success(), log);

    assert!(succeeds(&mut inside(&home, &root, "meetpoint up --uninstall")).contains("stopped and removed"));
    assert!(
        !root.join("etc/init.d/meetpoint-up").exists()
            && !root.join("etc/runlevels/default/meetpoint-up").is_symlink()
    );
}
