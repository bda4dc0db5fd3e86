//! Registers nodes that only use HTTP and never open a control connection.

use std::sync::Arc;

use meetpoint_broker::AdmitRequest;
use meetpoint_proto::directory::Voucher;
use meetpoint_proto::id::ResumeToken;
use serde_json::json;

use super::admission_state::Right;
use super::admit::{RESUME_LIFETIME_MS, resume_hash};
use super::audit::{Action, Actor, record};
use super::joins::{self, Applicant};
use super::{Service, ServiceError};
use crate::store::nodes::Resume;
use crate::types::token_fault::TokenFault;
use crate::util::clock::UnixMs;
use crate::util::random;

/// The initiator of a node's registration.
#[derive(Debug)]
pub(crate) enum Registrant {
    /// The node itself, by its right to join. An open cluster needs none.
    Node(Option<Voucher>),
    /// An operator.
    Operator(Actor),
}

impl Service {
    /// Registers a node under the rules of a join. It gets no resume token: its key is enough for all that it can do.
    pub(crate) async fn register(
        &self,
        now: UnixMs,
        request: AdmitRequest,
        by: Registrant,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(request.cluster.as_str())?;
        let right = match &by {
            Registrant::Operator(_) => Right::Operator,
            Registrant::Node(None) if cluster.open_join => Right::Open,
            Registrant::Node(None) => return Err(ServiceError::BadToken(TokenFault::Missing)),
            Registrant::Node(Some(voucher)) => {
                let key = self.token_keys.get(&self.store, cluster.id, voucher.token).await?;
                let key = key.ok_or(ServiceError::BadToken(TokenFault::Unknown(voucher.token)))?;
                if !voucher.is_for(&key, &request.cluster, &request.node, &request.name) {
                    return Err(ServiceError::BadToken(TokenFault::WrongSignature));
                }
                Right::Token(voucher.token)
            }
        };
        let hash = resume_hash(&ResumeToken::from_bytes(random::bytes()?));
        let resume = Resume { hash, expires_ms: now.0.saturating_add(RESUME_LIFETIME_MS) };
        let applicant = Applicant { request: Arc::new(request), right, pass: None, resume, now };
        match by {
            Registrant::Node(_) => self.join_or_wait(cluster.id, applicant).await.map(drop),
            Registrant::Operator(actor) => self.register_by(actor, applicant).await,
        }
    }

    async fn register_by(&self, actor: Actor, applicant: Applicant) -> Result<(), ServiceError> {
        let cluster = self.cluster(applicant.request.cluster.as_str())?.id;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                for outcome in joins::admit(tx, cluster, &[&applicant]).await? {
                    outcome?;
                }
                let Applicant { request, now, .. } = applicant;
                let target = format!("{}/{}", request.cluster, request.node);
                let detail = json!({ "name": request.name.as_str() });
                record(tx, now, &actor, Action::NodeRegister, &target, detail).await
            })
        });
        work.await
    }
}
