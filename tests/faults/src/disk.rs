//! A server's own disk: ext4 in a file, mounted by a loop device. Faults can fill it or cut its power.
//!
//! The disk is mounted in the mount namespace of the server's process, so it disappears with the process, whatever ends this
//! program. From outside its files are reached through `/proc`.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use meetpoint_lab::Host;
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::sched::{CloneFlags, setns, unshare};

use meetpoint_test_support::harness::{HarnessError, run_command};

/// A server takes no change with less than 64 MiB free.
const SIZE_BYTES: u64 = 512 << 20;
/// The name of the saved copy of the disk, beside it.
const SAVED_COPY: &str = "saved";
/// The name of the file that takes all free space.
const FILLER_FILE: &str = "filler";
const SMALLEST_BYTES: i64 = 4096;
/// Timeout for the kernel to detach a loop device, which it does in the background.
const DETACH_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Arguments: the image, where to mount it, a file for the log, and the command that then takes the shell's place.
const RUN_MOUNTED: &str =
    r#"mount -o loop "$1" "$2" && rm -f "$2/filler" && log=$3 && shift 3 && exec "$@" 2>>"$log""#;
/// Like [`RUN_MOUNTED`], without mounting a disk.
const RUN: &str = r#"log=$3 && shift 3 && exec "$@" 2>>"$log""#;
/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`: from this moment on nothing reaches the device, not even what
/// the kernel still had to write. Perl belongs to every Debian system.
const POWER_OFF: &str = r#"open(my $disk, "<", $ARGV[0]) or die "$!\n"; my $flags = pack("L", 2);
ioctl($disk, 0x8004587d, $flags) or die "$!\n";"#;

/// A server's data disk: an ext4 image, or a plain directory if no fault needs the image.
#[derive(Debug)]
pub(super) struct Disk {
    image: PathBuf,
    /// The mount point, which only the server sees.
    dir: PathBuf,
    log: PathBuf,
    is_own: bool,
}

impl Disk {
    /// An empty disk in a folder. Unless `is_own`, it is a plain directory there.
    pub(super) fn new(folder: &Path, is_own: bool) -> Result<Self, HarnessError> {
        // The canonical path, by which the kernel names the image.
        let folder = fs::create_dir_all(folder).and_then(|()| folder.canonicalize());
        let folder = folder.map_err(HarnessError::io("a directory for a disk"))?;
        let [image, dir, log] = ["image", "disk", "log"].map(|name| folder.join(name));
        fs::create_dir_all(&dir).map_err(HarnessError::io("a directory for a disk"))?;
        if is_own {
            let file = File::create(&image).and_then(|file| file.set_len(SIZE_BYTES));
            file.map_err(HarnessError::io("a file for a disk"))?;
            run_command(Command::new("/sbin/mkfs.ext4").args(["-q", "-m", "0"]).arg(&image))?;
        }
        Ok(Self { image, dir, log, is_own })
    }

    /// Checks that a server can have its own disk on this machine.
    pub(super) fn trial(folder: &Path, host: &Host) -> Result<(), HarnessError> {
        let disk = Self::new(folder, true)?;
        run_command(&mut disk.command(host, Path::new("true"))).map(drop)?;
        disk.await_detached()
    }

    /// The path of the disk's whole content. The server must be down.
    fn content(&self) -> &Path {
        if self.is_own { &self.image } else { &self.dir }
    }

    /// Replaces the content by a copy of another disk's.
    pub(super) fn copy_from(&self, other: &Self) -> Result<(), HarnessError> {
        replace(other.content(), self.content())
    }

    /// Saves a copy of the content.
    pub(super) fn save(&self) -> Result<(), HarnessError> {
        replace(self.content(), &self.log.with_file_name(SAVED_COPY))
    }

    /// Restores the saved content.
    pub(super) fn set_back(&self) -> Result<(), HarnessError> {
        replace(&self.log.with_file_name(SAVED_COPY), self.content())
    }

    /// Where the server keeps its data, as it sees it.
    pub(super) fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The log of the disk's server.
    pub(super) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_else(|error| error.to_string())
    }

    /// Runs a program that has this disk. The process id is the program's own.
    pub(super) fn command(&self, host: &Host, program: &Path) -> Command {
        let mut command = host.command("sh");
        command.args(["-c", if self.is_own { RUN_MOUNTED } else { RUN }, "sh"]);
        command.args([&self.image, &self.dir, &self.log]).arg(program);
        command
    }

    /// A path of the disk, for this process.
    pub(super) fn seen_from_here(&self, pid: u32, path: &Path) -> PathBuf {
        let mut seen = PathBuf::from(format!("/proc/{pid}/root"));
        seen.extend(path.components().skip(1));
        seen
    }

    /// Takes all space that is left.
    pub(super) fn fill(&self, pid: u32) -> Result<(), HarnessError> {
        let filler = File::create(self.seen_from_here(pid, &self.dir.join(FILLER_FILE)));
        let filler = filler.map_err(HarnessError::io("a file that fills a disk"))?;
        let (mut len, mut next) = (0, SIZE_BYTES.cast_signed());
        while next >= SMALLEST_BYTES {
            match fallocate(&filler, FallocateFlags::empty(), len, next) {
                Ok(()) => len += next,
                Err(Errno::ENOSPC) => next /= 2,
                Err(errno) => return Err(HarnessError::os("filling a disk")(errno)),
            }
        }
        Ok(())
    }

    /// Gives the space back. The server may have ended meanwhile.
    pub(super) fn free(&self, pid: u32) -> Result<(), HarnessError> {
        match fs::remove_file(self.seen_from_here(pid, &self.dir.join(FILLER_FILE))) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(HarnessError::io("freeing a disk")(error))
            }
            _ => Ok(()),
        }
    }

    /// Loses what was not synced. The server must be stopped, so that it acknowledges nothing after that.
    pub(super) fn power_off(&self, pid: u32) -> Result<(), HarnessError> {
        let disk = self.seen_from_here(pid, &self.dir);
        run_command(Command::new("perl").args(["-e", POWER_OFF]).arg(disk)).map(drop)
    }

    /// Waits until the kernel has let go of the image, after the end of the server.
    pub(super) fn await_detached(&self) -> Result<(), HarnessError> {
        let deadline = Instant::now() + DETACH_TIMEOUT;
        while self.is_attached() {
            if Instant::now() > deadline {
                let image = self.image.display();
                return Err(HarnessError::Unexpected(format!(
                    "{image} is in use {DETACH_TIMEOUT:?} after the end"
                )));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn is_attached(&self) -> bool {
        let devices = fs::read_dir("/sys/block").into_iter().flatten().flatten();
        let mut images =
            devices.filter_map(|device| fs::read_to_string(device.path().join("loop/backing_file")).ok());
        images.any(|image| Path::new(image.trim_end()) == self.image)
    }
}

fn replace(from: &Path, to: &Path) -> Result<(), HarnessError> {
    run_command(Command::new("rm").arg("-rf").arg(to))?;
    run_command(Command::new("cp").args(["-a", "--sparse=always"]).args([from, to])).map(drop)
}

/// Runs a closure on a fresh thread that sees the disks of a process.
pub(super) fn run_beside<R: Send>(pid: u32, inside: impl FnOnce() -> R + Send) -> Result<R, HarnessError> {
    let namespace =
        File::open(format!("/proc/{pid}/ns/mnt")).map_err(HarnessError::io("a server's disks"))?;
    let run = || {
        // A thread that shares its working directory with others can't see other disks than they.
        unshare(CloneFlags::CLONE_FS)?;
        setns(&namespace, CloneFlags::CLONE_NEWNS)?;
        Ok(inside())
    };
    let outcome = thread::scope(|scope| scope.spawn(run).join());
    let outcome =
        outcome.map_err(|_| HarnessError::Unexpected("a look at a server's disk ended".to_owned()))?;
    outcome.map_err(HarnessError::os("a server's disks"))
}
