//! Python bindings for reading a log, either individually or in a consumer group.
//!
//! Log entries and errors both go through a cancel-safe queue, so canceling a task does not lose
//! either of them.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::FutureExt as _;
use meetpoint::logs::{self, Entry, Group, LogError, Reader};
use meetpoint_bindings::Ending;
use parking_lot::Mutex;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use tokio::sync::Mutex as Turn;

use crate::arrivals::Arrivals;
use crate::futures::{Exception, Make, exception, future_or_exception};
use crate::node::duration;

/// The most entries of a batch. Each batch costs a turn of the event loop, and its conversion holds the loop up.
const MAX_BATCH_ENTRIES: usize = 1_024;
/// A batch takes no further entry once it has this many bytes.
const FULL_BATCH_BYTES: usize = 1 << 20;

/// The fields of `Entry` in Python.
fn fields(entry: &Entry) -> (u64, f64, Option<&str>, &[u8]) {
    let at = entry.at.duration_since(UNIX_EPOCH).unwrap_or_default();
    (entry.number, at.as_secs_f64(), entry.key.as_deref(), &entry.payload)
}

/// Batches: the reader's age, and a list of entries that may end with an exception. An empty list is the end.
pub(super) fn batches(reader: Reader, follow: bool, ending: Ending) -> Arrivals {
    Arrivals::new((Arc::new(Turn::new(reader)), ending), move |(reader, ending)| async move {
        let mut reader = reader.lock().await;
        let batch = batch(&mut reader, follow).await;
        if follow && batch.is_empty() {
            ending.check()?;
        }

        let age = reader.age().map(|age| age.as_secs_f64());
        let make: Make = Box::new(move |py| {
            let items = batch.into_iter().map(|item| match item {
                Ok(entry) => fields(&entry).into_py_any(py),
                Err(error) => Exception::from(error).into_py_any(py),
            });
            (age, items.collect::<PyResult<Vec<_>>>()?).into_py_any(py)
        });
        Ok(Some(make))
    })
}

/// Waits for one result, and adds those that are there already.
async fn batch(reader: &mut Reader, follow: bool) -> Vec<Result<Entry, LogError>> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    let mut result = next(reader, follow).await;
    while let Some(item) = result.take() {
        bytes += item.as_ref().map_or(FULL_BATCH_BYTES, |entry| entry.payload.len());
        batch.push(item);
        if batch.len() < MAX_BATCH_ENTRIES && bytes < FULL_BATCH_BYTES {
            result = next(reader, follow).now_or_never().flatten();
        }
    }
    batch
}

async fn next(reader: &mut Reader, follow: bool) -> Option<Result<Entry, LogError>> {
    let result = if follow { reader.next().await.map(Some) } else { reader.try_next().await };
    match result {
        Err(LogError::NodeEnded) if follow => None,
        result => result.transpose(),
    }
}

/// The fields of `Job` in Python. They end when the node leaves.
pub(super) fn jobs(group: Group, ending: Ending) -> Arrivals {
    Arrivals::new((Arc::new(Turn::new(group)), ending), async |(group, ending)| {
        let job = match group.lock().await.next().await {
            Err(LogError::NodeEnded) => return ending.check().map(|()| None),
            job => job,
        };
        let make: Make = Box::new(move |py| {
            let job = job.map_err(|error| exception(py, error))?;
            let described = (fields(&job), job.failures()).into_py_any(py)?;
            (described, Job(Mutex::new(Some(job)))).into_py_any(py)
        });
        Ok(Some(make))
    })
}

/// The handle by which Python settles a job. Only the first settlement counts, and it is sent even if its future is cancelled.
#[pyclass(frozen)]
pub(crate) struct Job(Mutex<Option<logs::Job>>);

impl Job {
    fn settle<'py, S>(
        &self,
        py: Python<'py>,
        settle: impl FnOnce(logs::Job) -> S,
    ) -> PyResult<Bound<'py, PyAny>>
    where
        S: Future<Output = Result<(), LogError>> + Send + 'static,
    {
        let stored = self.0.lock().take().map(settle);
        future_or_exception(py, async move {
            match stored {
                Some(stored) => Ok(stored.await?),
                None => Ok(()),
            }
        })
    }
}

#[pymethods]
impl Job {
    fn ack<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.settle(py, logs::Job::ack)
    }

    fn fail<'py>(&self, py: Python<'py>, reason: String) -> PyResult<Bound<'py, PyAny>> {
        self.settle(py, |job| job.fail(reason))
    }

    fn retry_after<'py>(&self, py: Python<'py>, delay: f64) -> PyResult<Bound<'py, PyAny>> {
        let delay = duration(py, delay)?;
        self.settle(py, |job| job.retry_after(delay))
    }

    /// Has the entry given out again at once, without waiting for the server.
    fn give_back(&self) {
        if let Some(job) = self.0.lock().take() {
            drop(job.retry_after(Duration::ZERO));
        }
    }
}
