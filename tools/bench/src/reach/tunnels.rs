//! A large transfer through `meetpoint forward` and through `ssh -L`: within one machine, and between two on a veth.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::STEP_TIMEOUT;

use super::{Cost, LOOPBACK, ReachArgs, Setup, broken, cost, print_row, serve};
use crate::{HarnessError, run_command};

/// The ports at which the tunnels listen.
const OUR_TUNNEL: &str = "9021";
const SSH_TUNNEL: &str = "9022";
/// The ends of the veth.
const HOME_IP: &str = "10.77.0.1";
const LAPTOP_IP: &str = "10.77.0.2";

/// Prints rows of Markdown: the round with the median time of each tunnel.
pub(super) fn run(program: &Path, args: &ReachArgs) -> Result<(), HarnessError> {
    for mtu in [None, Some(9_000), Some(1_500)] {
        let mut lab = Lab::new()?;
        let [home, other] = [lab.node(NatKind::PortRestricted)?, lab.node(NatKind::PortRestricted)?];
        let (laptop, home_ip) = match mtu {
            Some(mtu) => connect(&home, &other, mtu).map(|()| (&other, HOME_IP))?,
            None => (&home, LOOPBACK),
        };
        let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
        let server = serve(program, &home, home_ip, folder.path());
        let setup = Setup { program, server: &server, folder: folder.path(), home: &home, laptop, home_ip };
        let port = sink(&home)?;
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..args.rounds {
            ours.push(cost(|| setup.forward(port), || transfer(laptop, OUR_TUNNEL, args.megabytes))?);
            theirs.push(cost(|| setup.ssh_tunnel(port), || transfer(laptop, SSH_TUNNEL, args.megabytes))?);
        }
        let link = mtu.map_or("loopback".to_owned(), |mtu| format!("a veth of 10 Gbit/s, MTU {mtu}"));
        print_row(
            &format!("{} MB over {link}: `forward`, `ssh -L`", args.megabytes),
            [ours, theirs].map(median),
        );
    }
    Ok(())
}

fn median(mut rounds: Vec<Cost>) -> Cost {
    rounds.sort_by_key(|cost| cost.took);
    rounds.swap_remove(rounds.len() / 2)
}

/// Joins two machines by a veth.
fn connect(home: &Host, laptop: &Host, mtu: u16) -> Result<(), HarnessError> {
    let add =
        format!("link add fast mtu {mtu} type veth peer name fast mtu {mtu} netns {}", laptop.namespace());
    run_command(home.command("ip").args(add.split(' ')))?;
    for (host, ip) in [(home, HOME_IP), (laptop, LAPTOP_IP)] {
        let script = format!(
            "ip addr add {ip}/24 dev fast; ip link set fast up; tc qdisc add dev fast root tbf rate 10gbit burst 2mb latency 10ms"
        );
        run_command(host.command("sh").args(["-ec", &script]))?;
    }
    Ok(())
}

impl Setup<'_> {
    fn forward(&self, port: u16) -> Result<Vec<Process>, HarnessError> {
        let up =
            self.start(self.home, &["up", "--name", "home", "--offer", &format!("sink={port}")], "offers")?;
        Ok(vec![up, self.start(self.laptop, &["forward", "home:sink", OUR_TUNNEL], "leads to")?])
    }

    fn ssh_tunnel(&self, port: u16) -> Result<Vec<Process>, HarnessError> {
        let (sshd, mut tunnel) = (self.sshd(), self.laptop.command("ssh"));
        let route = format!("{SSH_TUNNEL}:127.0.0.1:{port}");
        tunnel.args(self.ssh()).args(["-N", "-L", &route, &format!("root@{}", self.home_ip)]);
        let (tunnel, begun) = (Process::spawn("ssh", &mut tunnel).map_err(broken)?, Instant::now());
        while self.laptop.run_in(|| TcpStream::connect(format!("127.0.0.1:{SSH_TUNNEL}")))?.is_err() {
            if begun.elapsed() > STEP_TIMEOUT {
                return Err(HarnessError::Unexpected("ssh does not listen".to_owned()));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(vec![sshd, tunnel])
    }
}

/// Starts a server that discards its input and replies with the number of bytes.
fn sink(home: &Host) -> Result<u16, HarnessError> {
    let listener = home.run_in(|| TcpListener::bind("127.0.0.1:0"))?.map_err(HarnessError::io("a port"))?;
    let port = listener.local_addr().map_err(HarnessError::io("a port"))?.port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            std::thread::spawn(move || {
                let (mut buffer, mut total) = (vec![0; 256 << 10], 0u64);
                while let Ok(count @ 1..) = stream.read(&mut buffer) {
                    total += count as u64;
                }
                // The client may have gone.
                let _ = stream.write_all(&total.to_be_bytes());
            });
        }
    });
    Ok(port)
}

/// Sends `megabytes` to a port, and waits until the other end has them.
fn transfer(from: &Host, port: &str, megabytes: usize) -> Result<Duration, HarnessError> {
    let failed = HarnessError::io("the transfer");
    let send = || {
        let mut stream = TcpStream::connect(format!("127.0.0.1:{port}"))?;
        let (part, begun) = (vec![7; 1_000_000], Instant::now());
        for _ in 0..megabytes {
            stream.write_all(&part)?;
        }
        stream.shutdown(std::net::Shutdown::Write)?;
        let mut total = [0; 8];
        stream.read_exact(&mut total)?;
        assert_eq!(u64::from_be_bytes(total), megabytes as u64 * 1_000_000, "all of it arrives");
        Ok(begun.elapsed())
    };
    from.run_in(send)?.map_err(failed)
}
