//! Measures several servers in turn, round by round, so that changes on the machine affect all of them alike.

mod nodes;

use super::HarnessError;
use super::servers::{Contestant, Kind, MeasuredServer};
use super::workload::{Figure, Settings, Workload, measure};

/// One server's results in all rounds of one workload.
#[derive(Debug, Clone)]
pub struct Series {
    pub name: String,
    pub rounds: Vec<Vec<Figure>>,
}

/// Measures one workload. The first server sets the rate of [`Workload::Latency`] for all in each round.
/// `say` is told of each measurement.
pub fn compare(
    workload: Workload,
    contestants: &[Contestant],
    rounds: usize,
    settings: &Settings,
    say: &mut dyn FnMut(usize, &str, &[Figure]),
) -> Result<Vec<Series>, HarnessError> {
    let suited = contestants.iter().filter(|contestant| contestant.can_run(workload));
    let mut series: Vec<_> = suited
        .map(|contestant| (contestant, Series { name: contestant.name.clone(), rounds: vec![] }))
        .collect();
    for round in 0..rounds {
        let mut settings = *settings;
        for (contestant, series) in &mut series {
            let data = tempfile::tempdir().map_err(HarnessError::io("a directory for the server"))?;
            let figures = if let (Workload::Nodes, Kind::Meetpoint { program, args, .. }) =
                (workload, &contestant.kind)
            {
                nodes::measure(program, args, data.path(), settings.span)?
            } else {
                let server = MeasuredServer::new(contestant, workload, data.path())?;
                if workload == Workload::Latency && settings.per_s.is_none() {
                    let closed = server.run(|target| measure(Workload::Channel, target, &settings))?;
                    settings.per_s = closed.first().map(|trips| trips.value / 2.0);
                }
                server.run(|target| measure(workload, target, &settings))?
            };
            say(round, &series.name, &figures);
            series.rounds.push(figures);
        }
    }
    Ok(series.into_iter().map(|(_, series)| series).collect())
}
