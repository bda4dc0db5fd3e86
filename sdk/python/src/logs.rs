//! The native implementation of `meetpoint.logs`, the client for durable, ordered logs.
//!
//! The `readers` module reads logs, either individually or in a consumer group. The `settings`
//! module converts settings and log state between Python and Rust.

mod readers;
mod settings;

use bytes::Bytes;
use futures_util::future::try_join_all;
use meetpoint::logs::{self, LogError, NewEntry, Refusal};
use meetpoint_bindings::Ending;
use pyo3::prelude::*;

use crate::futures::{Exception, Handle};
pub(crate) use readers::Job;
use settings::GroupSettings;
pub(crate) use settings::{Settings, infos};

impl From<LogError> for Exception {
    fn from(error: LogError) -> Self {
        let (class, numbers) = match &error {
            LogError::Refused(Refusal::Invalid(_) | Refusal::TooLong { .. }) => ("ArgumentError", vec![]),
            LogError::Refused(Refusal::Conflict { next }) => ("Conflict", vec![("next", *next)]),
            LogError::Refused(Refusal::Full(_)) => ("LogFull", vec![]),
            LogError::Refused(Refusal::Unavailable(_)) | LogError::Unavailable(_) => {
                ("LogUnavailable", vec![])
            }
            LogError::Unknown(_) => ("ChangeUnknown", vec![]),
            LogError::Missed { first, last } => ("EntriesMissed", vec![("first", *first), ("last", *last)]),
            LogError::NodeEnded => ("NodeEnded", vec![]),
            _ => ("LogError", vec![]),
        };
        Self { numbers, ..Self::new(class, error) }
    }
}

/// One log.
#[pyclass(frozen)]
pub(crate) struct Log(logs::Log, Ending);

impl Log {
    pub(crate) async fn open(
        logs: logs::Logs,
        ending: Ending,
        name: String,
        settings: Option<Settings>,
    ) -> Result<Self, Exception> {
        let log = match settings {
            Some(settings) => logs.open_with(&name, settings.try_into()?).await?,
            None => logs.open(&name).await?,
        };
        Ok(Self(log, ending))
    }
}

impl Handle for logs::Log {}

#[pymethods]
impl Log {
    fn append<'py>(
        &self,
        py: Python<'py>,
        payload: &[u8],
        key: Option<String>,
        id: Option<String>,
        expect: Option<u64>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let mut entry = NewEntry::new(Bytes::copy_from_slice(payload));
        entry = key.into_iter().fold(entry, NewEntry::key);
        entry = id.into_iter().fold(entry, NewEntry::id);
        entry = expect.into_iter().fold(entry, NewEntry::expect);
        self.0.future(py, |log| async move { Ok(log.append(entry).await?) })
    }

    /// A future of the entries' numbers. They are sent in order, without waiting for each.
    fn append_all<'py>(&self, py: Python<'py>, payloads: Vec<Vec<u8>>) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move {
            let mut outcomes = Vec::with_capacity(payloads.len());
            for payload in payloads {
                outcomes.push(log.enqueue(payload).await?);
            }
            Ok(try_join_all(outcomes).await?.iter().map(|appended| appended.number).collect::<Vec<_>>())
        })
    }

    /// A future of the entries from a number on, or of the new ones.
    fn read<'py>(&self, py: Python<'py>, first: Option<u64>, follow: bool) -> PyResult<Bound<'py, PyAny>> {
        let ending = self.1.clone();
        self.0.future(py, |log| async move {
            let reader = match first {
                Some(number) => log.read_from(number).await?,
                None => log.read_new().await?,
            };
            Ok(readers::batches(reader, follow, ending))
        })
    }

    /// A future of the jobs of a new reader in this group.
    fn group<'py>(
        &self,
        py: Python<'py>,
        name: String,
        settings: Option<GroupSettings>,
        prefetch: u32,
    ) -> PyResult<Bound<'py, PyAny>> {
        let ending = self.1.clone();
        self.0.future(py, |log| async move {
            let group = match settings {
                Some(settings) => log.group_with(&name, settings.try_into()?).await?,
                None => log.group(&name).await?,
            };
            Ok(readers::jobs(group.prefetch(prefetch), ending))
        })
    }

    /// A future of the log's state, as JSON.
    fn info<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move { Ok(settings::info(&log.info().await?).to_string()) })
    }

    fn configure<'py>(&self, py: Python<'py>, settings: Settings) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move { Ok(log.configure(settings.try_into()?).await?) })
    }

    fn trim_before<'py>(&self, py: Python<'py>, number: u64) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move { Ok(log.trim_before(number).await?) })
    }

    fn delete<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move { Ok(log.delete().await?) })
    }

    fn delete_group<'py>(&self, py: Python<'py>, group: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move { Ok(log.delete_group(&group).await?) })
    }

    /// A future of the number, the failures and the last reason of each dead letter.
    fn dead_letters<'py>(&self, py: Python<'py>, group: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move {
            let entries = log.dead_letters(&group).await?.into_iter();
            Ok(entries.map(|entry| (entry.number, entry.failures, entry.reason)).collect::<Vec<_>>())
        })
    }

    fn retry<'py>(&self, py: Python<'py>, group: String, number: Option<u64>) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move { Ok(log.retry(&group, number).await?) })
    }

    fn dismiss<'py>(
        &self,
        py: Python<'py>,
        group: String,
        number: Option<u64>,
    ) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |log| async move { Ok(log.dismiss(&group, number).await?) })
    }
}
