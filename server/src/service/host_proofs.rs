//! Keeps the data for [host proofs](meetpoint_proto::host_proof).

use std::sync::atomic::Ordering;

use meetpoint_proto::PublicKey;
use meetpoint_proto::host_proof::{HostTrust, MAX_PINS, delegation_message};
use meetpoint_proto::id::Fingerprint;
use tracing::error;

use super::seeds::INVITATION_LABEL;
use super::{Service, ServiceError};
use crate::net::identity::Identity;
use crate::store::host_proofs::{self, Delegation};

/// The first data format whose servers provide host proofs.
pub(super) const HOST_PROOF_SCHEMA: i64 = 27;

impl Service {
    /// Makes the current TLS key delegate to the seed key. The server can then provide proofs to
    /// nodes that have pinned this TLS key, even after it has been replaced.
    pub(crate) async fn delegate(
        &self,
        identity: &Identity,
        seed_key: PublicKey,
    ) -> Result<(), ServiceError> {
        let Some((fingerprint, tls_key, signature)) = identity.sign(&delegation_message(&seed_key)) else {
            error!(
                "failed to sign with the TLS key, so nodes will not accept a proxy in place of this server"
            );
            return Ok(());
        };

        let delegation = Delegation { tls_key, signature };
        let work = self.store.write::<_, ServiceError, _>(move |tx| {
            Box::pin(async move {
                host_proofs::put(tx, &fingerprint, &seed_key, &delegation).await?;
                // An older release may have invited a seed since this server last ran.
                Ok(host_proofs::note_invitations(tx, INVITATION_LABEL).await?)
            })
        });

        self.has_invited_seed.fetch_or(work.await?, Ordering::Relaxed);
        *self.delegated_key.lock() = Some(fingerprint);
        Ok(())
    }

    /// Returns a delegation to the seed key from one of the pinned keys.
    pub(crate) async fn delegation(
        &self,
        pins: &[Fingerprint],
        seed_key: &PublicKey,
    ) -> Result<Option<Delegation>, ServiceError> {
        for pin in pins.iter().take(MAX_PINS) {
            let found = self.store.timed(host_proofs::find(self.store.reads(), pin, seed_key)).await?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Returns whether a remote seed has ever been invited to any cluster.
    pub(crate) fn has_invited_seed(&self) -> bool {
        self.has_invited_seed.load(Ordering::Relaxed)
    }

    /// Returns what members need to know about the hosts of the seeds.
    pub(crate) fn host_trust(&self) -> HostTrust {
        if self.has_invited_seed() {
            HostTrust { required_for: *self.delegated_key.lock(), trusts_seeds: false }
        } else {
            HostTrust { required_for: None, trusts_seeds: true }
        }
    }
}
