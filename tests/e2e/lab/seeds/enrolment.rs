//! Invitations of seeds, and what a seed's machine gives to a thief.

use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use meetpoint_lab::{NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::{fails, shell, started, succeeds, write_script};
use meetpoint_test_support::lab::lab_or_skip;

use super::{CLUSTER, Home, is_seen_at};

/// The words in the log of a seed that is refused.
const UNKNOWN: &str = "does not recognize this seed's key";
const NOBODY: u32 = 65_534;

#[test]
fn a_seed_without_an_address_prints_the_command_that_registers_it() {
    let Some(mut lab) = lab_or_skip("a_seed_without_an_address_prints_the_command") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let mut seed = home.start_seed(lab.server(), "cloud", &[&home.invite("cloud")]);
    let command = |line: &str| Some(line.split_once("run this on the home server: meetpoint ")?.1.to_owned());
    home.run(&seed.expect_line("a command", STEP_TIMEOUT, command).expect("it is printed"));
    home.wait_for_seed("cloud", "status", "up");
}

#[test]
fn an_invitation_changes_nothing_until_it_is_used_and_enrols_one_machine() {
    let Some(mut lab) = lab_or_skip("an_invitation_enrols_one_machine") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    fails(&mut home.command("seeds invite cloud@10.0.9.9:8080"), "10.0.9.9 is a private address");
    let [withdrawn, invitation] = [(); 2].map(|()| home.invite("cloud@20.0.0.1:8080"));
    home.start_seed(lab.server(), "cloud", &[&withdrawn])
        .expect_log(UNKNOWN, STEP_TIMEOUT)
        .expect("a refusal");
    home.wait_for_seed("cloud", "reason", "seed_invited");
    assert_eq!(home.get(CLUSTER)["effective"], "PRIVATE");

    let seed = home.start_seed(lab.server(), "cloud", &[&invitation]);
    home.wait_for_seed("cloud", "status", "up");
    drop(seed);
    let other = home.start_seed(lab.server(), "new-disk", &[&invitation]);
    home.wait_for_seed("cloud", "reason", "seed_wrong_key");
    drop(other);
    let _replacement = home.start_seed(lab.server(), "new-disk", &[&home.invite("cloud")]);
    home.wait_for_seed("cloud", "status", "up");
}

#[test]
fn a_private_cluster_invites_no_seed() {
    let Some(lab) = lab_or_skip("a_private_cluster_invites_no_seed") else { return };
    let home = Home::start(lab.server(), &["--cluster-network-type", "PRIVATE"]);
    for line in ["seeds invite cloud", "seeds invite cloud@20.0.0.2:8080"] {
        fails(&mut home.command(line), "public_seed_in_private_cluster");
    }
}

#[test]
fn a_stolen_seed_has_no_secret_of_the_service_and_ends_when_it_is_deleted() {
    let Some(mut lab) = lab_or_skip("a_stolen_seed_has_no_secret_of_the_service") else { return };
    let [rented, thief] = [(); 2].map(|()| lab.node(NatKind::Open).expect("a host"));
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let invitation = home.invite("cloud");
    let seed = home.start_seed(&rented, "cloud", &[&invitation]);
    home.wait_for_seed("cloud", "host", &rented.addr().to_string());
    is_seen_at(&mut home.node(&thief, rented.addr(), "member", &[]), thief.addr());

    let disk =
        shell(&rented, &format!("cd {}; find . -type f -size +0 | sort", home.path("cloud").display()));
    assert_eq!(disk, "./seed-invitation\n./seed-key\n./tls/cert.pem\n./tls/key.pem\n");
    for file in ["seed-key", "tls/key.pem"] {
        let [stolen, own] = ["cloud", "meetpoint-data"]
            .map(|data| std::fs::read(home.path(data).join(file)).expect("a file"));
        assert_ne!(stolen, own);
    }
    // A client on the seed's loopback is a stranger to the home server, and plain HTTP does not get there.
    let status =
        |url: &str| shell(&rented, &format!("curl -sk --noproxy '*' -o /dev/null -w '%{{http_code}}' {url}"));
    assert_eq!(status("https://127.0.0.1:8080/metrics"), "401");
    assert_eq!(status("http://127.0.0.1:8080/v1/status"), "400");
    drop(seed);

    // The thief ends TLS with the seed's certificate.
    let [cert, key] =
        ["cert", "key"].map(|name| home.path(&format!("cloud/tls/{name}.pem")).display().to_string());
    let impostor = Home::start(&rented, &["--tls-cert", &cert, "--tls-key", &key]);
    let victim = home.node(&thief, rented.addr(), "victim", &[]);
    victim.process.expect_log("fingerprint", STEP_TIMEOUT).expect("the node refuses the certificate");
    drop(impostor);

    // The key does make another machine the seed, as it does for a seed that has moved.
    let copy = home.start_seed(&thief, "cloud", &[]);
    home.wait_for_seed("cloud", "host", &thief.addr().to_string());
    home.run("seeds delete cloud");
    copy.expect_log(UNKNOWN, STEP_TIMEOUT).expect("the link ends, and no other begins");
}

/// Stubs replace the service manager's programs, and the test starts the unit's command.
#[test]
fn the_install_line_makes_a_service_of_the_seed() {
    let Some(mut lab) = lab_or_skip("the_install_line_makes_a_service_of_the_seed") else { return };
    let rented = lab.node(NatKind::Open).expect("a host");
    let home = Home::start(lab.server(), &["--public", &SERVER_ADDRS[0].to_string()]);
    let path = format!("{CLUSTER}/seeds/invitations");
    let made = home.server.operate(&home.host, "POST", &path, r#"{"name": "cloud"}"#).1;
    let user = tempfile::tempdir().expect("a directory");
    chown(user.path(), Some(NOBODY), Some(NOBODY)).expect("a new owner");
    for name in ["systemctl", "loginctl"] {
        write_script(&user.path().join(name), "");
    }
    let as_user = |line: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", line]).uid(NOBODY).gid(NOBODY).env_clear().current_dir(user.path());
        command.env("HOME", user.path()).env("PATH", format!("{}:/usr/bin:/bin", user.path().display()));
        command
    };
    std::fs::write(user.path().join("hmac-key"), "c2VjcmV0").unwrap();
    let flags = "--http [::]:8443 --acme-eab-id customer --acme-eab-key-file hmac-key";
    let line = format!("{} {flags}", made["install"].as_str().expect("a line"));
    rented.run_in(|| succeeds(&mut as_user(&line))).expect("the machine");
    let unit = std::fs::read_to_string(user.path().join(".config/systemd/user/meetpoint-seed.service"))
        .expect("a unit");
    assert!(!unit.contains("mpi1"), "{unit}");
    let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a command");
    let _service = started(rented.command("sh").args(["-c", &format!("exec {start}")]), "listening");
    home.wait_for(&format!("{CLUSTER}/seeds/cloud"), |seed| seed["status"] == "up" && seed["port"] == 8443);
}
