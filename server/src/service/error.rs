//! The errors of use cases, with their REST and wire codes. A refused use case has changed nothing.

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
    #[error("no cluster of that name")]
    UnknownCluster,
    #[error("the cluster's home is another server")]
    ForeignCluster,
    #[error("this server is the cluster's home")]
    OwnCluster,
    #[error("a foreign cluster of that name is served, and has another key")]
    ForeignClusterKnown,
    #[error("the limit of clusters is reached")]
    TooManyClusters,
    #[error("a cluster of that name exists, and has another type")]
    KnownCluster,
    #[error("the cluster has registered nodes")]
    ClusterInUse,
    #[error("no node with that id in the cluster")]
    UnknownNode,
    #[error("no seed of that name in the cluster")]
    UnknownSeed,
    #[error("the seed {seed} is refused: {code} ({reason})")]
    SeedRefused {
        seed: Box<SeedAddr>,
        /// The rule's code.
        code: Code,
        reason: String,
    },
    #[error("the registered seeds do not fit the cluster's type: {0}")]
    ClusterRule(Code),
    #[error("the cluster's limit of seeds is reached")]
    TooManySeeds,
    #[error("the name {0} belongs to a seed with another key")]
    SeedNameTaken(SeedName),
    #[error("the address belongs to the seed {0}")]
    SeedAddressTaken(SeedName),
    #[error("the seed {0} is approved; only the operator can change its address")]
    SeedApproved(SeedName),
    #[error("the registration is not signed {0}")]
    BadRegistration(&'static str),
    #[error("the registration is older than the last one of this seed")]
    StaleRegistration,
    #[error(
        "the registration was signed {skew_ms} ms from now by this server's clock, which shows {now_unix_ms}"
    )]
    Skew { skew_ms: i64, now_unix_ms: i64 },
    #[error("no join token with that id in the cluster")]
    UnknownToken,
    #[error("the cluster's limit of nodes or tokens is reached")]
    ClusterFull,
    #[error(
        "the cluster has as many registered nodes as it may; the operator can forget those that are gone \
         (`meetpoint nodes --forget-away`), or raise `max_nodes`"
    )]
    TooManyNodes,
    #[error("the join token {0}")]
    BadToken(TokenFault),
    #[error("the join token is for a {0}")]
    TokenScope(TokenScope),
    #[error("the join token is for names like {0}")]
    NameNotAllowed(NamePattern),
    #[error(
        "this machine was invited as {0}, and can't take this name; the operator can rename it (`meetpoint nodes rename`)"
    )]
    NotOwnName(String),
    #[error("no new machine has logged in as {0}")]
    NoSuccessor(NodeName),
    #[error("the join token is an invitation, which only `meetpoint login` takes")]
    IsInvitation,
    #[error(
        "{name} ({:.8}) waits for the operator's approval, and goes on by itself after `meetpoint nodes approve {name}` at the server",
        id.to_string()
    )]
    ApprovalPending { id: NodeId, name: NodeName },
    #[error("as many machines as allowed wait for approval with this join token")]
    TooManyPending,
    #[error("nobody with that id waits for approval")]
    UnknownPending,
    #[error("another join token has this id")]
    KnownToken,
    #[error("the node does not take a name from the operator")]
    NotRenamable,
    #[error("the node was removed from the cluster")]
    Removed,
    #[error("not all of these revocations are signed with the cluster's key")]
    BadRevocation,
    #[error("no removed node with that id in the cluster")]
    UnknownRevocation,
    #[error(
        "the registry does not have this key and name, so the node needs a join token or a cluster secret"
    )]
    TokenRequired,
    #[error("none of the node's cluster secrets is in use")]
    BadSecret,
    #[error("no cluster secret with that id in the cluster")]
    UnknownSecret,
    #[error("this cluster secret is in use already")]
    KnownSecret,
    #[error("the name belongs to another node")]
    NameTaken,
    #[error("nobody holds a lease of that name")]
    UnknownLease,
    #[error("the node no longer holds the lease")]
    LeaseLost,
    #[error("the limit of leases is reached")]
    TooManyLeases,
    #[error("the limit of decisions is reached")]
    TooManyDecisions,
    #[error("the operator has not allowed {0} to publish")]
    MayNotPublish(NodeName),
    #[error("this machine or token has no grant of its own")]
    UnknownPublisher,
    #[error("the limit of publishers is reached")]
    TooManyPublishers,
    #[error("the cluster has no such public address")]
    UnknownPublication,
    #[error("the machine that has this address is online")]
    PublicationInUse,
    #[error("the pass is refused: {0}")]
    BadPass(String),
    #[error("the pass has ended {ago_s} s ago; if it is new, compare the clocks of backend and server")]
    PassExpired { ago_s: u64 },
    #[error("the keys of the pass's issuer can't be fetched now; `meetpoint issuers list` says why")]
    KeysUnavailable,
    #[error("the operator has locked this user out")]
    LockedOut,
    #[error("this user is not locked out")]
    UnknownLockout,
    #[error("no issuer of that name in the cluster")]
    UnknownIssuer,
    #[error("another issuer at this server has the same `issuer` and `audience`")]
    KnownIssuer,
    #[error("the cluster has no access rules")]
    NoRules,
    #[error("the node's owner and tags come from its pass; have the backend change them")]
    AttributesOfPass,
    #[error("the cluster's limit of {0} is reached")]
    TooMany(&'static str),
    #[error("a server of an earlier release would not enforce this")]
    OlderServers,
    #[error("no static user of that name")]
    UnknownRelayUser,
    #[error("no credential secret with that id")]
    UnknownRelaySecret,
    #[error("new credentials are made with this secret")]
    CurrentRelaySecret,
    #[error("this secret is among the accepted ones already")]
    KnownRelaySecret,
    #[error("the limit of {0} is reached")]
    RelayFull(&'static str),
    #[error(transparent)]
    RelayUser(#[from] meetpoint_turn::UserError),
    #[error(transparent)]
    RelaySecret(#[from] meetpoint_turn::SecretError),
    #[error("the credential secret's file: {0}")]
    CredentialFile(#[from] SecretsError),
    #[error("the token comes from the server's start; write the file of {0} and send the server SIGHUP")]
    GivenToken(&'static str),
    #[error("a scoped token of that name exists")]
    KnownScopedToken,
    #[error("no scoped token of that name")]
    UnknownScopedToken,
    #[error("the limit of scoped tokens is reached")]
    TooManyScopedTokens,
    #[error("no replaced token is accepted")]
    NoTokenBefore,
    #[error("the token's file: {0}")]
    ApiTokenFile(SecretsError),
    #[error("a backup is being made or downloaded")]
    BackupRuns,
    #[error(transparent)]
    MissingFeature(#[from] MissingFeature),
    #[error("the backup's file: {0}")]
    BackupFile(std::io::Error),
    #[error("the system gives no randomness")]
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
            Self::NameTaken => (P::NameTaken, Some(Code::NameTaken)),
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
            Self::KeysUnavailable => (P::Overloaded, Some(Code::ServerFull)),
            Self::LockedOut => (P::LockedOut, Some(Code::LockedOut)),
            Self::UnknownLockout => (P::UnknownLockout, None),
            Self::UnknownIssuer => (P::UnknownIssuer, None),
            Self::KnownIssuer => (P::KnownIssuer, None),
            Self::NoRules => (P::NoRules, None),
            Self::AttributesOfPass => (P::Invalid, None),
            Self::TooMany(_) => (P::ClusterFull, None),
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
