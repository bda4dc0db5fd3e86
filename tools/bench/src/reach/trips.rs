//! The latency that `meetpoint forward` adds to a round trip between two machines.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};

use super::broken;
use crate::HarnessError;
use meetpoint_test_support::harness::delay::SlowSwitch;

/// The number of requests whose median is taken.
const REQUESTS: usize = 51;
const PORT: u16 = 9_000;

/// Answers each byte with the same one.
fn echo(home: &Host) -> Result<(), HarnessError> {
    let listener =
        home.run_in(|| TcpListener::bind(("0.0.0.0", PORT)))?.map_err(HarnessError::io("a port"))?;
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The client may have gone.
            let _ = stream.set_nodelay(true);
            std::thread::spawn(move || {
                let mut byte = [0];
                while stream.read_exact(&mut byte).is_ok() && stream.write_all(&byte).is_ok() {}
            });
        }
    });
    Ok(())
}

/// From the connection to the first answer, and the median of the later ones.
fn ask(from: &Host, addr: SocketAddr) -> Result<[Duration; 2], HarnessError> {
    let asked = from.run_in(|| {
        let begun = Instant::now();
        let mut stream = TcpStream::connect(addr)?;
        stream.set_nodelay(true)?;
        let mut times = Vec::new();
        for _ in 0..REQUESTS {
            let begun = Instant::now();
            stream.write_all(b"x")?;
            stream.read_exact(&mut [0])?;
            times.push((begun.elapsed(), Instant::now()));
        }
        let first = times[0].1 - begun;
        times.sort();
        Ok([first, times[REQUESTS / 2].0])
    })?;
    asked.map_err(HarnessError::io("an answer"))
}

/// Prints rows of Markdown.
pub(super) fn run(program: &Path, round_trip: Duration) -> Result<(), HarnessError> {
    let mut lab = Lab::new()?;
    // Without NATs, so that both can be compared with a plain connection.
    let [home, laptop] = [lab.node(NatKind::Open)?, lab.node(NatKind::Open)?];
    let _slow = SlowSwitch::replace(&lab, round_trip / 2, None)?;
    let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let server = Server::on_the_internet_by(program, &lab, &folder.path().join("data"), &[]);
    echo(&home)?;
    let start = |host: &Host, args: &[&str], says: &'static str| {
        let mut command: Command = host.command(program);
        command.env("MEETPOINT_RENDEZVOUS", server.url()).env("MEETPOINT_JOIN_TOKEN", server.join_token());
        command.env("XDG_CONFIG_HOME", folder.path().join(host.namespace())).args(args);
        let mut process = Process::spawn(args[0], &mut command).map_err(broken)?;
        let line =
            process.expect_line(says, STEP_TIMEOUT, |line| line.contains(says).then(|| line.to_owned()));
        Ok::<_, HarnessError>((process, line.map_err(broken)?))
    };
    let offer = format!("echo={PORT}");
    let _up = [
        start(&home, &["up", "--name", "home", "--offer", &offer], "offers")?,
        start(&laptop, &["up", "--name", "laptop"], "offers")?,
    ];
    let forward = || {
        let (process, line) = start(&laptop, &["forward", "home:echo", "0"], "leads to")?;
        let addr = line.split(' ').next().and_then(|addr| addr.parse().ok());
        Ok::<_, HarnessError>((process, addr.ok_or(HarnessError::Unexpected(line))?))
    };
    let (_first, addr) = forward()?;
    ask(&laptop, addr)?;
    let begun = Instant::now();
    let (_second, addr) = forward()?;
    let started = begun.elapsed();
    let [first, ours] = ask(&laptop, addr)?;
    let [_, direct] = ask(&laptop, (home.addr(), PORT).into())?;
    let ms = |time: Duration| format!("{:.1} ms", time.as_secs_f64() * 1e3);
    println!(
        "| request and answer on a path of {}: `forward`, a plain connection | {} | {} |",
        ms(round_trip),
        ms(ours),
        ms(direct)
    );
    println!(
        "| the same, the first answer of a second `forward` | {}, and {} to start it | |",
        ms(first),
        ms(started)
    );
    Ok(())
}
