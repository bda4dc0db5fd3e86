//! The cost of embedding the SDK in a program: crates, the time of a clean build, size, and memory and threads at rest.
//!
//! The program is the smallest that is of use: it joins, connects and says something. It is built for release in a
//! folder of its own with nothing built before, of the versions that this workspace locks, and stripped by the
//! compiler. The time of a build is that of the machine at that moment; the processors' time is told beside it, which
//! others disturb less.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint::Node;
use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::dependencies::{MAX_SDK_CRATES, SDK_FEATURES, sdk_crates};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

use super::{HarnessError, run_command};
use meetpoint_test_support::harness::meter::Meter;

/// The size of the stripped program on x86-64 Linux. Update it after an intended change.
const RECORDED_KIB: u64 = 9129;
/// This tolerates ordinary changes, but detects a large new dependency.
const MAX_GROWTH_PERCENT: u64 = 10;

/// What `--small` adds to Cargo's release profile.
const SMALL_PROFILE: &str = "lto = true\nopt-level = \"s\"\ncodegen-units = 1\n";

/// The idle time after which the program is at rest. Tokio keeps an unused blocking thread for 10 s.
const SETTLING_TIME: Duration = Duration::from_secs(12);

/// A node that says hello.
const PROGRAM: &str = r#"
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let [url, token, peer] = [(); 3].map(|()| args.next().unwrap_or_default());
    let node = meetpoint::Node::builder(&url).name("alice").join_token(token).start().await?;
    let connection = node.connect(&peer).await?;
    let (mut send, mut recv) = connection.open_bi().await?;
    send.write_all(b"hello").await?;
    send.finish()?;
    println!("{:?} by {}", recv.read_to_end(1024).await?, connection.path().borrow().remote);
    node.leave().await;
    Ok(())
}
"#;

/// The arguments of `meetpoint-bench sdk`.
#[derive(Debug, Args)]
pub struct SdkArgs {
    /// The SDK's folder.
    #[arg(long, value_name = "DIR", default_value_os_t = source())]
    pub sdk: PathBuf,
    /// Build the program a second time, with all features.
    #[arg(long)]
    pub all: bool,
    /// Optimise for size: LTO, opt-level "s" and one codegen unit.
    #[arg(long)]
    pub small: bool,
    /// Fail if the stripped program with default features is larger than this. The default is 10%
    /// more than the recorded size.
    #[arg(long, value_name = "KIB")]
    pub max_kib: Option<u64>,
    /// Also measure memory and threads at rest, with this `meetpoint` program as the server on loopback.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
    /// Build nothing.
    #[arg(long, conflicts_with_all = ["all", "small", "max_kib", "meetpoint"])]
    pub no_build: bool,
}

/// The SDK's folder at the time when this program was built.
pub fn source() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sdk")
}

/// The cost of one build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Built {
    /// The wall time of the build.
    pub elapsed: Duration,
    /// The CPU time of the build.
    pub processors: Duration,
    /// The stripped program's size, in bytes.
    pub size: u64,
    /// Measured only if a server's program is given.
    pub at_rest: Option<AtRest>,
}

/// The resources of the program when it has joined and has one idle connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AtRest {
    pub resident_bytes: u64,
    /// The resident memory without the pages of files.
    pub anonymous_bytes: u64,
    pub threads: usize,
}

/// Measures, and prints a table.
pub fn run(args: &SdkArgs) -> Result<(), HarnessError> {
    let all: Vec<&str> = SDK_FEATURES.to_vec();
    let counts = [&[][..], &["--features", &all.join(",")]].map(|flags| sdk_crates(&args.sdk, flags).len());
    println!("{}", run_command(Command::new("rustc").arg("--version"))?);
    println!();
    println!("| | default | with {} |\n|---|---|---|", all.join(", "));
    println!("| crates | {} | {} |", counts[0], counts[1]);
    println!("| at most | {} | {} |", MAX_SDK_CRATES[0], MAX_SDK_CRATES[1]);
    if args.no_build {
        return Ok(());
    }
    let default = build(args, &[])?;
    let full = args.all.then(|| build(args, &all)).transpose()?;
    let cell = |text: fn(&Built) -> String| {
        let full = full.as_ref().map(text).unwrap_or_default();
        format!("{} | {full} |", text(&default))
    };
    println!("| clean build, s | {}", cell(|built| format!("{:.1}", built.elapsed.as_secs_f64())));
    println!("| processors, s | {}", cell(|built| format!("{:.1}", built.processors.as_secs_f64())));
    println!("| stripped program, KiB | {}", cell(|built| (built.size / 1024).to_string()));
    if let Some(at_rest) = default.at_rest {
        let row = |name: &str, text: fn(AtRest) -> String| {
            let full = full.and_then(|full| full.at_rest).map(text).unwrap_or_default();
            println!("| {name} | {} | {full} |", text(at_rest));
        };
        row("resident at rest, KiB", |at_rest| (at_rest.resident_bytes / 1024).to_string());
        row("of that anonymous, KiB", |at_rest| (at_rest.anonymous_bytes / 1024).to_string());
        row("threads at rest", |at_rest| at_rest.threads.to_string());
    }
    if !args.small {
        println!("| recorded size, KiB | {RECORDED_KIB} | |");
    }

    check_size(default.size / 1024, args.max_kib).map_err(HarnessError::Unexpected)
}

fn check_size(kib: u64, max_kib: Option<u64>) -> Result<(), String> {
    match max_kib {
        Some(max) if kib > max => Err(format!("the program has {kib} KiB; the limit is {max} KiB")),
        None if 100 * kib > (100 + MAX_GROWTH_PERCENT) * RECORDED_KIB => Err(format!(
            "the program grew by more than {MAX_GROWTH_PERCENT}%, from {RECORDED_KIB} to {kib} KiB; \
             if that is intended, update RECORDED_KIB in tools/bench/src/sdk.rs"
        )),
        _ => Ok(()),
    }
}

fn cargo() -> OsString {
    std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

/// Builds the program with these features.
pub fn build(args: &SdkArgs, features: &[&str]) -> Result<Built, HarnessError> {
    let sdk = args.sdk.canonicalize().map_err(HarnessError::io(args.sdk.display().to_string()))?;
    let folder = tempfile::tempdir().map_err(HarnessError::io("a folder"))?;
    let put = |name: &str, text: &str| {
        fs::write(folder.path().join(name), text).map_err(HarnessError::io(name.to_owned()))
    };
    let profile = if args.small { SMALL_PROFILE } else { "" };
    let manifest = format!(
        "[package]\nname = \"hello\"\nversion = \"0.0.0\"\nedition = \"2024\"\n[workspace]\n\
         [dependencies]\nmeetpoint = {{ path = {sdk:?}, features = {features:?} }}\n\
         tokio = {{ version = \"1\", features = [\"macros\", \"rt\"] }}\n[profile.release]\nstrip = true\n{profile}"
    );
    put("Cargo.toml", &manifest)?;
    let lock = sdk.join("../Cargo.lock");
    put("Cargo.lock", &fs::read_to_string(&lock).map_err(HarnessError::io(lock.display().to_string()))?)?;
    fs::create_dir(folder.path().join("src")).map_err(HarnessError::io("src"))?;
    put("src/main.rs", PROGRAM)?;
    let mut command = Command::new(cargo());
    command.args(["build", "--release", "--offline", "--quiet"]).current_dir(folder.path());
    command.env("CARGO_TARGET_DIR", folder.path().join("target")).env_remove("RUSTFLAGS");
    let started = Instant::now();
    let before = children()?;
    run_command(&mut command)?;
    let elapsed = started.elapsed();
    let processors = children()?.saturating_sub(before);
    let program = folder.path().join("target/release/hello");
    let size = fs::metadata(&program).map_err(HarnessError::io("the program"))?.len();
    let at_rest =
        args.meetpoint.as_deref().map(|meetpoint| measure_at_rest(&program, meetpoint)).transpose()?;
    Ok(Built { elapsed, processors, size, at_rest })
}

/// Runs the program with a peer that accepts its connection and never answers.
fn measure_at_rest(program: &Path, meetpoint: &Path) -> Result<AtRest, HarnessError> {
    let folder = tempfile::tempdir().map_err(HarnessError::io("a folder"))?;
    let server = Server::on_loopback_by(meetpoint, &folder.path().join("data"), &[]);
    let url = server.url();
    let token = server.join_token();
    Runtime::new().map_err(HarnessError::io("a runtime"))?.block_on(async {
        // This runs outside the lab, and must not open ports on a real router.
        let peer = Node::builder(&url).name("bob").join_token(&token).port_mapping(false).start().await?;
        let process = Process::spawn("hello", Command::new(program).args([&url, &token, peer.name()]))?;
        let Ok(Some(_connection)) = timeout(STEP_TIMEOUT, peer.accept()).await else {
            return Err(HarnessError::Unexpected(format!(
                "the program did not connect: {}",
                process.output()
            )));
        };
        sleep(SETTLING_TIME).await;
        let meter = Meter::new(process.id())?;
        Ok(AtRest {
            resident_bytes: meter.resident_bytes()?,
            anonymous_bytes: meter.anonymous_bytes()?,
            threads: meter.threads()?,
        })
    })
}

/// The CPU time of the children that have ended.
fn children() -> Result<Duration, HarnessError> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).map_err(HarnessError::os("the processors' clock"))?;
    let micros = usage.user_time().num_microseconds() + usage.system_time().num_microseconds();
    Ok(Duration::from_micros(micros.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::{RECORDED_KIB, check_size};

    #[test]
    fn growth_above_ten_percent_fails_unless_a_limit_is_given() {
        let allowed = RECORDED_KIB + RECORDED_KIB / 10;
        assert!(check_size(allowed, None).is_ok());
        assert!(check_size(allowed + 1, None).is_err());

        assert!(check_size(allowed + 1, Some(allowed + 1)).is_ok());
        assert!(check_size(RECORDED_KIB, Some(RECORDED_KIB - 1)).is_err());
    }
}
