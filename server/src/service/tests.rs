//! Helpers for the tests of the use cases, with a real registry and a fixed time.

mod approval;
mod passes;
mod registered;
mod relay_days;
mod relay_secrets;
mod rename;
mod rights;

use std::sync::Arc;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_broker::{AdmissionProof, AdmitRequest, ConnId, SecretProof, TokenProof};
use meetpoint_proto::access::Attributes;
use meetpoint_proto::id::{Fingerprint, Nonce, ResumeToken};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{Challenge, FrameDigest, Hello, PROTOCOL_VERSION, Profile, REVISION};
use meetpoint_proto::{
    ClusterNetwork, ClusterSecret, Code, JoinToken, NodeId, PresenceId, PublicKey, SeedName, TokenScope,
};
use sqlx::AssertSqlSafe;
use tempfile::TempDir;
use tokio_util::task::TaskTracker;

use super::admit::RESUME_LIFETIME_MS;
use super::*;
use crate::config::data_dir::DataDir;
use crate::config::data_dir::files;
use crate::service::broker_channel;
use crate::store::test_replicas::CheckedReplicas;
use crate::store::tokens::TokenKind;
use crate::store::{StoreError, newest_schema, nodes, older_schema};
use crate::types::seed_host::Judged;

const NEW_TOKEN: NewToken = NewToken {
    label: String::new(),
    scope: TokenScope::Node,
    kind: TokenKind::Plain,
    names: None,
    expires_ms: None,
    max_uses: None,
    came_by: None,
    attributes: Attributes { owner: None, tags: Vec::new() },
};
pub(crate) const CLUSTER: &str = DEFAULT_CLUSTER;
pub(crate) const NOW: UnixMs = UnixMs(1_800_000_000_000);

/// Opens the service on this registry. Without `broker`, the broker's channel has no receiver.
pub(crate) async fn open(store: Store, data: Arc<DataDir>, broker: Option<BrokerHandle>) -> Service {
    let broker = broker.unwrap_or_else(|| broker_channel::channel().0);
    let context = ServiceContext {
        is_leaderless: false,
        foreign_kind: ClusterNetwork::Dynamic,
        data,
        broker,
        stun: Vec::new(),
        open_join: false,
        configured_origins: Vec::new(),
        configured_seeds: ConfiguredSeeds::Listed(Vec::new()),
        relay_users: Users::default(),
        credential_grace: Duration::ZERO,
    };
    Service::open(store, NOW, context, &TaskTracker::new()).await.unwrap()
}

/// Simulates a start on the registry in `dir`. Also returns the given seeds that had been deleted and came back.
pub(crate) async fn start(
    dir: &TempDir,
    kind: ClusterNetwork,
    given: Vec<Judged>,
) -> (Service, Vec<SeedName>) {
    let file = dir.path().join(files::REGISTRY);
    // So every test also shows that another server would have the same registry.
    let replicas = CheckedReplicas::of(&file).await;
    let (store, _) = Store::open(&file, &TaskTracker::new(), Some(replicas)).await.unwrap();
    let name = CLUSTER.parse().unwrap();
    let established =
        establish_cluster(&store, NOW, name, kind, [1; 32], ConfiguredSeeds::Listed(given)).await.unwrap();
    older_schema::set_common_schema(&store, newest_schema()).await.unwrap();
    // Each start gets its own data directory, because the previous one may still be locked.
    let data = tempfile::tempdir_in(dir.path()).unwrap().keep();
    (open(store, Arc::new(DataDir::open(&data).unwrap()), None).await, established.returned)
}

pub(crate) fn judged(text: &str, is_public: bool) -> Judged {
    Judged { seed: text.parse().unwrap(), is_public, declared: None }
}

pub(crate) async fn service(effective: EffectiveNetwork) -> (Service, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let given = match effective {
        EffectiveNetwork::Public => vec![judged("first@20.0.0.1:80", true)],
        EffectiveNetwork::Private => Vec::new(),
    };
    (start(&dir, ClusterNetwork::Dynamic, given).await.0, dir)
}

pub(super) async fn token(service: &Service, expires_ms: Option<i64>, max_uses: Option<i64>) -> JoinToken {
    let new = NewToken { expires_ms, max_uses, ..NEW_TOKEN };
    service.create_token(NOW, &Actor::SERVER, CLUSTER, new, Fingerprint::from_bytes([3; 32])).await.unwrap().1
}

pub(super) fn request(key: u8, name: &str, token: &JoinToken) -> AdmitRequest {
    let key = SigningKey::from_bytes(&[key; 32]);
    let hello = Hello {
        protocol: PROTOCOL_VERSION,
        cluster: CLUSTER.to_owned(),
        name: name.to_owned(),
        node_id: NodeId::from(&key),
        nonce: Nonce::from_bytes([4; 32]),
        token: Some(token.id()),
        declared: None,
        node_addr: None,
        local_ip: [10, 0, 0, 1].into(),
        expect: None,
        ephemeral: false,
        version: "test".to_owned(),
        secrets: Vec::new(),
        resume: None,
        certificate: None,
        profile: Profile::default(),
        revision: REVISION,
        instance: None,
        renamable: false,
        pass: None,
        page: false,
        digest: FrameDigest::default(),
    };
    let challenge = Challenge::new(Nonce::from_bytes([5; 32]), PublicKey::from_bytes([6; 32]), None);
    let transcript = Transcript::new(&hello, &challenge);
    let signature = transcript.sign(Domain::Admission, &token.signing_key());
    AdmitRequest {
        conn: ConnId(1),
        presence: PresenceId::from_bytes([7; 16]),
        cluster: CLUSTER.parse().unwrap(),
        node: hello.node_id,
        name: name.parse().unwrap(),
        ephemeral: false,
        renamable: false,
        declared: None,
        class: None,
        source: [10, 0, 0, 1].into(),
        version: hello.version,
        profile: Profile::default(),
        admission: Some(AdmissionProof {
            transcript,
            resume: None,
            token: Some(TokenProof { token: token.id(), signature }),
            secrets: Vec::new(),
        }),
        visitor_until_unix_s: None,
        name_holder: None,
        pass: None,
        is_resumed: false,
    }
}

async fn code(service: &Service, now: UnixMs, request: AdmitRequest) -> Result<(), (Code, String)> {
    service.admit(now, request).await.map(drop).map_err(|error| (error.code(), error.to_string()))
}

async fn join(service: &Service, now: UnixMs, request: AdmitRequest) -> Result<Admission, ServiceError> {
    service.admit(now, request).await
}

/// The join request of a node that has only its resume token.
fn returns(key: u8, name: &str, session: ResumeToken) -> AdmitRequest {
    let mut request = request(key, name, &"not-shown-to-anybody".parse().unwrap());
    let claims = request.admission.as_mut().unwrap();
    (claims.token, claims.resume) = (None, Some(session));
    request
}

/// The join request of a node that has only its key.
fn bare(key: u8, name: &str) -> AdmitRequest {
    AdmitRequest { admission: None, ..request(key, name, &"not-shown-to-anybody".parse().unwrap()) }
}

/// The join request of a node with these secrets. With `lies`, the first one is proven with a wrong key.
fn shows(key: u8, name: &str, secrets: &[&ClusterSecret], lies: bool) -> AdmitRequest {
    let mut request = request(key, name, &"not-shown-to-anybody".parse().unwrap());
    let cluster = CLUSTER.parse().unwrap();
    let claims = request.admission.as_mut().unwrap();
    claims.token = None;
    let proof = |secret: &&ClusterSecret| {
        let mac_key = if lies { ClusterSecret::from_bytes([9; 32]) } else { (*secret).clone() }.key(&cluster);
        SecretProof { secret: secret.id(&cluster), mac: claims.transcript.mac(&mac_key) }
    };
    claims.secrets = secrets.iter().map(proof).collect();
    request
}
