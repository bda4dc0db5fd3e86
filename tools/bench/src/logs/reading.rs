//! One reader of a long log, which one writer has filled just before. So the entries are in the page cache as far as they fit.

use std::collections::VecDeque;
use std::time::Instant;

use meetpoint_proto::logs::MAX_OPEN_CHANGES;

use super::servers::{Connection, Servers};
use crate::HarnessError;
use crate::workload::{Figure, figure};

const LOG: &str = "long";

/// Fills a new log, and reads it.
pub(super) async fn measure(servers: &Servers, entries: u64) -> Result<Vec<Figure>, HarnessError> {
    let connection = servers.connect(0, LOG).await?;
    let began = Instant::now();
    fill(servers, &connection, entries).await?;
    let (filling, began) = (began.elapsed().as_secs_f64(), Instant::now());
    let ((), cpu) = servers.metered(connection.read(entries)).await?;
    let (reading, entries) = (began.elapsed().as_secs_f64(), entries as f64);
    Ok(vec![
        figure("entries", entries, 0),
        figure("filled, entries/s", entries / filling, 0),
        figure("read, entries/s", entries / reading, 0),
        figure("read in s", reading, 2),
        figure("CPU s, all servers", cpu.servers.as_secs_f64(), 2),
        figure("CPU s, reader", cpu.clients.as_secs_f64(), 2),
    ])
}

/// Appends with as many open entries as a node may have.
async fn fill(servers: &Servers, connection: &Connection, entries: u64) -> Result<(), HarnessError> {
    let mut open = VecDeque::new();
    for _ in 0..entries {
        open.push_back(connection.log.enqueue(servers.payload.clone()).await?);
        if open.len() == MAX_OPEN_CHANGES
            && let Some(oldest) = open.pop_front()
        {
            oldest.await?;
        }
    }
    for acknowledgement in open {
        acknowledgement.await?;
    }
    Ok(())
}
