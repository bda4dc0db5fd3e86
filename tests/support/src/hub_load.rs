//! Controls processes of the SDK's `hub_load` example, which documents the commands.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Instant;
use std::{fmt, thread};

/// A process that runs either the hub or a group of peers. Dropping it kills the process.
pub struct Worker {
    child: Child,
    commands: ChildStdin,
    results: BufReader<ChildStdout>,
}

impl Worker {
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let commands = child.stdin.take().expect("stdin is piped");
        let results = BufReader::new(child.stdout.take().expect("stdout is piped"));
        Ok(Self { child, commands, results })
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Runs a command to completion. If the process has exited, that is counted as an error.
    pub fn run(&mut self, command: &str) -> Tally {
        let mut tally = Tally::default();

        if !self.run_with(command, |line| tally.count(&line)) {
            tally.count("error the worker process has exited");
        }
        tally
    }

    /// Runs a command, and passes each line of its output to `on_line`. Returns `false` if the
    /// process exits before the command is complete.
    pub fn run_with(&mut self, command: &str, mut on_line: impl FnMut(String)) -> bool {
        if writeln!(self.commands, "{command}").is_err() {
            return false;
        }

        for line in (&mut self.results).lines().map_while(Result::ok) {
            if line == "done" {
                return true;
            }
            on_line(line);
        }

        false
    }

    /// Sends SIGKILL, and waits until the process has exited.
    pub fn kill(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Runs a command in all workers concurrently.
pub fn broadcast(workers: &mut [Worker], command: &str) -> Tally {
    run_concurrently(workers, |_| command.to_owned())
}

/// Runs `join` or `visit` for `peers` peers in total, divided evenly among the workers.
pub fn distribute(workers: &mut [Worker], command: &str, peers: usize) -> Tally {
    let len = workers.len();
    run_concurrently(workers, |index| format!("{command} {}", (peers + index) / len))
}

fn run_concurrently(workers: &mut [Worker], command: impl Fn(usize) -> String) -> Tally {
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for (index, worker) in workers.iter_mut().enumerate() {
            let command = command(index);
            threads.push(scope.spawn(move || worker.run(&command)));
        }

        let mut total = Tally::default();
        for thread in threads {
            total.merge(thread.join().expect("no panic"));
        }
        total
    })
}

/// The results of a command.
#[derive(Debug, Default)]
pub struct Tally {
    /// The completion times of the successful requests, in ascending order.
    pub responses: Vec<Instant>,
    /// How many of the successful requests completed on a direct path.
    pub direct: usize,
    /// How often each error occurred. Words that contain digits are replaced with `#`, so that
    /// names, addresses and durations do not make each message unique.
    pub errors: BTreeMap<String, usize>,
}

impl Tally {
    fn count(&mut self, line: &str) {
        if matches!(line, "direct" | "relayed") {
            self.responses.push(Instant::now());
            self.direct += usize::from(line == "direct");
            return;
        }

        let words = line.trim_start_matches("error ").split_whitespace();
        let masked: Vec<&str> =
            words.map(|word| if word.contains(char::is_numeric) { "#" } else { word }).collect();
        *self.errors.entry(masked.join(" ")).or_default() += 1;
    }

    fn merge(&mut self, other: Self) {
        self.responses.extend(other.responses);
        self.responses.sort();
        self.direct += other.direct;

        for (message, count) in other.errors {
            *self.errors.entry(message).or_default() += count;
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} succeeded, {} direct", self.responses.len(), self.direct)?;
        for (message, count) in &self.errors {
            write!(f, "\n    {count} x {message}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn worker(script: &str) -> Worker {
        Worker::spawn(Command::new("sh").args(["-c", script])).expect("a shell")
    }

    #[test]
    fn peers_are_distributed_and_similar_errors_are_grouped() {
        let script = "read _ count; for _ in $(seq $count); do echo direct; done; \
                      echo relayed; echo error peer-$$ is offline; echo done";
        let tally = distribute(&mut [script; 3].map(worker), "join", 8);
        assert_eq!(tally.to_string(), "11 succeeded, 8 direct\n    3 x # is offline");
    }

    #[test]
    fn a_worker_that_exits_is_reported() {
        let tally = worker("read _; echo relayed").run("ping");
        assert_eq!(tally.to_string(), "1 succeeded, 0 direct\n    1 x the worker process has exited");
    }
}
