//! Redis, with each write on the disk before it is acknowledged.

use std::io::{self, BufRead as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use meetpoint_lab::Process;
use meetpoint_tests::binary::STEP_TIMEOUT;

use super::{Directory, HOLDERS, Stream, unix_ms};
use crate::BenchError;

/// The address of a running Redis server.
pub(super) struct Redis {
    addr: SocketAddr,
}

impl Redis {
    pub(super) fn start(program: &Path, data: &Path) -> Result<(Process, Self), BenchError> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let addr = listener.and_then(|listener| listener.local_addr()).map_err(BenchError::io("a port"))?;
        let mut command = Command::new(program);
        command.args(["--bind", "127.0.0.1", "--port", &addr.port().to_string(), "--save", ""]);
        command.args(["--appendonly", "yes", "--appendfsync", "always"]).arg("--dir").arg(data);
        let started = Process::spawn("redis", &mut command).and_then(|mut process| {
            let ready = |line: &str| line.contains("Ready to accept").then_some(());
            process.expect_line("that it is ready", STEP_TIMEOUT, ready)?;
            Ok(process)
        });
        let process = started.map_err(|error| {
            BenchError::Unexpected(format!(
                "{error}\nThe comparison needs Redis: Debian's package redis-server, or --redis PROGRAM"
            ))
        })?;
        Ok((process, Self { addr }))
    }
}

/// A command in the protocol RESP.
fn command(request: &mut Vec<u8>, parts: &[&str]) {
    // Writing to a vector does not fail.
    let _ = write!(request, "*{}\r\n", parts.len());
    for part in parts {
        let _ = write!(request, "${}\r\n{part}\r\n", part.len());
    }
}

fn line(stream: &mut Stream) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line)?;
    Ok(line)
}

impl Directory for Redis {
    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn report(&self, holder: usize, blocks: Range<usize>) -> Vec<u8> {
        // As long as the id of a node in Meetpoint's batches.
        let (node, since) = (format!("{holder:064}"), unix_ms().to_string());
        blocks.fold(Vec::new(), |mut request, block| {
            command(&mut request, &["HSET", &format!("films/{block:016}"), &node, &since]);
            request
        })
    }

    fn taken(&self, stream: &mut Stream, count: usize) -> io::Result<()> {
        for _ in 0..count {
            let line = line(stream)?;
            if line != ":1\r\n" {
                return Err(io::Error::other(format!("a new location is answered by {line:?}")));
            }
        }
        Ok(())
    }

    fn lookup(&self, block: usize) -> Vec<u8> {
        let mut request = Vec::new();
        command(&mut request, &["HGETALL", &format!("films/{block:016}")]);
        request
    }

    fn found(&self, stream: &mut Stream) -> io::Result<()> {
        let head = line(stream)?;
        if head != format!("*{}\r\n", 2 * HOLDERS) {
            return Err(io::Error::other(format!("not all holders were found: {head:?}")));
        }
        // The length and the text of each field and of each value.
        for _ in 0..4 * HOLDERS {
            line(stream)?;
        }
        Ok(())
    }
}
