//! Decides when the next case starts.
//!
//! The cost of a case varies widely: three unoptimised servers need several times the CPU time of
//! one, and a start needs more than the waiting that follows. A fixed number of concurrent cases
//! would either waste time, or starve the processes whose time bounds are being checked.

use std::fs;
use std::thread;
use std::time::Duration;

/// The time between two starts on a machine with one processor.
const START_INTERVAL_PER_CPU: Duration = Duration::from_secs(4);

/// No case starts while the processors are busier than this. The rest is for bursts of work.
const MAX_BUSY_PERCENT: u64 = 60;

/// This many cases run however busy the machine is, so that a run always ends.
const MIN_CASES: usize = 2;

const MAX_CASES_PER_CPU: usize = 20;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Pace {
    /// At most this many cases at a time.
    Fixed(usize),
    /// As many cases as leave the processors some idle time.
    Adaptive,
}

impl Pace {
    /// Blocks until another case may start. `running` counts the cases that have not finished.
    pub(crate) fn wait_for_room(self, running: impl Fn() -> usize) {
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        let interval = START_INTERVAL_PER_CPU.div_f64(cpus as f64);

        while running() > 0 {
            let busy_percent = busy_percent_during(interval);
            let limit = match self {
                Self::Fixed(limit) => limit,
                Self::Adaptive if busy_percent > MAX_BUSY_PERCENT => MIN_CASES,
                Self::Adaptive => MAX_CASES_PER_CPU * cpus,
            };
            if running() < limit {
                return;
            }
        }
    }
}

/// Sleeps, and returns the share of that time in which the machine's processors were busy.
fn busy_percent_during(time: Duration) -> u64 {
    let before = cpu_ticks();
    thread::sleep(time);
    let after = cpu_ticks();

    let idle = after.idle.saturating_sub(before.idle);
    let total = after.total.saturating_sub(before.total);
    100_u64.saturating_sub(100 * idle / total.max(1))
}

struct CpuTicks {
    idle: u64,
    total: u64,
}

fn cpu_ticks() -> CpuTicks {
    // The first line is `cpu user nice system idle iowait irq softirq steal`; see proc_stat(5).
    let stat = fs::read_to_string("/proc/stat").expect("/proc/stat");
    let ticks: Vec<u64> = stat.split_whitespace().skip(1).take(8).flat_map(str::parse).collect();
    // Processes with a lowered priority yield to the cases, so their time counts as idle.
    CpuTicks { idle: ticks[1] + ticks[3] + ticks[4], total: ticks.iter().sum() }
}
