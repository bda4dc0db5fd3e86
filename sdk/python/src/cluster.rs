//! Members of a cluster: the native part of `meetpoint.cluster`, on top of the crate `meetpoint-cluster`.
//!
//! * `settings`: how a member starts.
//! * `events`: members and what happens to them, for Python.
//! * `reply`: how a program in Python answers other members. `participant`: its part of transactions.
//! * `ending`: why a member has shut down.
//! * `errors`: the exceptions that stand for errors of this layer.

mod ending;
mod errors;
mod events;
mod participant;
mod reply;
mod settings;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meetpoint_bindings::{self as bindings, runtime};
use meetpoint_cluster::{Call, Details, Ending, Message, Received, Strategy};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use serde_json::Value;
use tokio::sync::{Mutex, mpsc};

use crate::arrivals::{Arrivals, arrival};
use crate::futures::{Exception, Handle, Make, exception, future_or_exception};
use crate::lease::Lease;
use crate::node::{Endpoint, duration, exact_duration};
use ending::MemberEnding;
use participant::Participant;

/// Founds a cluster or joins it.
#[pyfunction]
pub(crate) fn start_member(
    py: Python<'_>,
    name: String,
    settings: Vec<(String, String)>,
) -> PyResult<Bound<'_, PyAny>> {
    let builder = settings::builder(name, settings).map_err(|error| exception(py, error))?;
    future_or_exception(py, async move { Ok(Cluster(builder.start().await?)) })
}

/// A member.
#[pyclass(frozen)]
pub(crate) struct Cluster(meetpoint_cluster::Cluster);

fn message(name: &str, payload: &[u8], priority: &str) -> Result<Message, Exception> {
    let priority = serde_json::from_value(Value::from(priority));
    let priority = priority.map_err(|error| Exception::new("ArgumentError", error))?;
    Ok(Message::new(name, Bytes::copy_from_slice(payload)).priority(priority))
}

fn strategy(name: &str) -> Result<Strategy, Exception> {
    match name {
        "adaptive" => Ok(Strategy::Adaptive),
        "round_robin" => Ok(Strategy::RoundRobin),
        "least_connections" => Ok(Strategy::LeastConnections),
        "two_choices" => Ok(Strategy::TwoChoices),
        "weighted" => Ok(Strategy::Weighted),
        "locality" => Ok(Strategy::Locality),
        _ => Err(Exception::new(
            "ArgumentError",
            format_args!(
                "unknown routing strategy {name:?}: expected adaptive, round_robin, least_connections, \
                 two_choices, weighted or locality"
            ),
        )),
    }
}

/// The seconds for which the servers keep a message, and its id.
type Keep = (Option<f64>, Option<String>);

fn kept(message: Message, keep: Keep) -> Result<Message, Exception> {
    match keep {
        (None, None) => Ok(message),
        (None, Some(_)) => Err(Exception::new("ArgumentError", "`id` can only be used together with `keep`")),
        (Some(seconds), id) => Ok(id.into_iter().fold(message.keep(exact_duration(seconds)?), Message::id)),
    }
}

/// Says also why the member was not reached, if that is known.
fn reached<T>(
    cluster: &meetpoint_cluster::Cluster,
    to: &str,
    outcome: Result<T, impl Into<Exception>>,
) -> Result<T, Exception> {
    outcome.map_err(|error| {
        let mut exception = error.into();
        if let Some(why) = cluster.why_unreachable(to) {
            exception.text = format!("{}: {why}", exception.text);
        }
        exception
    })
}

/// Incoming calls for Python's handlers, in the order of their arrival.
fn received(calls: mpsc::UnboundedReceiver<reply::Fields>, ending: MemberEnding) -> Arrivals {
    ending.arrivals(Arc::new(Mutex::new(calls)), async |calls| match calls.lock().await.recv().await {
        Some(call) => arrival(call),
        None => Ok(None),
    })
}

impl Handle for meetpoint_cluster::Cluster {}

#[pymethods]
impl Cluster {
    fn node(&self) -> Endpoint {
        Endpoint(bindings::Endpoint::new(self.0.node().clone()))
    }

    /// All members that are known, as JSON.
    fn members(&self) -> String {
        events::members(&self.0.members())
    }

    fn has_quorum(&self) -> bool {
        self.0.has_quorum()
    }

    fn quorum_rule(&self) -> Option<String> {
        self.0.quorum().map(|status| status.rule.to_string())
    }

    fn set_quorum<'py>(&self, py: Python<'py>, rule: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move { Ok(cluster.set_quorum(rule.parse()?).await?) })
    }

    /// The cluster's events: each has a name, and its fields as JSON.
    fn events(&self) -> Arrivals {
        Arrivals::new(Arc::new(Mutex::new(self.0.watch())), async |events| {
            match events.lock().await.next().await {
                Some(event) => arrival(events::named(&event)),
                None => Ok(None),
            }
        })
    }

    fn stop<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move {
            cluster.stop().await;
            Ok(())
        })
    }

    fn health_check(&self) -> Vec<String> {
        self.0.health_check().iter().map(ToString::to_string).collect()
    }

    fn metrics(&self) -> String {
        self.0.metrics()
    }

    fn serve_health<'py>(&self, py: Python<'py>, address: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move {
            match cluster.serve_health(address.as_str()).await {
                Ok(bound) => Ok(bound.to_string()),
                Err(error) => {
                    Err(Exception::new("StartError", format_args!("failed to listen on {address}: {error}")))
                }
            }
        })
    }

    fn ending_requested<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move {
            Ok(if cluster.ending_requested().await? == Ending::Restart { "restart" } else { "leave" })
        })
    }

    fn rolling_restart<'py>(
        &self,
        py: Python<'py>,
        max_unavailable: usize,
        delay: f64,
        only: Option<&str>,
        patience: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        let mut restart = self.0.rolling_restart().max_unavailable(max_unavailable);
        restart = restart.delay(duration(py, delay)?).patience(duration(py, patience)?);
        if let Some(tag) = only {
            restart = restart.only(tag);
        }

        future_or_exception(py, async move { Ok(restart.run(|_| {}).await?) })
    }

    fn set_routing_strategy(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        self.0.set_routing_strategy(strategy(name).map_err(|error| exception(py, error))?);
        Ok(())
    }

    fn send<'py>(
        &self,
        py: Python<'py>,
        to: String,
        name: &str,
        payload: &[u8],
        priority: &str,
        keep: Keep,
    ) -> PyResult<Bound<'py, PyAny>> {
        let (message, is_kept) = (message(name, payload, priority), keep.0.is_some());
        self.0.future(py, |cluster| async move {
            let sent = cluster.send(&to, kept(message?, keep)?).await;
            if is_kept { Ok(sent?) } else { reached(&cluster, &to, sent) }
        })
    }

    /// A future of the members that were reached, and of the others, each with its exception.
    fn broadcast<'py>(
        &self,
        py: Python<'py>,
        name: &str,
        payload: &[u8],
        priority: &str,
        keep: Keep,
    ) -> PyResult<Bound<'py, PyAny>> {
        let message = message(name, payload, priority);
        self.0.future(py, |cluster| async move {
            let outcome = cluster.broadcast(kept(message?, keep)?).await;
            let failed = outcome.failed.into_iter().map(|(member, error)| (member, Exception::from(error)));
            Ok((outcome.reached, failed.collect::<Vec<_>>()))
        })
    }

    fn request<'py>(
        &self,
        py: Python<'py>,
        to: String,
        name: &str,
        payload: &[u8],
        priority: &str,
        within: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        let message = message(name, payload, priority).map_err(|error| exception(py, error))?;
        let within = duration(py, within)?;
        self.0.future(py, |cluster| async move {
            let answer = cluster.request_within(&to, message, within).await;
            Ok(reached(&cluster, &to, answer)?.to_vec())
        })
    }

    /// Messages and requests of this name. Their senders learn that they were taken when Python has them.
    fn receive(&self, py: Python<'_>, name: &str) -> PyResult<Arrivals> {
        let mailbox = self.0.receive(name).map_err(|error| exception(py, error))?;
        Ok(MemberEnding::new(&self.0).arrivals(Arc::new(Mutex::new(mailbox)), async |mailbox| {
            let held = mailbox.lock().await.next_held().await;
            Ok(held.map(|held| -> Make {
                Box::new(move |py| {
                    let received = held.done();
                    let (call, answer) = reply::hand_over(&received);
                    let runtime = runtime().map_err(|failure| exception(py, failure))?;
                    runtime.spawn(answer.pass_on(received));
                    call.into_py_any(py)
                })
            }))
        }))
    }

    /// Like `receive`, for handlers: a handler is cancelled when nobody waits for its answer any more.
    fn serve(&self, py: Python<'_>, name: &str) -> PyResult<Arrivals> {
        let _context = runtime().map_err(|failure| exception(py, failure))?.enter();
        let (calls, queue) = mpsc::unbounded_channel();
        let served = self.0.serve(name, move |received| {
            let (call, answer) = reply::hand_over(&received);
            // If Python reads no more, the call is dropped here, and its sender is told so.
            let _ = calls.send(call);
            answer.pass_on(received)
        });
        served.map_err(|error| exception(py, error))?;
        Ok(received(queue, MemberEnding::new(&self.0)))
    }

    /// Offers a service: a future of its calls.
    fn service<'py>(&self, py: Python<'py>, name: &str, limit: usize) -> PyResult<Bound<'py, PyAny>> {
        let service = self.0.service(name).limit(limit);
        let ending = MemberEnding::new(&self.0);

        future_or_exception(py, async move {
            let (calls, queue) = mpsc::unbounded_channel();
            let handler = move |received: Received| {
                let (call, answer) = reply::hand_over(&received);
                let _ = calls.send(call);
                answer.given()
            };
            service.try_serve(handler).await?;
            Ok(received(queue, ending))
        })
    }

    fn call<'py>(
        &self,
        py: Python<'py>,
        service: &str,
        payload: &[u8],
        key: Option<&[u8]>,
        repeatable: bool,
        within: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        let within = duration(py, within)?;
        let mut call = Call::new(service, Bytes::copy_from_slice(payload)).within(within);
        if let Some(key) = key {
            call = call.key(Bytes::copy_from_slice(key));
        }
        if repeatable {
            call = call.repeatable();
        }
        self.0.future(py, |cluster| async move { Ok(cluster.call_with(call).await?.to_vec()) })
    }

    fn publish<'py>(&self, py: Python<'py>, topic: String, payload: &[u8]) -> PyResult<Bound<'py, PyAny>> {
        let payload = Bytes::copy_from_slice(payload);
        self.0.future(py, |cluster| async move { Ok(cluster.publish(&topic, payload).await?) })
    }

    /// A future of a topic's messages, each with its sender and payload, and of the missed count.
    fn subscribe<'py>(&self, py: Python<'py>, topic: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move {
            let messages = cluster.subscribe(&topic).await?;
            let missed = MissedCount(messages.missed_count());

            let arrivals =
                MemberEnding::new(&cluster).arrivals(Arc::new(Mutex::new(messages)), async |messages| {
                    match messages.lock().await.next().await {
                        Some(message) => arrival((message.from.to_string(), message.payload.to_vec())),
                        None => Ok(None),
                    }
                });
            Ok((arrivals, missed))
        })
    }

    /// Changes what this member tells of itself, as far as something is given.
    fn describe<'py>(
        &self,
        py: Python<'py>,
        datacenter: Option<String>,
        rack: Option<String>,
        capacity: Option<u32>,
        processes: Option<u32>,
        metadata: Option<BTreeMap<String, String>>,
    ) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move {
            let change = |details: &mut Details| {
                details.datacenter = datacenter.or(details.datacenter.take());
                details.rack = rack.or(details.rack.take());
                details.capacity = capacity.or(details.capacity);
                details.processes = processes.or(details.processes);
                details.metadata = metadata.unwrap_or_else(|| std::mem::take(&mut details.metadata));
            };
            Ok(cluster.describe(change).await?)
        })
    }

    /// A future of a transaction's id. Each part has a member, the name of a participant there, and what that gets.
    fn commit<'py>(
        &self,
        py: Python<'py>,
        parts: Vec<(String, String, Vec<u8>)>,
        within: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        let within = duration(py, within)?;
        self.0.future(py, |cluster| async move {
            let transaction = parts.into_iter().fold(cluster.transaction(), |transaction, part| {
                let (member, participant, payload) = part;
                transaction.add(&member, &participant, payload)
            });
            Ok(transaction.within(within).commit().await?.to_string())
        })
    }

    /// Takes part in transactions: a future of the steps that Python has to do.
    fn participant<'py>(
        &self,
        py: Python<'py>,
        name: String,
        unfinished: Vec<String>,
    ) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move {
            let (steps, queue) = mpsc::unbounded_channel();
            cluster.participant(&name, Participant::new(steps, &unfinished)?).await?;
            Ok(received(queue, MemberEnding::new(&cluster)))
        })
    }

    fn leader<'py>(&self, py: Python<'py>, role: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move { Ok(Lease::new(cluster.leader(&role).await?)) })
    }

    fn session_get<'py>(&self, py: Python<'py>, key: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move { Ok(cluster.sessions().get(&key).await?.map(Vec::from)) })
    }

    /// A future of whether another member has a copy.
    fn session_put<'py>(&self, py: Python<'py>, key: String, state: &[u8]) -> PyResult<Bound<'py, PyAny>> {
        let state = Bytes::copy_from_slice(state);
        self.0.future(py, |cluster| async move { Ok(cluster.sessions().put(&key, state).await?.has_backup) })
    }

    fn session_remove<'py>(&self, py: Python<'py>, key: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move { Ok(cluster.sessions().remove(&key).await?.has_backup) })
    }

    fn state_get(&self, key: &str) -> Option<Vec<u8>> {
        self.0.state().get(key).map(Vec::from)
    }

    fn state_all(&self) -> Vec<(String, Vec<u8>)> {
        self.0.state().all().into_iter().map(|(key, value)| (key, Vec::from(value))).collect()
    }

    fn state_set<'py>(&self, py: Python<'py>, key: String, value: &[u8]) -> PyResult<Bound<'py, PyAny>> {
        let value = Bytes::copy_from_slice(value);
        self.0.future(py, |cluster| async move { Ok(cluster.state().set(&key, value).await?) })
    }

    fn state_delete<'py>(&self, py: Python<'py>, key: String) -> PyResult<Bound<'py, PyAny>> {
        self.0.future(py, |cluster| async move { Ok(cluster.state().delete(&key).await?) })
    }

    /// Changes of the shared state: how many were missed so far, the key, and its value if it was not deleted.
    fn state_changes(&self) -> Arrivals {
        MemberEnding::new(&self.0).arrivals(Arc::new(Mutex::new(self.0.state().changes())), async |changes| {
            let mut changes = changes.lock().await;
            match changes.next().await {
                Some((key, value)) => arrival((changes.missed(), key, value.map(Vec::from))),
                None => Ok(None),
            }
        })
    }
}

/// The number of messages that a subscription has missed.
#[pyclass(frozen)]
pub(crate) struct MissedCount(meetpoint_cluster::MissedCount);

#[pymethods]
impl MissedCount {
    fn get(&self) -> u64 {
        self.0.get()
    }
}
