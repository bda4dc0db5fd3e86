//! Many writers of one log, each with one open append: as fast as appends are acknowledged, or by a schedule.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::SERVERS;
use super::servers::{Connection, Cpu, Servers};
use crate::HarnessError;
use crate::histogram::Histogram;
use crate::workload::{Figure, figure};

const LOG: &str = "appends";

pub(super) struct Writers<'a> {
    servers: &'a Servers,
    connections: Vec<Arc<Connection>>,
    acknowledged: u64,
}

/// The appends of one measurement.
pub(super) struct Appends {
    latencies: Histogram,
    elapsed: Duration,
    cpu: Cpu,
}

impl Appends {
    pub(super) fn per_s(&self) -> f64 {
        self.latencies.total() as f64 / self.elapsed.as_secs_f64()
    }

    pub(super) fn figures(&self) -> Vec<Figure> {
        let millis = |share| self.latencies.quantile(share, 0).unwrap_or_default().as_secs_f64() * 1e3;
        let micros_each = |cpu: Duration| cpu.as_secs_f64() * 1e6 / self.latencies.total() as f64;
        vec![
            figure("appends/s", self.per_s(), 0),
            figure("p50 ms", millis(0.5), 1),
            figure("p99 ms", millis(0.99), 1),
            figure("CPU us each, all servers", micros_each(self.cpu.servers), 0),
            figure("CPU us each, writers", micros_each(self.cpu.clients), 0),
        ]
    }
}

impl<'a> Writers<'a> {
    pub(super) async fn connect(servers: &'a Servers, count: u32) -> Result<Self, HarnessError> {
        let mut connections = Vec::new();
        for writer in 0..count as usize {
            connections.push(Arc::new(servers.connect(writer % SERVERS, LOG).await?));
        }
        Ok(Self { servers, connections, acknowledged: 0 })
    }

    /// A closed loop: each writer appends as soon as its last append is acknowledged.
    pub(super) async fn at_full_speed(&mut self, span: Duration) -> Result<Appends, HarnessError> {
        self.measure(span, None).await
    }

    /// An open loop: appends are due at even intervals, and the writers take turns. A latency counts from the time at which the append was
    /// due, so it includes the wait for the writer's last one, and up to a millisecond of the timer.
    pub(super) async fn at_rate(&mut self, per_s: f64, span: Duration) -> Result<Appends, HarnessError> {
        self.measure(span, Some(Duration::from_secs_f64(1.0 / per_s))).await
    }

    async fn measure(&mut self, span: Duration, interval: Option<Duration>) -> Result<Appends, HarnessError> {
        let (began, count) = (Instant::now(), self.connections.len() as u32);
        let all = async {
            let mut writers = JoinSet::new();
            for (writer, connection) in (0..).zip(&self.connections) {
                let connection = connection.clone();
                let payload = self.servers.payload.clone();
                let due = move |turn: u32| {
                    interval.map_or_else(Instant::now, |interval| began + interval * (turn * count + writer))
                };
                writers.spawn(async move {
                    let mut latencies = Vec::new();
                    for due in (0..).map(due).take_while(|due| *due < began + span) {
                        if due > Instant::now() {
                            sleep_until(due).await;
                        }
                        connection.log.enqueue(payload.clone()).await?.await?;
                        latencies.push(due.elapsed());
                    }
                    Ok::<_, HarnessError>(latencies)
                });
            }
            let mut latencies = Histogram::default();
            while let Some(writer) = writers.join_next().await {
                writer??.into_iter().for_each(|latency| latencies.record(latency));
            }
            Ok(latencies)
        };
        let (latencies, cpu) = self.servers.metered(all).await?;
        self.acknowledged += latencies.total();
        Ok(Appends { latencies, elapsed: began.elapsed(), cpu })
    }

    /// Fails unless the log has as many entries as were acknowledged.
    pub(super) async fn check_length(&self) -> Result<(), HarnessError> {
        let length = self.connections[0].log.info().await?.entries;
        if length == self.acknowledged {
            return Ok(());
        }
        Err(HarnessError::Unexpected(format!(
            "the servers acknowledged {} entries, but the log contains {length}",
            self.acknowledged
        )))
    }
}
