//! The commands `run` and `compare`.

use clap::ValueEnum as _;
use nix::sys::prctl::set_timerslack;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::HarnessError;
use super::args::{CompareArgs, RunArgs};
use super::compare;
use super::servers::{COTURN_FLAGS, UNBOUNDED_FLAGS};
use super::table::{line, list, table};
use super::workload::{Workload, measure};
use meetpoint_test_support::harness::meter::machine;

/// Measures one server and prints what was found.
pub fn run(args: &RunArgs) -> Result<(), HarnessError> {
    prepare()?;
    let target = args.target()?;
    let settings = args.measure.settings()?;
    println!("{}", machine());
    for workload in args.measure.workloads(&Workload::ALL) {
        let figures = measure(*workload, &target, &settings)?;
        println!("\n{}\n{}", workload.title(), list(&figures));
    }
    Ok(())
}

/// Compares servers and prints tables; tells on standard error how it goes.
pub fn compare(args: &CompareArgs) -> Result<(), HarnessError> {
    prepare()?;
    let contestants = args.contestants()?;
    let settings = args.measure.settings()?;
    println!("{}; medians of {} rounds of {} s\n", machine(), args.rounds, args.measure.seconds);
    println!("coturn with {}", COTURN_FLAGS.join(" "));
    println!("Meetpoint, but for the flood, with {}\n", UNBOUNDED_FLAGS.join(" "));
    for workload in args.measure.workloads(Workload::value_variants()) {
        let mut say = |round: usize, name: &str, figures: &[_]| {
            eprintln!("{workload:?} {}/{} {name}: {}", round + 1, args.rounds, line(figures));
        };
        let series = compare::compare(*workload, &contestants, args.rounds, &settings, &mut say)?;
        println!("{}", table(*workload, &series));
    }
    Ok(())
}

/// Each idle client holds a descriptor, and a schedule must not be rounded to 50 microseconds; both are inherited by
/// the threads and servers that are started from here.
pub(super) fn prepare() -> Result<(), HarnessError> {
    let (_, hard) =
        getrlimit(Resource::RLIMIT_NOFILE).map_err(HarnessError::os("the limit of open files"))?;
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).map_err(HarnessError::os("the limit of open files"))?;
    set_timerslack(1).map_err(HarnessError::os("the timer slack"))
}
