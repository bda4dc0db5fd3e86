//! The CPU time and memory of a process, as the kernel counts them, and a description of the machine.

use std::fs;
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;

use super::HarnessError;

/// Reads the kernel's accounts of one process, all its threads together, also those that ended.
#[derive(Debug, Clone, Copy)]
pub struct Meter {
    pid: Pid,
    clock: ClockId,
    /// A thread of the kernel that works for the process.
    kernel_thread: Option<ClockId>,
}

impl Meter {
    pub fn new(pid: u32) -> Result<Self, HarnessError> {
        let pid = Pid::from_raw(pid.cast_signed());
        let clock = ClockId::pid_cpu_clock_id(pid).map_err(HarnessError::os("the process's clock"))?;
        Ok(Self { pid, clock, kernel_thread: None })
    }

    /// Counts the CPU time of a kernel thread too.
    pub fn with_kernel_thread(self, pid: u32) -> Result<Self, HarnessError> {
        Ok(Self { kernel_thread: Some(Self::new(pid)?.clock), ..self })
    }

    /// User and system time so far, in nanoseconds of resolution.
    pub fn cpu(&self) -> Result<Duration, HarnessError> {
        [Some(self.clock), self.kernel_thread].into_iter().flatten().map(read_clock).sum()
    }

    /// Resident memory, bytes.
    pub fn resident_bytes(&self) -> Result<u64, HarnessError> {
        self.memory_bytes("VmRSS:")
    }

    /// The part of [`Self::resident_bytes`] that is not pages of files, such as the program's own code: what a server
    /// asked for. Bytes.
    pub fn anonymous_bytes(&self) -> Result<u64, HarnessError> {
        self.memory_bytes("RssAnon:")
    }

    /// The number of threads.
    pub fn threads(&self) -> Result<usize, HarnessError> {
        let tasks = fs::read_dir(format!("/proc/{}/task", self.pid));
        Ok(tasks.map_err(HarnessError::io("the process's threads"))?.count())
    }

    fn memory_bytes(&self, field: &str) -> Result<u64, HarnessError> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid))
            .map_err(HarnessError::io("the process's memory"))?;
        let kib = status.lines().find_map(|line| line.strip_prefix(field)?.trim().strip_suffix(" kB"));
        kib.and_then(|kib| kib.trim().parse::<u64>().ok())
            .map(|kib| kib * 1024)
            .ok_or_else(|| HarnessError::Unexpected("the process has ended: it has no memory".to_owned()))
    }
}

/// The elapsed time and CPU time of an interval.
#[derive(Debug, Clone, Copy, Default)]
pub struct Lap {
    pub elapsed: Duration,
    /// The CPU time of the server's process, if it is known.
    pub server_cpu: Option<Duration>,
    /// The CPU time of the calling thread.
    pub own_cpu: Duration,
}

/// Measures elapsed time and CPU time from its start.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch<'a> {
    server: Option<&'a Meter>,
    begun: Instant,
    server_cpu: Option<Duration>,
    own_cpu: Duration,
}

impl<'a> Stopwatch<'a> {
    pub fn start(server: Option<&'a Meter>) -> Result<Self, HarnessError> {
        let (server_cpu, own_cpu) = (server.map(Meter::cpu).transpose()?, thread_cpu()?);
        Ok(Self { server, begun: Instant::now(), server_cpu, own_cpu })
    }

    /// Ends now, on the same thread.
    pub fn stop(self) -> Result<Lap, HarnessError> {
        let elapsed = self.begun.elapsed();
        let server_cpu = self.server.map(Meter::cpu).transpose()?;
        Ok(Lap {
            elapsed,
            server_cpu: server_cpu.zip(self.server_cpu).map(|(after, before)| after - before),
            own_cpu: thread_cpu()? - self.own_cpu,
        })
    }
}

fn thread_cpu() -> Result<Duration, HarnessError> {
    read_clock(ClockId::CLOCK_THREAD_CPUTIME_ID)
}

fn read_clock(clock: ClockId) -> Result<Duration, HarnessError> {
    clock_gettime(clock).map(Duration::from).map_err(HarnessError::os("a processor clock"))
}

/// Kernel, processor and number of cores, in one line.
pub fn machine() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let kernel = read("/proc/sys/kernel/osrelease");
    let processors = read("/proc/cpuinfo");
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(':').map(|(_, model)| model.trim()))
        .unwrap_or("unknown processor");
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!("Linux {}, {model}, {cores} cores", kernel.trim())
}
