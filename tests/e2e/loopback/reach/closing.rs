//! How connections close: each direction by itself, without loss, and so that truncated data never looks complete.

use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::channel;
use std::time::Duration;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint, send_signal};
use nix::sys::signal::Signal;
use nix::sys::socket::{setsockopt, sockopt};

use super::{Cluster, STRANGER, ask, backwards, run, serve};

const ATTEMPTS: usize = 10;

/// Makes closing the stream send a reset, as the system does for a crashed program.
fn reset(stream: &TcpStream) {
    let linger = nix::libc::linger { l_onoff: 1, l_linger: 0 };
    setsockopt(&stream, sockopt::Linger, &linger).expect("an option");
}

/// `tar c ... | meetpoint pipe nas:backup`, to a service like `nc -lN 9000 >backup.tar </dev/null`.
#[test]
fn a_service_that_sends_nothing_receives_all_input() {
    let cluster = Cluster::start();
    let (told, taken) = channel();
    let port = serve(move |mut stream| {
        stream.shutdown(Shutdown::Write).expect("half of it");
        let mut data = Vec::new();
        let ended = stream.read_to_end(&mut data);
        told.send((data.len(), ended.is_ok())).expect("the test waits");
    });
    let _home = cluster.up("home", &["--offer", &format!("backup={port}")]);
    // Once through the machine's node, and once through a node of the command's own.
    let _laptop = cluster.up("laptop", &[]);
    for machine in ["laptop", STRANGER] {
        let output = run(cluster.command_at(machine, &["pipe", "home:backup"]), &vec![1; 5_000_000]);
        assert!(output.status.success(), "{machine}: {}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(taken.recv().expect("it has ended"), (5_000_000, true), "{machine}");
    }
}

#[test]
fn a_pipe_fails_if_the_service_does_not_take_all() {
    let cluster = Cluster::start();
    let gone = serve(drop);
    let full = serve(|mut stream| {
        stream.shutdown(Shutdown::Write).expect("half of it");
        stream.read_exact(&mut vec![0; 100_000]).expect("the beginning");
    });
    let _home = cluster.up("home", &["--offer", &format!("gone={gone},full={full}")]);
    let _laptop = cluster.up("laptop", &[]);
    for machine in ["laptop", STRANGER] {
        for (target, len) in [("home:gone", 5), ("home:full", 20_000_000)] {
            let mut pipe = cluster.command_at(machine, &["pipe", target]);
            let pipes = pipe.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
            let mut pipe = pipes.spawn().expect("it runs");
            // The command may exit before it has read all input.
            let _ = pipe.stdin.take().expect("a pipe").write_all(&vec![1; len]);
            let output = pipe.wait_with_output().expect("it ends");
            let why = String::from_utf8_lossy(&output.stderr);
            assert!(
                output.status.code() == Some(1) && why.contains(&format!("connection to {target} lost")),
                "{machine}, {target}: {why}"
            );
        }
    }
}

/// `meetpoint pipe home:log | head -1`
#[test]
fn a_pipe_exits_silently_when_its_reader_closes() {
    let cluster = Cluster::start();
    let port = serve(|mut stream| while stream.write_all(b"a line\n").is_ok() {});
    let _home = cluster.up("home", &["--offer", &format!("log={port}")]);
    let _laptop = cluster.up("laptop", &[]);
    for machine in ["laptop", STRANGER] {
        let mut pipe = cluster.command_at(machine, &["pipe", "home:log"]);
        let pipes = pipe.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut pipe = pipes.spawn().expect("it runs");
        let mut line = String::new();
        BufReader::new(pipe.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
        assert_eq!(line, "a line\n");
        let output = pipe.wait_with_output().expect("it ends");
        assert!(output.status.success() && output.stderr.is_empty(), "{machine}: {output:?}");
    }
}

/// `ssh -o ProxyCommand='meetpoint pipe ...'` waits for this end, and closes its own side after it.
#[test]
fn a_pipe_closes_its_output_while_its_input_is_open() {
    let cluster = Cluster::start();
    let port = serve(|mut stream| stream.write_all(b"goodbye").expect("it is read"));
    let _home = cluster.up("home", &["--offer", &format!("ssh={port}")]);
    let _laptop = cluster.up("laptop", &[]);
    for machine in ["laptop", STRANGER] {
        let mut pipe = cluster.command_at(machine, &["pipe", "home:ssh"]);
        let mut pipe = pipe.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
        let mut said = String::new();
        pipe.stdout.take().expect("a pipe").read_to_string(&mut said).expect("text");
        assert_eq!(said, "goodbye");
        drop(pipe.stdin.take());
        assert!(pipe.wait().expect("it ends").success(), "{machine}");
    }
}

/// `ssh` ends its ProxyCommand with SIGHUP.
#[test]
fn a_service_learns_at_once_that_ssh_has_ended() {
    let cluster = Cluster::start();
    let (told, ended) = channel();
    let port = serve(move |mut stream| {
        stream.write_all(b"x").expect("it is read");
        let mut said = String::new();
        told.send((stream.read_to_string(&mut said).is_ok(), said)).expect("the test waits");
    });
    let _home = cluster.up("home", &["--offer", &format!("ssh={port}")]);
    let _laptop = cluster.up("laptop", &[]);
    for machine in ["laptop", STRANGER] {
        let mut pipe = cluster.command_at(machine, &["pipe", "home:ssh"]);
        let mut pipe = pipe.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
        pipe.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("it is connected");
        pipe.stdin.as_mut().expect("a pipe").write_all(b"goodbye").expect("it reads");
        send_signal(pipe.id(), Signal::SIGHUP);
        drop((pipe.stdin.take(), pipe.stdout.take()));
        assert_eq!(ended.recv_timeout(STEP_TIMEOUT), Ok((true, "goodbye".to_owned())), "{machine}");
        pipe.wait().expect("it ends");
    }
}

/// Closing the window in which `meetpoint forward` runs leaves no connection open on the other machine.
#[test]
fn a_service_learns_at_once_that_a_terminal_was_closed() {
    let cluster = Cluster::start();
    let (told, reads) = channel();
    let port = serve(move |mut stream| {
        for _ in 0..2 {
            // The first byte, and the end.
            let _ = stream.read(&mut [0]);
            told.send(()).expect("the test waits");
        }
    });
    let _home = cluster.up("home", &["--offer", &format!("ssh={port}")]);
    let forward = cluster.command(&["forward", "home:ssh", "0"]);
    let mut terminal = Command::new("script");
    terminal.envs(forward.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let line = format!("{} forward home:ssh 0", meetpoint().display());
    terminal.args(["--quiet", "--flush", "--command", &line, "/dev/null"]);
    let mut terminal = Process::spawn("forward", &mut terminal).expect("it starts");
    let addr = |line: &str| line.trim().strip_suffix(" leads to home:ssh")?.parse::<SocketAddr>().ok();
    let addr =
        terminal.expect_line("its address", STEP_TIMEOUT, addr).unwrap_or_else(|error| panic!("{error}"));
    let mut stream = TcpStream::connect(addr).expect("it listens");
    stream.write_all(b"x").expect("it reads");
    reads.recv_timeout(STEP_TIMEOUT).expect("it is connected");
    terminal.kill().expect("SIGKILL");
    reads.recv_timeout(STEP_TIMEOUT).expect("the service sees the end");
}

/// A web server refuses an upload, and closes while it is still sent.
#[test]
fn an_early_answer_arrives_though_the_upload_was_not_read() {
    let cluster = Cluster::start();
    let port = serve(|mut stream| {
        stream.read_exact(&mut [0; 1_000]).expect("the beginning");
        stream.write_all(b"HTTP/1.1 413 Too Large\r\n\r\n").expect("it is read");
    });
    let _home = cluster.up("home", &["--offer", &format!("web={port}")]);
    let (_forward, addr) = cluster.forward("home:web");
    for (upload_len, attempt) in
        [30_000, 2_000_000].into_iter().flat_map(|len| (0..ATTEMPTS).map(move |n| (len, n)))
    {
        let mut stream = TcpStream::connect(addr).expect("it listens");
        // The program sees an error while it sends, or afterwards.
        let _ = stream.write_all(&vec![1; upload_len]);
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.starts_with("HTTP/1.1 413"), "{upload_len} bytes, attempt {attempt}: {answer:?}");
    }
}

/// More than the 256 streams of one connection between two nodes: event streams of many browser tabs, for example.
#[test]
fn hundreds_of_connections_are_open_at_a_time() {
    let cluster = Cluster::start();
    let port = serve(|mut stream| {
        stream.write_all(b"x").expect("it is read");
        let _ = stream.read(&mut [0]);
    });
    let _home = cluster.up("home", &["--offer", &format!("events={port}")]);
    let (_forward, addr) = cluster.forward("home:events");
    let open = |number| {
        let mut stream = TcpStream::connect(addr).expect("it listens");
        stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
        stream.read_exact(&mut [0]).unwrap_or_else(|error| panic!("connection {number}: {error}"));
        stream
    };
    let streams: Vec<TcpStream> = (0..600).map(open).collect();
    assert_eq!(streams.len(), 600);
}

/// Films that are paused in a browser, for example. Their QUIC windows alone would exceed the budget.
#[test]
fn downloads_that_nobody_reads_hold_up_no_others() {
    let cluster = Cluster::start();
    let sent = Arc::new(AtomicUsize::new(0));
    let count = sent.clone();
    let film = serve(move |mut stream| {
        while stream.write_all(&vec![1; 50_000]).is_ok() {
            count.fetch_add(50_000, Relaxed);
        }
    });
    let _home = cluster.up("home", &["--offer", &format!("film={film},back={}", serve(backwards))]);
    let mut command = cluster.command(&["forward", "home:film", "0", "home:back", "0"]);
    let mut forward = Process::spawn("forward", &mut command).expect("it starts");
    let mut listens = |target: &str| {
        let addr = |line: &str| line.strip_suffix(&format!(" leads to {target}"))?.parse::<SocketAddr>().ok();
        forward.expect_line(target, STEP_TIMEOUT, addr).unwrap_or_else(|error| panic!("{error}"))
    };
    let (film, back) = (listens("home:film"), listens("home:back"));
    let _paused: Vec<TcpStream> = (0..70).map(|_| TcpStream::connect(film).expect("it listens")).collect();
    let mut before = 0;
    while before == 0 || before != sent.load(Relaxed) {
        before = sent.load(Relaxed);
        std::thread::sleep(Duration::from_millis(300));
    }
    assert_eq!(ask(back, "go on"), "no og");
}

#[test]
fn data_sent_before_a_crash_arrives_before_the_error() {
    let cluster = Cluster::start();
    let port = serve(|mut stream| {
        stream.read_to_end(&mut Vec::new()).expect("a request");
        stream.write_all(&vec![1; 20_000]).expect("it is read");
        reset(&stream);
    });
    let _home = cluster.up("home", &["--offer", &format!("half={port}")]);
    let (_forward, addr) = cluster.forward("home:half");
    for attempt in 0..ATTEMPTS {
        let mut stream = TcpStream::connect(addr).expect("it listens");
        stream.shutdown(Shutdown::Write).expect("half of it");
        let mut answer = Vec::new();
        let error = stream.read_to_end(&mut answer).expect_err("that is no regular end");
        assert_eq!((answer.len(), error.kind()), (20_000, ErrorKind::ConnectionReset), "attempt {attempt}");
    }
}
