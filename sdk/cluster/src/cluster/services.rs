//! Calls of services, and services that this member offers.

use std::convert::Infallible;
use std::fmt::Display;

use bytes::Bytes;
use meetpoint_cluster_machine::Strategy;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Cluster;
use crate::messages::{Received, RequestError, from_bytes, to_bytes};
use crate::services::{Call, CallError, OfferError, OfferedService, Offering, ServiceCounters};

/// Calls of one service that a member handles at the same time, unless the program sets another limit.
const MAX_CALLS: usize = 100;
/// The default call rate above which a key is spread over more members.
const HOT_CALLS_PER_SECOND: u32 = 1_000;

impl Cluster {
    /// Calls a service: sends the payload to one of the members that offer it, and gives the answer. Another member is asked if the
    /// first one surely has not handled the call.
    ///
    /// # Errors
    /// [`CallError`].
    pub async fn call(&self, service: &str, payload: impl Into<Bytes>) -> Result<Bytes, CallError> {
        self.call_with(Call::new(service, payload)).await
    }

    /// Makes a call that has a key or a deadline, or may be handled twice.
    ///
    /// # Errors
    /// [`CallError`].
    pub async fn call_with(&self, call: Call) -> Result<Bytes, CallError> {
        self.0.services.call(self.core(), &call).await
    }

    /// Calls a service with a request and an answer that serde encodes. The service's handler reads it by
    /// [`Received::decode`](crate::Received::decode), or is one of [`Service::serve_as`](crate::Service::serve_as).
    ///
    /// # Errors
    /// [`CallError`].
    pub async fn call_as<Request: Serialize + ?Sized, Response: DeserializeOwned>(
        &self,
        service: &str,
        question: &Request,
    ) -> Result<Response, CallError> {
        let answer = self.call_with(Call::encode(service, question)?).await?;
        Ok(from_bytes(&answer).map_err(RequestError::from)?)
    }

    /// Sets how this member picks the target of a call, for all services.
    pub fn set_routing_strategy(&self, strategy: Strategy) {
        self.0.services.set_strategy(strategy);
    }

    /// Counters of this member's calls.
    #[must_use]
    pub fn service_counters(&self) -> ServiceCounters {
        self.0.services.counters()
    }

    /// Offers a service to all members, this one included.
    pub fn service(&self, name: &str) -> Service {
        let offering = Offering { name: name.to_owned(), limit: MAX_CALLS, hot: HOT_CALLS_PER_SECOND };
        Service { cluster: self.clone(), offering }
    }

    /// The services that this member offers.
    #[must_use]
    pub fn offered_services(&self) -> Vec<OfferedService> {
        self.0.services.offered()
    }
}

/// A service that this member is going to offer. Made by [`Cluster::service`].
#[derive(Debug)]
#[must_use = "the service is not available until you call `serve`"]
pub struct Service {
    cluster: Cluster,
    offering: Offering,
}

impl Service {
    /// The maximum number of concurrent calls; 100 if not set. Further calls are refused at once, and their callers ask another member.
    pub fn limit(mut self, calls: usize) -> Self {
        self.offering.limit = calls.max(1);
        self
    }

    /// Sets the calls per second, averaged over a minute, above which a [key](crate::Call::key) is spread over more members:
    /// 1,000 if not set. [`Event::Hotspot`](crate::Event::Hotspot) reports such a key.
    pub fn hot_above(mut self, calls_per_second: u32) -> Self {
        self.offering.hot = calls_per_second;
        self
    }

    /// Runs a handler for calls as long as this member runs. The handler returns the answer. It is cancelled when nobody waits for the
    /// answer any more.
    ///
    /// # Errors
    /// [`OfferError`]; then nothing is offered.
    pub async fn serve<F, Done, Reply>(self, handler: F) -> Result<(), OfferError>
    where
        F: Fn(Received) -> Done + Send + Sync + 'static,
        Done: Future<Output = Reply> + Send + 'static,
        Reply: Into<Bytes>,
    {
        self.try_serve(move |call| {
            let handled = handler(call);
            async move { Ok::<Reply, Infallible>(handled.await) }
        })
        .await
    }

    /// Runs a handler whose question and answer are values that serde encodes, for callers that use [`Cluster::call_as`].
    ///
    /// # Errors
    /// [`OfferError`]; then nothing is offered.
    pub async fn serve_as<F, Done, Request, Response, Error>(self, handler: F) -> Result<(), OfferError>
    where
        F: Fn(Request) -> Done + Send + Sync + 'static,
        Done: Future<Output = Result<Response, Error>> + Send + 'static,
        Request: DeserializeOwned,
        Response: Serialize,
        Error: Display,
    {
        self.try_serve(move |call| {
            let handled = call.decode().map(&handler);
            async move {
                let answer = handled.map_err(|error| error.to_string())?.await;
                to_bytes(&answer.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
            }
        })
        .await
    }

    /// Runs a handler that can fail. The caller gets the text of its error, as [`RequestError::Failed`](crate::RequestError::Failed), and
    /// no other member is asked.
    ///
    /// # Errors
    /// [`OfferError`]; then nothing is offered.
    pub async fn try_serve<F, Done, Reply, Error>(self, handler: F) -> Result<(), OfferError>
    where
        F: Fn(Received) -> Done + Send + Sync + 'static,
        Done: Future<Output = Result<Reply, Error>> + Send + 'static,
        Reply: Into<Bytes>,
        Error: Display,
    {
        let Self { cluster, offering } = self;
        cluster.0.services.serve(cluster.core(), offering, handler).await
    }
}
