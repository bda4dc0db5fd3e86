//! The npm package: its size, the startup and throughput of a page, and the throughput of Node.js.

pub(crate) mod rig;

use std::path::PathBuf;
use std::process::Command;

use clap::{Args, ValueEnum};
use meetpoint_lab::SERVER_ADDRS;
use meetpoint_test_support::browser::{Browser, Page, package};
use meetpoint_test_support::harness::meter::machine;
use meetpoint_test_support::line::Line;

use super::compare::Series;
use super::table::medians;
use super::workload::{Figure, figure};
use super::{HarnessError, run_command};
use rig::Rig;

const CLEAN: Line = Line::clean(20, 50);
const LOSSY: Line = Line { lost_permille: 10, ..CLEAN };
/// The second line of [`Case::Start`]. A much longer delay would trigger retransmissions.
const DISTANT: Line = Line::clean(CLEAN.mbit_per_s, 100);

/// The arguments of `meetpoint-bench pages`.
#[derive(Debug, Args)]
pub struct PagesArgs {
    /// The cases to measure. The default is all of them.
    #[arg(long, value_delimiter = ',', value_name = "CASE")]
    pub only: Vec<Case>,
    /// Use Firefox instead of Chromium.
    #[arg(long)]
    pub firefox: bool,
    /// The duration of each transfer.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=200))]
    pub seconds: u64,
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
    /// An optimized build of the SDK's `speed` example, with the `browsers` feature.
    #[arg(long, value_name = "PROGRAM", default_value = "target/release/examples/speed")]
    pub peer: PathBuf,
    /// The server's binary. The default is the one next to this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Case {
    /// The size of the WebAssembly module.
    Size,
    /// Round trips and CPU time from `join` to the first response, and the time to a direct path.
    Start,
    /// A download and an upload at 20 Mbit/s and 50 ms.
    Clean,
    /// A download on the same line with 1 % loss, compared with a plain reliable data channel.
    Loss,
    /// A download from another page, compared with a plain reliable data channel. Only the CPU
    /// limits the rate.
    Fast,
    /// A download in Node.js, compared with the Rust SDK. Only the CPU limits the rate.
    Node,
}

impl PagesArgs {
    const fn browser(&self) -> Browser {
        if self.firefox { Browser::Firefox } else { Browser::Chromium }
    }
}

/// Measures, and prints a table for each case.
pub fn run(args: &PagesArgs) -> Result<(), HarnessError> {
    if let Some(missing) = args.browser().missing() {
        return Err(HarnessError::Unexpected(missing));
    }
    if let Some(missing) = [&package(), &args.peer].into_iter().find(|path| !path.exists()) {
        let hint = "see tools/bench/README.md for the build commands";
        return Err(HarnessError::Unexpected(format!("{} does not exist: {hint}", missing.display())));
    }

    println!("{}\n", machine());
    for &case in if args.only.is_empty() { Case::value_variants() } else { &args.only } {
        let repeat = |measure: fn(&Rig<'_>) -> Result<Vec<Figure>, HarnessError>| {
            (0..args.rounds).map(|round| measure(&Rig::new(args, round)?)).collect::<Result<Vec<_>, _>>()
        };
        let (name, rounds) = match case {
            Case::Size => ("meetpoint.wasm", vec![size()?]),
            Case::Start => {
                let rounds = (0..args.rounds).map(|round| start(args, round));
                (args.browser().name(), rounds.collect::<Result<Vec<_>, _>>()?)
            }
            Case::Clean => (args.browser().name(), repeat(clean)?),
            Case::Loss => (args.browser().name(), repeat(loss)?),
            Case::Fast => (args.browser().name(), repeat(|rig| Ok(fast(rig)))?),
            Case::Node => ("download", repeat(node)?),
        };
        println!("{}", medians(&format!("{case:?}"), &[Series { name: name.to_owned(), rounds }]));
    }
    Ok(())
}

fn size() -> Result<Vec<Figure>, HarnessError> {
    let megabytes = |encode: &str| {
        let script = format!("String({encode}(fs.readFileSync('meetpoint.wasm')).length / 1e6)");
        printed_number(Command::new("node").args(["--print", &script]).current_dir(package()))
    };
    Ok(vec![
        figure("MB", megabytes("")?, 2),
        figure("MB with brotli", megabytes("zlib.brotliCompressSync")?, 3),
    ])
}

/// The elapsed times that `start` in `page.mjs` returns.
struct Startup {
    load_ms: f64,
    response_ms: f64,
    direct_ms: f64,
}

/// Separates round trips from CPU time by measuring on two lines that differ in their delay.
fn start(args: &PagesArgs, round: usize) -> Result<Vec<Figure>, HarnessError> {
    let [first, second] = join_twice(&Rig::new(args, round)?, CLEAN)?;
    let [_, distant] = join_twice(&Rig::new(args, round)?, DISTANT)?;

    // A first join would distort the count, because a longer delay hides more of its compilation.
    let rtt_ms = |line: Line| 1e3 * line.round_trip.as_secs_f64();
    let round_trips = (distant.response_ms - second.response_ms) / (rtt_ms(DISTANT) - rtt_ms(CLEAN));
    let network_ms = round_trips * rtt_ms(CLEAN);

    Ok(vec![
        figure("loading the module, ms", first.load_ms, 0),
        figure("first response, ms", first.response_ms, 0),
        figure("protocol round trips", round_trips, 1),
        figure("CPU time, ms", first.response_ms - network_ms, 0),
        figure("then until direct, ms", first.direct_ms, 0),
        figure("second join, CPU time, ms", second.response_ms - network_ms, 0),
        figure("second join, until direct, ms", second.direct_ms, 0),
    ])
}

/// Joins twice in a new browser, which compiles the functions that it needs during the first join.
fn join_twice(rig: &Rig<'_>, line: Line) -> Result<[Startup; 2], HarnessError> {
    let _switch = rig.limit(&rig.home, line)?;
    let _peer = rig.start_peer();
    let page = rig.open(&rig.home);

    let measure = || {
        let times = page.eval(&format!("start({})", rig.options()));
        page.eval("leave()");

        let time = |index: usize| times[index].as_f64().expect("a number");
        Startup { load_ms: time(0), response_ms: time(1), direct_ms: time(2) }
    };
    Ok([measure(), measure()])
}

fn clean(rig: &Rig<'_>) -> Result<Vec<Figure>, HarnessError> {
    let switch = rig.limit(&rig.home, CLEAN)?;
    let _peer = rig.start_peer();
    let page = rig.open(&rig.home);
    let download = transfer(rig, &page, "download");

    drop(switch);
    let _switch = rig.limit(&rig.office, CLEAN)?;
    let upload = transfer(rig, &page, "upload");
    Ok(vec![figure("download, Mbit/s", download, 1), figure("upload, Mbit/s", upload, 1)])
}

fn loss(rig: &Rig<'_>) -> Result<Vec<Figure>, HarnessError> {
    let switch = rig.limit(&rig.home, LOSSY)?;
    let _peer = rig.start_peer();
    let page = rig.open(&rig.home);
    let ours = transfer(rig, &page, "download");

    // A new switch repeats the same pattern of losses.
    drop(switch);
    let _switch = rig.limit(&rig.home, LOSSY)?;
    Ok(compare_with_plain_channel(rig, &page, &rig.open(&rig.office), ours))
}

fn fast(rig: &Rig<'_>) -> Vec<Figure> {
    let sender = rig.open(&rig.office);
    sender.eval(&format!("serve({})", rig.options()));
    let page = rig.open(&rig.home);
    let ours = transfer(rig, &page, "download");

    sender.eval("leave()");
    compare_with_plain_channel(rig, &page, &sender, ours)
}

/// Downloads over a plain reliable data channel, and compares its rate with `ours`, in Mbit/s.
fn compare_with_plain_channel(rig: &Rig<'_>, page: &Page, sender: &Page, ours: f64) -> Vec<Figure> {
    let offer = page.eval(&format!("describePlainChannel('{}')", SERVER_ADDRS[0]));
    let answer = sender.eval(&format!("describePlainChannel('{}', {offer})", SERVER_ADDRS[0]));
    let plain = page.eval(&format!("downloadOverPlainChannel({answer}, {})", rig.args.seconds));
    let plain = plain.as_f64().expect("a number");

    vec![
        figure("Meetpoint, Mbit/s", ours, 1),
        figure("plain data channel, Mbit/s", plain, 1),
        figure("ratio", ours / plain, 2),
    ]
}

fn node(rig: &Rig<'_>) -> Result<Vec<Figure>, HarnessError> {
    let _peer = rig.start_peer();
    let seconds = rig.args.seconds.to_string();
    let rust = printed_number(rig.speed(&rig.home).args(["download", &seconds]))?;

    let script = format!(
        "import {{ start, download, leave }} from './page.mjs';
         await start({});
         console.log(String(await download({seconds})));
         await leave();",
        rig.options()
    );
    let node = printed_number(&mut rig.node(&script).map_err(HarnessError::io("the Node.js project"))?)?;
    Ok(vec![
        figure("Node.js, Mbit/s", node, 0),
        figure("Rust, Mbit/s", rust, 0),
        figure("ratio", node / rust, 2),
    ])
}

/// Runs a `download` or an `upload` with a new node, and returns its rate in Mbit/s.
fn transfer(rig: &Rig<'_>, page: &Page, direction: &str) -> f64 {
    page.eval(&format!("start({})", rig.options()));
    let rate = page.eval(&format!("{direction}({})", rig.args.seconds));
    page.eval("leave()");
    rate.as_f64().expect("a number")
}

/// Runs a command, and parses the first word of its output.
fn printed_number(command: &mut Command) -> Result<f64, HarnessError> {
    let output = run_command(command)?;
    let number = output.split_whitespace().next().and_then(|word| word.parse().ok());
    number.ok_or_else(|| HarnessError::Unexpected(format!("expected a number, but got {output:?}")))
}
