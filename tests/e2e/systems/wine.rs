//! A machine with Windows: a Wine prefix of its own, on a host of the lab.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use meetpoint_lab::Host;
use meetpoint_test_support::command::succeeds;
use tempfile::TempDir;

use super::built;

pub(super) const TOOLS: &[&str] = &["wine", "wineserver", "x86_64-w64-mingw32-gcc"];
/// The program's path, as Windows and as this machine write it. It has a space, as those of many users have.
const PROGRAM: &str = r"C:\My Programs\meetpoint.exe";
const PROGRAM_IN_DRIVE: &str = "My Programs/meetpoint.exe";
/// Wine 8 lacks the library from which Rust's standard library takes random bytes.
const BCRYPT_PRIMITIVES: &str = "#include <windows.h>\n#include <ntsecapi.h>\n\
    __declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T len) { return RtlGenRandom(data, (ULONG)len); }\n";

pub(super) struct Wine {
    host: Host,
    prefix: TempDir,
}

impl Wine {
    pub(super) fn new(host: Host, program: &Path) -> Self {
        let machine = Self { prefix: tempfile::tempdir_in(built()).expect("a directory"), host };
        // Hard links, because a prefix has 700 MB. Wine replaces the files of its registry, and changes no others.
        succeeds(Command::new("cp").arg("-alT").arg(template(&machine.host)).arg(machine.prefix.path()));
        fs::create_dir(machine.path("My Programs")).expect("a folder");
        fs::copy(program, machine.path(PROGRAM_IN_DRIVE)).expect("a copy");
        // Wine's server opens all sockets, so it has to run on the host. Its processes would keep the pipes of the first command open.
        for words in [&["wineserver", "--persistent"], &["wine", "wineboot"]] {
            assert!(quiet(machine.tool(words[0]).arg(words[1])));
        }
        machine
    }

    /// A file on the drive `C:`.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.prefix.path().join("drive_c").join(name)
    }

    /// The user's `LOCALAPPDATA`.
    pub(super) fn local_app_data(&self) -> PathBuf {
        let users = fs::read_dir(self.path("users")).expect("the users").flatten();
        users.map(|user| user.path().join("AppData/Local")).find(|folder| folder.exists()).expect("a user")
    }

    pub(super) fn meetpoint(&self, args: &[&str]) -> Command {
        self.run(PROGRAM, args)
    }

    pub(super) fn run(&self, program: &str, args: &[&str]) -> Command {
        let mut wine = self.tool("wine");
        wine.arg(program).args(args).current_dir(self.path(""));
        wine
    }

    fn tool(&self, name: &str) -> Command {
        tool(&self.host, self.prefix.path(), name)
    }
}

impl Drop for Wine {
    fn drop(&mut self) {
        for flag in ["--kill", "--wait"] {
            quiet(self.tool("wineserver").arg(flag));
        }
    }
}

fn tool(host: &Host, prefix: &Path, name: &str) -> Command {
    let mut command = host.command(name);
    // Without Mono, Gecko, and entries in this machine's menus.
    command
        .env("WINEPREFIX", prefix)
        .env("WINEDLLOVERRIDES", "mscoree,mshtml,winemenubuilder.exe=")
        .env("WINEDEBUG", "-all");
    command.env("LC_ALL", "C.UTF-8").env_remove("XDG_CONFIG_HOME").env_remove("DISPLAY");
    command
}

fn quiet(command: &mut Command) -> bool {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// Returns a prefix that all tests copy, because creating one takes ten seconds.
fn template(host: &Host) -> PathBuf {
    // The tests may run in separate processes.
    let lock = File::create(built().join("wine.lock")).expect("a file");
    lock.lock().expect("a lock");

    let prefix = built().join("wine");
    let library = prefix.join("drive_c/windows/system32/bcryptprimitives.dll");
    let marker = built().join("wine.ready");
    if marker.exists() {
        return prefix;
    }

    assert!(quiet(tool(host, &prefix, "wine").args(["wineboot", "--init"])));
    assert!(quiet(tool(host, &prefix, "wineserver").arg("--wait")));
    if !library.exists() {
        let source = prefix.join("shim.c");
        fs::write(&source, BCRYPT_PRIMITIVES).expect("a file");
        succeeds(Command::new("x86_64-w64-mingw32-gcc").arg("-shared").arg("-o").arg(library).arg(source));
    }

    File::create(marker).expect("a file");
    prefix
}
