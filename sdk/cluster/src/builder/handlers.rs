//! Handlers that are registered before a member receives its first message.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::Builder;
use crate::cluster::Cluster;
use crate::messages::Received;
use crate::services::OfferError;
use crate::transactions::{Participant, ParticipantError};

type Register = dyn Fn(Cluster) -> BoxFuture<'static, Result<(), OfferError>> + Send + Sync;

/// Registered as soon as the member is made.
#[derive(Clone, Default)]
pub(super) struct Handlers(Vec<Arc<Register>>);

impl fmt::Debug for Handlers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} handlers", self.0.len())
    }
}

impl Handlers {
    pub(super) async fn register(&self, cluster: &Cluster) -> Result<(), OfferError> {
        for register in &self.0 {
            register(cluster.clone()).await?;
        }
        Ok(())
    }
}

impl Builder {
    /// Registers a handler as [`Cluster::serve`] does, but before the first request or message can arrive.
    pub fn serve<F, Done>(self, name: &str, handler: F) -> Self
    where
        F: Fn(Received) -> Done + Send + Sync + 'static,
        Done: Future<Output = ()> + Send + 'static,
    {
        let (name, handler) = (name.to_owned(), Arc::new(handler));
        self.handled(move |cluster| {
            let handler = handler.clone();
            let served = cluster.serve(&name, move |received| handler(received));
            async { Ok(served?) }.boxed()
        })
    }

    /// Offers a service from the beginning, as [`Service::serve`](crate::Service::serve) does.
    pub fn service<F, Done, Reply>(self, name: &str, handler: F) -> Self
    where
        F: Fn(Received) -> Done + Send + Sync + 'static,
        Done: Future<Output = Reply> + Send + 'static,
        Reply: Into<Bytes> + 'static,
    {
        let (name, handler) = (name.to_owned(), Arc::new(handler));
        self.handled(move |cluster| {
            let (service, handler) = (cluster.service(&name), handler.clone());
            service.serve(move |call| handler(call)).boxed()
        })
    }

    /// Takes part in transactions from the beginning, as [`Cluster::participant`] does.
    pub fn participant(self, name: &str, participant: impl Participant) -> Self {
        let (name, participant) = (name.to_owned(), Arc::new(participant));
        self.handled(move |cluster| {
            let (name, participant) = (name.clone(), participant.clone());
            async move {
                let registered = cluster.participant(&name, participant).await;
                registered.map_err(|ParticipantError::InUse(error)| error.into())
            }
            .boxed()
        })
    }

    fn handled(
        mut self,
        register: impl Fn(Cluster) -> BoxFuture<'static, Result<(), OfferError>> + Send + Sync + 'static,
    ) -> Self {
        self.handlers.0.push(Arc::new(register));
        self
    }
}
