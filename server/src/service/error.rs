//! Service layer errors, and their mapping to REST and wire protocol error codes.
//!
//! A rejected request never makes any changes.

use meetpoint_proto::{Code, NamePattern, NodeId, NodeName, SeedAddr, SeedName, TokenScope};
use thiserror::Error;

use crate::addons::absent::MissingFeature;
use crate::config::secrets::SecretsError;
use crate::store::StoreError;
use crate::types::problem_code::ProblemCode;
use crate::types::token_fault::TokenFault;

/// Why a use case was refused.
#[derive(Debug, Error)]
pub(crate) enum ServiceError {
    #[error("cluster not found")]
    UnknownCluster,
    #[error("this is not the cluster's home server")]
    ForeignCluster,
    #[error("this operation is not allowed on the cluster's home server")]
    OwnCluster,
    #[error("a foreign cluster with this name already exists with a different key")]
    ForeignClusterKnown,
    #[error("the maximum number of clusters has been reached")]
    TooManyClusters,
    #[error("a cluster with this name already exists with a different network type")]
    KnownCluster,
    #[error("the cluster still has registered nodes")]
    ClusterInUse,
    #[error("node not found in this cluster")]
    UnknownNode,
    #[error("seed not found in this cluster")]
    UnknownSeed,
    #[error("seed {seed} rejected: {code} ({reason})")]
    SeedRefused {
        seed: Box<SeedAddr>,
        /// The rule's code.
        code: Code,
        reason: String,
    },
    #[error("the registered seeds are incompatible with the cluster's network type: {0}")]
    ClusterRule(Code),
    #[error("the cluster has reached its maximum number of seeds")]
    TooManySeeds,
    #[error("the name {0} is already used by a seed with a different key")]
    SeedNameTaken(SeedName),
    #[error("this address is already used by seed {0}")]
    SeedAddressTaken(SeedName),
    #[error("seed {0} is already approved; only the operator can change its address")]
    SeedApproved(SeedName),
    #[error("invalid registration: it must be signed {0}")]
    BadRegistration(&'static str),
    #[error("a newer registration already exists for this seed")]
    StaleRegistration,
    #[error(
        "the registration timestamp differs from the server clock by {skew_ms} ms (server time: \
         {now_unix_ms})"
    )]
    Skew { skew_ms: i64, now_unix_ms: i64 },
    #[error("join token not found in this cluster")]
    UnknownToken,
    #[error("the cluster has reached its maximum number of nodes or tokens")]
    ClusterFull,
    #[error(
        "the cluster has reached its maximum number of registered nodes; ask the operator to remove \
         inactive nodes (`meetpoint nodes --remove-offline DAYS`) or raise `max_nodes`"
    )]
    TooManyNodes,
    #[error("the join token {0}")]
    BadToken(TokenFault),
    #[error("the join token is only valid for a {0}")]
    TokenScope(TokenScope),
    #[error("the join token only allows names matching {0}")]
    NameNotAllowed(NamePattern),
    #[error(
        "this machine was invited as {0} and cannot use a different name; ask the operator to rename it \
         with `meetpoint nodes rename`"
    )]
    NotOwnName(String),
    #[error("no replacement found; log in on the new machine as {0} first")]
    NoSuccessor(NodeName),
    #[error("this token is an invitation; use it with `meetpoint login`")]
    IsInvitation,
    #[error(
        "{name} ({:.8}) is waiting for approval and will continue once the operator runs `meetpoint nodes \
         approve {name}` on the server",
        id.to_string()
    )]
    ApprovalPending { id: NodeId, name: NodeName },
    #[error("too many machines are waiting for approval with this join token")]
    TooManyPending,
    #[error("no machine with this ID is waiting for approval")]
    UnknownPending,
    #[error("a join token with this ID already exists")]
    KnownToken,
    #[error("this node does not support being renamed by the operator")]
    NotRenamable,
    #[error("the node was removed from the cluster")]
    Removed,
    #[error("one or more revocations are not signed with the cluster key")]
    BadRevocation,
    #[error("this ID is not in the cluster's list of removed nodes")]
    UnknownRevocation,
    #[error(
        "this node is not registered with this key and name; a join token or cluster secret is \
         required"
    )]
    TokenRequired,
    #[error("none of the node's cluster secrets are valid for this cluster")]
    BadSecret,
    #[error("cluster secret not found")]
    UnknownSecret,
    #[error("this cluster secret is already in use")]
    KnownSecret,
    #[error("the name {0} is already used by another node")]
    NameTaken(NodeName),
    #[error("the lease does not exist or is not currently held")]
    UnknownLease,
    #[error("the node no longer holds the lease")]
    LeaseLost,
    #[error("the maximum number of leases has been reached")]
    TooManyLeases,
    #[error("the maximum number of decisions (write-once values) has been reached")]
    TooManyDecisions,
    #[error("the operator has not allowed {0} to publish")]
    MayNotPublish(NodeName),
    #[error("this machine or token is not in the list of publishers")]
    UnknownPublisher,
    #[error("the maximum number of publishers has been reached")]
    TooManyPublishers,
    #[error("public address not found in this cluster")]
    UnknownPublication,
    #[error("this address is in use by a machine that is online")]
    PublicationInUse,
    #[error("pass rejected: {0}")]
    BadPass(String),
    #[error(
        "the pass expired {ago_s} s ago; if it was just issued, check that the backend and server clocks \
         are in sync"
    )]
    PassExpired { ago_s: u64 },
    #[error(
        "the server failed to fetch the pass issuer's keys; try again later, or run `meetpoint issuers \
         list` for details"
    )]
    KeysUnavailable,
    #[error(
        "the signature does not match any of the issuer's known keys; check the signing key, or if it \
         is new, retry in {retry_s} s"
    )]
    UnknownKey { retry_s: u64 },
    #[error("this user has been locked out by the operator")]
    LockedOut,
    #[error("this user is not locked out")]
    UnknownLockout,
    #[error("issuer not found in this cluster")]
    UnknownIssuer,
    #[error("an issuer with the same `issuer` and `audience` already exists on this server")]
    KnownIssuer,
    #[error("the cluster has no access rules")]
    NoRules,
    #[error(
        "this node's owner and tags are set by its pass; change them in the backend that issues the pass"
    )]
    AttributesOfPass,
    #[error("the cluster has reached its maximum number of {0} (limit {1})")]
    TooMany(&'static str, usize),
    #[error("some servers may be running an older Meetpoint version that would not enforce this setting")]
    OlderServers,
    #[error("static relay user not found")]
    UnknownRelayUser,
    #[error("credential secret not found")]
    UnknownRelaySecret,
    #[error("cannot remove the secret that is currently used to issue credentials")]
    CurrentRelaySecret,
    #[error("this credential secret has already been added")]
    KnownRelaySecret,
    #[error("the maximum number of {0} has been reached")]
    RelayFull(&'static str),
    #[error(transparent)]
    RelayUser(#[from] meetpoint_turn::UserError),
    #[error(transparent)]
    RelaySecret(#[from] meetpoint_turn::SecretError),
    #[error("failed to update the credential secret file: {0}")]
    CredentialFile(#[from] SecretsError),
    #[error(
        "this token was provided at startup and cannot be replaced through the API; update the file given \
         with {0} and send SIGHUP to the server"
    )]
    GivenToken(&'static str),
    #[error("a scoped token with this name already exists")]
    KnownScopedToken,
    #[error("scoped token not found")]
    UnknownScopedToken,
    #[error("the maximum number of scoped tokens has been reached")]
    TooManyScopedTokens,
    #[error("the previous token does not exist or is no longer valid")]
    NoTokenBefore,
    #[error("failed to update the token file: {0}")]
    ApiTokenFile(SecretsError),
    #[error("another backup is already being created or downloaded")]
    BackupRuns,
    #[error(transparent)]
    MissingFeature(#[from] MissingFeature),
    #[error("failed to access the backup file: {0}")]
    BackupFile(std::io::Error),
    #[error("failed to get random bytes from the operating system")]
    Random(#[from] getrandom::Error),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl ServiceError {
    /// The code that a node gets on its control connection. Failures, and refusals that only REST can cause, are [`Code::Storage`].
    pub(crate) fn code(&self) -> Code {
        self.codes().1.unwrap_or(Code::Storage)
    }

    /// The code that a REST client gets.
    pub(crate) fn problem_code(&self) -> ProblemCode {
        self.codes().0
    }

    /// The REST code of each error, and its wire code if it has one.
    #[allow(clippy::too_many_lines, reason = "a table with one row for each error")]
    fn codes(&self) -> (ProblemCode, Option<Code>) {
        use ProblemCode as P;
        match self {
            Self::UnknownCluster => (P::UnknownCluster, Some(Code::UnknownCluster)),
            Self::ForeignCluster => (P::ForeignCluster, Some(Code::NotHome)),
            Self::OwnCluster => (P::OwnCluster, None),
            Self::ForeignClusterKnown => (P::ForeignClusterKnown, None),
            Self::TooManyClusters => (P::ClusterFull, None),
            Self::KnownCluster => (P::KnownCluster, None),
            Self::ClusterInUse => (P::ClusterInUse, None),
            Self::UnknownNode => (P::UnknownNode, None),
            Self::UnknownSeed => (P::UnknownSeed, None),
            Self::TooManySeeds => (P::ClusterFull, None),
            Self::SeedNameTaken(_) => (P::SeedNameTaken, None),
            Self::SeedAddressTaken(_) => (P::SeedAddressTaken, None),
            Self::SeedApproved(_) => (P::SeedApproved, None),
            Self::BadRegistration(_) => (P::BadRegistration, None),
            Self::StaleRegistration => (P::StaleRegistration, None),
            Self::Skew { .. } => (P::ClockSkew, None),
            Self::UnknownToken => (P::UnknownToken, None),
            Self::ClusterFull => (P::ClusterFull, Some(Code::ServerFull)),
            Self::TooManyNodes => (P::ClusterFull, Some(Code::ServerFull)),
            Self::BadToken(_) => (P::BadToken, Some(Code::BadToken)),
            Self::TokenScope(_) => (P::BadToken, Some(Code::TokenScope)),
            Self::NoSuccessor(_) => (P::NoSuccessor, None),
            Self::NameNotAllowed(_) | Self::NotOwnName(_) => (P::BadToken, Some(Code::NameNotAllowed)),
            Self::IsInvitation => (P::BadToken, Some(Code::TokenScope)),
            Self::ApprovalPending { .. } => (P::ApprovalPending, Some(Code::ApprovalPending)),
            Self::TooManyPending => (P::ClusterFull, Some(Code::ServerFull)),
            Self::UnknownPending => (P::UnknownPending, None),
            Self::KnownToken => (P::Invalid, None),
            Self::NotRenamable => (P::NotRenamable, None),
            Self::Removed => (P::NodeRemoved, Some(Code::Removed)),
            Self::BadRevocation => (P::BadRevocation, None),
            Self::UnknownRevocation => (P::UnknownRevocation, None),
            Self::TokenRequired => (P::Invalid, Some(Code::TokenRequired)),
            Self::BadSecret => (P::Invalid, Some(Code::BadSecret)),
            Self::UnknownSecret => (P::UnknownSecret, None),
            Self::KnownSecret => (P::KnownSecret, None),
            Self::NameTaken(_) => (P::NameTaken, Some(Code::NameTaken)),
            Self::UnknownLease => (P::UnknownLease, None),
            Self::LeaseLost => (P::Invalid, Some(Code::LeaseLost)),
            Self::TooManyLeases => (P::Invalid, Some(Code::TooManyLeases)),
            Self::TooManyDecisions => (P::Invalid, Some(Code::TooManyDecisions)),
            Self::MayNotPublish(_) => (P::MayNotPublish, None),
            Self::UnknownPublisher => (P::UnknownPublisher, None),
            Self::TooManyPublishers => (P::ClusterFull, None),
            Self::UnknownPublication => (P::UnknownPublication, None),
            Self::PublicationInUse => (P::PublicationInUse, None),
            Self::BadPass(_) => (P::BadPass, Some(Code::BadPass)),
            Self::PassExpired { .. } => (P::BadPass, Some(Code::PassExpired)),
            Self::KeysUnavailable | Self::UnknownKey { .. } => (P::Overloaded, Some(Code::KeysUnavailable)),
            Self::LockedOut => (P::LockedOut, Some(Code::LockedOut)),
            Self::UnknownLockout => (P::UnknownLockout, None),
            Self::UnknownIssuer => (P::UnknownIssuer, None),
            Self::KnownIssuer => (P::KnownIssuer, None),
            Self::NoRules => (P::NoRules, None),
            Self::AttributesOfPass => (P::Invalid, None),
            Self::TooMany(..) => (P::ClusterFull, None),
            Self::OlderServers => (P::OlderServers, None),
            Self::UnknownRelayUser => (P::UnknownRelayUser, None),
            Self::UnknownRelaySecret => (P::UnknownRelaySecret, None),
            Self::CurrentRelaySecret => (P::CurrentRelaySecret, None),
            Self::KnownRelaySecret => (P::KnownRelaySecret, None),
            Self::RelayFull(_) => (P::RelayFull, None),
            Self::RelayUser(_) => (P::Invalid, None),
            Self::RelaySecret(_) => (P::Invalid, None),
            Self::GivenToken(_) => (P::GivenToken, None),
            Self::KnownScopedToken => (P::KnownScopedToken, None),
            Self::UnknownScopedToken => (P::UnknownScopedToken, None),
            Self::TooManyScopedTokens => (P::TooManyScopedTokens, None),
            Self::NoTokenBefore => (P::NoTokenBefore, None),
            Self::BackupRuns => (P::BackupRuns, None),
            Self::MissingFeature(_) => (P::Storage, None),
            Self::Random(_) => (P::Internal, None),
            Self::SeedRefused { code, .. } | Self::ClusterRule(code) => (P::of_rule(*code), Some(*code)),
            Self::BackupFile(error) if error.kind() == std::io::ErrorKind::StorageFull => (P::DiskFull, None),
            Self::CredentialFile(error) | Self::ApiTokenFile(error) if error.is_for_space() => {
                (P::DiskFull, None)
            }
            Self::BackupFile(_) | Self::CredentialFile(_) | Self::ApiTokenFile(_) => (P::Storage, None),
            Self::Store(StoreError::Full) => (P::DiskFull, None),
            Self::Store(StoreError::Busy) => (P::Overloaded, None),
            Self::Store(StoreError::NotLeading | StoreError::NoLeader) => (P::NotLeading, None),
            Self::Store(_) => (P::Storage, None),
        }
    }
}

impl From<sqlx::Error> for ServiceError {
    fn from(error: sqlx::Error) -> Self {
        Self::Store(error.into())
    }
}
