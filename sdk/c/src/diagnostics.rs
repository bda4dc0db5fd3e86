//! The C API for inspecting nodes and connections: paths, statistics, limits and delivery.

use std::ffi::c_char;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_bindings::{Failure, Kind};
use sdk::{PathInfo, PathKind};

use crate::call::enter;
use crate::connection::Connection;
use crate::error::Status;
use crate::ffi::{Buffer, Out, OwnedText, Text, given};
use crate::node::Node;
use crate::pollable::Pollable;

/// Enough for an IPv6 address with its scope and port, or for a server flag.
const TEXT_SIZE: usize = 64;

/// `meetpoint_path`
#[repr(C)]
struct Path {
    kind: *const c_char,
    remote: [c_char; TEXT_SIZE],
    rtt_us: u64,
    elapsed_us: u64,
}

/// `meetpoint_stats`
#[repr(C)]
struct Stats {
    rtt_us: u64,
    sent_packets: u64,
    lost_packets: u64,
    sent_bytes: u64,
    received_bytes: u64,
    dropped_datagrams: u64,
    relay_limit: [c_char; TEXT_SIZE],
    /// Lets later versions add counters without changing the size.
    reserved: [u64; 8],
}

impl Path {
    fn new(info: &PathInfo) -> Self {
        let kind = match info.kind {
            PathKind::Relayed => c"relayed",
            PathKind::Detour => c"detour",
            _ => c"direct",
        };

        Self {
            kind: kind.as_ptr(),
            remote: inline_text(&info.remote.to_string()),
            rtt_us: microseconds(info.rtt),
            elapsed_us: microseconds(info.elapsed),
        }
    }
}

fn inline_text(text: &str) -> [c_char; TEXT_SIZE] {
    let mut array = [0; TEXT_SIZE];
    // The last byte stays zero.
    for (to, from) in array[..TEXT_SIZE - 1].iter_mut().zip(text.bytes()) {
        *to = c_char::from_ne_bytes([from]);
    }
    array
}

fn microseconds(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_path(
    connection: Option<&Pollable<Connection>>,
    path: Out<'_, Path>,
) -> Status {
    enter(|| {
        let info = *given(connection, "connection")?.connection.path().borrow();
        given(path, "path")?.write(Path::new(&info));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_next_path(
    connection: Option<&Pollable<Connection>>,
    path: Out<'_, Path>,
) -> Status {
    enter(|| {
        let connection = given(connection, "connection")?;
        let out = given(path, "path")?;
        let paths = Arc::clone(&connection.paths);

        let info = connection.run_on(&connection.awaiting_path, |connection| async move {
            let mut paths = paths.lock().await;
            tokio::select! {
                biased;
                error = connection.closed() => Err(error),
                Ok(()) = paths.changed() => Ok(*paths.borrow_and_update()),
            }
        })?;
        out.write(Path::new(&info));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_connection_stats(
    connection: Option<&Pollable<Connection>>,
    out: Out<'_, Stats>,
) -> Status {
    enter(|| {
        let stats = given(connection, "connection")?.connection.stats();

        given(out, "stats")?.write(Stats {
            rtt_us: microseconds(stats.rtt),
            sent_packets: stats.sent_packets,
            lost_packets: stats.lost_packets,
            sent_bytes: stats.sent_bytes,
            received_bytes: stats.received_bytes,
            dropped_datagrams: stats.dropped_datagrams,
            relay_limit: inline_text(stats.relay_limit.map_or("", |limit| limit.flag())),
            reserved: Default::default(),
        });
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_explain(
    node: Option<&Pollable<Node>>,
    peer: Text<'_>,
    text: Out<'_, OwnedText>,
) -> Status {
    enter(|| {
        let explanation = given(node, "node")?.endpoint.node.explain(peer.read("peer")?);
        given(text, "text")?.write(OwnedText::new(explanation));
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_text_free(text: OwnedText) {
    drop(text);
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_check_delivery(node: Option<&Pollable<Node>>) -> Status {
    enter(|| {
        let reports = given(node, "node")?.endpoint.node.undelivered();
        let lines: Vec<String> = reports.iter().map(ToString::to_string).collect();
        if lines.is_empty() { Ok(()) } else { Err(Failure::new(Kind::Connection, lines.join("\n")).into()) }
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_node_limits_reached(
    node: Option<&Pollable<Node>>,
    index: usize,
    name: Buffer<'_>,
    size: usize,
    count: Out<'_, u64>,
) -> Status {
    enter(|| {
        let reached = given(node, "node")?.endpoint.node.limits_reached();
        let out = given(count, "count")?;
        let buffer = name.clear(size)?;

        let (text, times) = reached.get(index).map_or(("", 0), |(limit, times)| (limit.name(), *times));
        if text.len() >= size {
            let message = format!("a buffer of {size} bytes is too small; use MEETPOINT_LIMIT_NAME_SIZE");
            return Err(Failure::new(Kind::Argument, message).into());
        }

        buffer[..text.len()].copy_from_slice(text.as_bytes());
        out.write(times);
        Ok(())
    })
}
