//! A real SSH server that takes one key, on loopback of whatever machine it runs on.

use std::fs;
use std::path::Path;
use std::process::Command;

use meetpoint_lab::Process;

use crate::binary::STEP_TIMEOUT;

/// Path of the SSH server's executable.
pub const PROGRAM: &str = "/usr/sbin/sshd";
/// The SSH server's port.
pub const PORT: &str = "2222";

/// Starts the server by this command, which may run it in a namespace. The authorized key is the file `user` in the folder.
pub fn start(mut command: Command, folder: &Path) -> Process {
    for key in ["host", "user"] {
        let mut keygen = Command::new("ssh-keygen");
        let made = keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(folder.join(key)).status();
        assert!(made.expect("ssh-keygen runs").success());
    }
    // sshd does not start without this folder.
    fs::create_dir_all("/run/sshd").expect("a folder");
    let folder = folder.display();
    let settings = format!(
        "Port {PORT}\nListenAddress 127.0.0.1\nHostKey {folder}/host\nAuthorizedKeysFile {folder}/user.pub\n\
         StrictModes no\nUsePAM no\nPidFile none\nPermitRootLogin yes\n"
    );
    let file = format!("{folder}/sshd_config");
    fs::write(&file, settings).expect("a file");
    let sshd = Process::spawn("sshd", command.args(["-D", "-e", "-f", &file])).expect("it starts");
    sshd.expect_log("Server listening", STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    sshd
}

/// The flags of a client that knows no server yet.
pub fn client(folder: &Path) -> Vec<String> {
    let key = folder.join("user").display().to_string();
    let options = ["StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=ERROR"];
    let options = options.iter().flat_map(|option| ["-o".to_owned(), (*option).to_owned()]);
    ["-F", "none", "-i", &key].map(ToOwned::to_owned).into_iter().chain(options).collect()
}
