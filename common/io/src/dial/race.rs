//! Races TCP connection attempts to a host's addresses and returns the first that succeeds.
//!
//! This is a simplified version of Happy Eyeballs (RFC 8305). If IPv6 is broken, the connection is
//! delayed by only 250 ms instead of a full timeout.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::net::TcpStream;
use tokio::time::sleep;

/// Head start of an address over the next (RFC 8305, section 8).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The addresses, families alternating from that of the first (RFC 8305, section 4), none twice.
pub fn interleave(addresses: impl IntoIterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut unique: Vec<SocketAddr> = Vec::new();
    for address in addresses {
        if !unique.contains(&address) {
            unique.push(address);
        }
    }
    let first_is_v6 = unique.first().is_some_and(SocketAddr::is_ipv6);
    let (same, other): (VecDeque<_>, VecDeque<_>) =
        unique.into_iter().partition(|address| address.is_ipv6() == first_is_v6);
    let mut queues = [same, other];
    let mut ordered = Vec::new();
    while queues.iter().any(|queue| !queue.is_empty()) {
        ordered.extend(queues.iter_mut().filter_map(VecDeque::pop_front));
    }
    ordered
}

/// The first connection that is made. When an address fails, the next one is tried at once. The other attempts end with
/// this call.
///
/// # Errors
/// Once every address has failed: a refusal if there was one, because it says more than a missing route; else the last failure.
pub async fn first<F>(addresses: &[SocketAddr], connect: impl Fn(SocketAddr) -> F) -> io::Result<TcpStream>
where
    F: Future<Output = io::Result<TcpStream>>,
{
    // No tasks are spawned, so concurrent calls connect in the order in which they began.
    let mut attempts = FuturesUnordered::new();
    let mut waiting = addresses.iter().copied();
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    loop {
        let started = waiting.next().map(|address| attempts.push(connect(address)));
        tokio::select! {
            ended = attempts.next() => match ended {
                Some(Ok(stream)) => return Ok(stream),
                Some(_) if failure.kind() == io::ErrorKind::ConnectionRefused => {}
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = sleep(ATTEMPT_DELAY), if started.is_some() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn families_alternate() {
        let cases = [
            ("", ""),
            ("1.1.1.1:1", "1.1.1.1:1"),
            ("[::1]:1 [::2]:1 1.1.1.1:1", "[::1]:1 1.1.1.1:1 [::2]:1"),
            ("1.1.1.1:1 1.1.1.2:1 1.1.1.3:1 [::1]:1", "1.1.1.1:1 [::1]:1 1.1.1.2:1 1.1.1.3:1"),
            ("1.1.1.1:1 1.1.1.1:1 [::1]:1 [::1]:1", "1.1.1.1:1 [::1]:1"),
        ];
        for (given, expect) in cases {
            let given = given.split_whitespace().map(|text| text.parse().unwrap());
            let ordered: Vec<_> = interleave(given).iter().map(ToString::to_string).collect();
            assert_eq!(ordered.join(" "), expect);
        }
    }

    #[tokio::test]
    #[allow(clippy::disallowed_methods, reason = "no node takes part")]
    async fn a_dead_address_does_not_hide_a_live_one() {
        let live = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dead = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let live = live.local_addr().unwrap();
        for addresses in [vec![live], vec![dead, live], vec![dead, dead, live, dead]] {
            let stream = first(&addresses, TcpStream::connect).await.unwrap();
            assert_eq!(stream.peer_addr().unwrap(), live, "{addresses:?}");
        }
        for (addresses, expect) in [
            (vec![dead, dead], io::ErrorKind::ConnectionRefused),
            (Vec::new(), io::ErrorKind::AddrNotAvailable),
        ] {
            assert_eq!(first(&addresses, TcpStream::connect).await.unwrap_err().kind(), expect);
        }
    }
}
