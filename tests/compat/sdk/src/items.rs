//! One line an item: a function that calls it, a constant, or the traits of a type.

use bytes::Bytes;
use serde::Serialize;
use std::convert::Infallible;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::iter::FromIterator;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU8;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::string::ToString;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;

use meetpoint::*;

// Blocked
pub fn blocked_address(a0: SocketAddr) -> Blocked { Blocked::Address(a0) }
pub const BLOCKED_PORT_MAPPING: Blocked = Blocked::PortMapping;
pub fn blocked_name_server(a0: IpAddr) -> Blocked { Blocked::NameServer(a0) }
pub const BLOCKED_UNKNOWN_NAME_SERVERS: Blocked = Blocked::UnknownNameServers;
pub fn blocked_is() where Blocked: Clone + Copy + Debug + Display + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + std::error::Error {}

// Builder
pub fn builder_server(this: Builder, url: impl Into<String>) -> Builder { this.server(url) }
pub fn builder_seed(this: Builder, seed: impl ToString) -> Builder { this.seed(seed) }
pub fn builder_source(this: Builder, source: impl sources::SeedSource + 'static) -> Builder { this.source(source) }
pub fn builder_cluster(this: Builder, cluster: impl Into<String>) -> Builder { this.cluster(cluster) }
pub fn builder_name(this: Builder, name: impl Into<String>) -> Builder { this.name(name) }
pub fn builder_join_token(this: Builder, token: impl Into<String>) -> Builder { this.join_token(token) }
pub fn builder_cluster_secret(this: Builder, secret: impl Into<String>) -> Builder { this.cluster_secret(secret) }
pub fn builder_membership(this: Builder, membership: impl Into<String>) -> Builder { this.membership(membership) }
pub fn builder_fingerprint(this: Builder, fingerprint: Fingerprint) -> Builder { this.fingerprint(fingerprint) }
pub fn builder_capability(this: Builder, capability: impl Into<String>) -> Builder { this.capability(capability) }
pub fn builder_datacenter(this: Builder, datacenter: impl Into<String>) -> Builder { this.datacenter(datacenter) }
pub fn builder_rack(this: Builder, rack: impl Into<String>) -> Builder { this.rack(rack) }
pub fn builder_metadata(this: Builder, key: impl Into<String>, value: impl Into<String>) -> Builder { this.metadata(key, value) }
pub fn builder_key_file(this: Builder, path: impl Into<PathBuf>) -> Builder { this.key_file(path) }
pub fn builder_node_addr(this: Builder, addr: SocketAddr) -> Builder { this.node_addr(addr) }
pub fn builder_network_type(this: Builder, kind: NetworkType) -> Builder { this.network_type(kind) }
pub fn builder_expect_network(this: Builder, kind: ClusterNetwork) -> Builder { this.expect_network(kind) }
pub fn builder_insecure_http(this: Builder, allow: bool) -> Builder { this.insecure_http(allow) }
pub fn builder_backoff(this: Builder, base: Duration, max: Duration) -> Builder { this.backoff(base, max) }
pub fn builder_give_up_after(this: Builder, limit: Duration) -> Builder { this.give_up_after(limit) }
pub fn builder_start_timeout(this: Builder, timeout: Duration) -> Builder { this.start_timeout(timeout) }
pub fn builder_start(this: Builder) -> impl Future<Output = Result<Node, StartError>> + Send { this.start() }
pub fn builder_is() where Builder: Clone + Debug + Default + Send + Sync + Unpin {}

// Classification
pub fn classification(class: NetworkClass, evidence: Evidence, observed: Option<SocketAddr>, relayed: bool) -> Classification { Classification { class, evidence, observed, relayed } }
pub fn classification_is() where Classification: Clone + Copy + Debug + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// ClusterNetwork
pub const CLUSTER_NETWORK_PRIVATE: ClusterNetwork = ClusterNetwork::Private;
pub const CLUSTER_NETWORK_PUBLIC: ClusterNetwork = ClusterNetwork::Public;
pub const CLUSTER_NETWORK_DYNAMIC: ClusterNetwork = ClusterNetwork::Dynamic;
pub fn each_cluster_network(this: ClusterNetwork) { match this { ClusterNetwork::Private | ClusterNetwork::Public | ClusterNetwork::Dynamic => {} } }
pub const CLUSTER_NETWORK_ALL: &'static [ClusterNetwork] = ClusterNetwork::ALL;
pub fn cluster_network_as_str(this: ClusterNetwork) -> &'static str { this.as_str() }
pub fn cluster_network_is() where ClusterNetwork: Clone + Copy + Debug + Display + Eq + FromStr + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// Code
pub const CODE_BAD_MESSAGE: Code = Code::BadMessage;
pub const CODE_FRAME_TOO_LARGE: Code = Code::FrameTooLarge;
pub const CODE_OUT_OF_ORDER: Code = Code::OutOfOrder;
pub const CODE_PROTOCOL_VERSION: Code = Code::ProtocolVersion;
pub const CODE_HANDSHAKE_TIMEOUT: Code = Code::HandshakeTimeout;
pub const CODE_TOO_SLOW: Code = Code::TooSlow;
pub const CODE_BAD_NAME: Code = Code::BadName;
pub const CODE_UNKNOWN_CLUSTER: Code = Code::UnknownCluster;
pub const CODE_NAME_TAKEN: Code = Code::NameTaken;
pub const CODE_BAD_SIGNATURE: Code = Code::BadSignature;
pub const CODE_TOKEN_REQUIRED: Code = Code::TokenRequired;
pub const CODE_BAD_TOKEN: Code = Code::BadToken;
pub const CODE_TOKEN_SCOPE: Code = Code::TokenScope;
pub const CODE_NAME_NOT_ALLOWED: Code = Code::NameNotAllowed;
pub const CODE_BAD_SECRET: Code = Code::BadSecret;
pub const CODE_SESSION_REVOKED: Code = Code::SessionRevoked;
pub const CODE_CERTIFICATE_EXPIRED: Code = Code::CertificateExpired;
pub const CODE_NOT_HOME: Code = Code::NotHome;
pub const CODE_RATE_LIMITED: Code = Code::RateLimited;
pub const CODE_SERVER_FULL: Code = Code::ServerFull;
pub const CODE_SOURCE_FULL: Code = Code::SourceFull;
pub const CODE_STORAGE: Code = Code::Storage;
pub const CODE_REPLACED: Code = Code::Replaced;
pub const CODE_REMOVED: Code = Code::Removed;
pub const CODE_CLUSTER_CHANGED: Code = Code::ClusterChanged;
pub const CODE_SHUTDOWN: Code = Code::Shutdown;
pub const CODE_PUBLIC_NODE_IN_PRIVATE_CLUSTER: Code = Code::PublicNodeInPrivateCluster;
pub const CODE_PRIVATE_NODE_IN_PUBLIC_CLUSTER: Code = Code::PrivateNodeInPublicCluster;
pub const CODE_DECLARED_PRIVATE_IN_PUBLIC_CLUSTER: Code = Code::DeclaredPrivateInPublicCluster;
pub const CODE_DECLARED_PUBLIC_BUT_PRIVATE: Code = Code::DeclaredPublicButPrivate;
pub const CODE_DECLARED_PRIVATE_BUT_PUBLIC: Code = Code::DeclaredPrivateButPublic;
pub const CODE_LOOPBACK_IN_PUBLIC_CLUSTER: Code = Code::LoopbackInPublicCluster;
pub const CODE_UNREACHABLE: Code = Code::Unreachable;
pub const CODE_NODE_ADDR_MISMATCH: Code = Code::NodeAddrMismatch;
pub const CODE_CLUSTER_TYPE_MISMATCH: Code = Code::ClusterTypeMismatch;
pub const CODE_PUBLIC_SEED_IN_PRIVATE_CLUSTER: Code = Code::PublicSeedInPrivateCluster;
pub const CODE_BAD_SEED_IN_PUBLIC_CLUSTER: Code = Code::BadSeedInPublicCluster;
pub const CODE_NO_SEED_IN_PUBLIC_CLUSTER: Code = Code::NoSeedInPublicCluster;
pub const CODE_SEED_UNRESOLVED: Code = Code::SeedUnresolved;
pub const CODE_SEED_ADDRESS_REFUSED: Code = Code::SeedAddressRefused;
pub const CODE_SEED_UNREACHABLE: Code = Code::SeedUnreachable;
pub const CODE_SEED_WRONG_KEY: Code = Code::SeedWrongKey;
pub const CODE_SEED_NOT_HERE: Code = Code::SeedNotHere;
pub const CODE_SEED_NOT_APPROVED: Code = Code::SeedNotApproved;
pub const CODE_UNKNOWN_PEER: Code = Code::UnknownPeer;
pub const CODE_SELF_CONNECT: Code = Code::SelfConnect;
pub const CODE_PEER_OFFLINE: Code = Code::PeerOffline;
pub const CODE_NO_CANDIDATES: Code = Code::NoCandidates;
pub const CODE_TOO_MANY_INTRODUCTIONS: Code = Code::TooManyIntroductions;
pub const CODE_BAD_CERTIFICATE: Code = Code::BadCertificate;
pub const CODE_NO_PATH: Code = Code::NoPath;
pub const CODE_UNKNOWN: Code = Code::Unknown;
pub const CODE_ALL: &'static [Code] = Code::ALL;
pub fn code_as_str(this: Code) -> &'static str { this.as_str() }
pub fn code_hint(this: Code) -> &'static str { this.hint() }
pub fn code_is() where Code: Clone + Copy + Debug + Display + Eq + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// ConnectError
pub fn connect_error_refused(a0: Refusal) -> ConnectError { ConnectError::Refused(a0) }
pub fn connect_error_handshake(a0: HandshakeError) -> ConnectError { ConnectError::Handshake(a0) }
pub const CONNECT_ERROR_NODE_ENDED: ConnectError = ConnectError::NodeEnded;
pub fn connect_error_is() where ConnectError: Debug + Display + From<HandshakeError> + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + std::error::Error {}

// Connection
pub fn connection_local(this: &Connection) -> NodeId { this.local() }
pub fn connection_peer(this: &Connection) -> NodeId { this.peer() }
pub fn connection_path(this: &Connection) -> watch::Receiver<PathInfo> { this.path() }
pub fn connection_open_bi(this: &Connection) -> impl Future<Output = Result<(SendStream, RecvStream), ConnectionError>> + Send { this.open_bi() }
pub fn connection_open_uni(this: &Connection) -> impl Future<Output = Result<SendStream, ConnectionError>> + Send { this.open_uni() }
pub fn connection_accept_bi(this: &Connection) -> impl Future<Output = Result<(SendStream, RecvStream), ConnectionError>> + Send { this.accept_bi() }
pub fn connection_accept_uni(this: &Connection) -> impl Future<Output = Result<RecvStream, ConnectionError>> + Send { this.accept_uni() }
pub fn connection_send_datagram(this: &Connection, message: Bytes) -> Option<()> { this.send_datagram(message).ok() }
pub fn connection_read_datagram(this: &Connection) -> impl Future<Output = Result<Bytes, ConnectionError>> + Send { this.read_datagram() }
pub fn connection_max_datagram_size(this: &Connection) -> Option<usize> { this.max_datagram_size() }
pub fn connection_close(this: &Connection, code: u32, reason: &str) { this.close(code, reason) }
pub fn connection_closed(this: &Connection) -> impl Future<Output = ConnectionError> + Send { this.closed() }
pub fn connection_is() where Connection: Clone + Debug + Send + Sync + Unpin {}

// EffectiveNetwork
pub const EFFECTIVE_NETWORK_PRIVATE: EffectiveNetwork = EffectiveNetwork::Private;
pub const EFFECTIVE_NETWORK_PUBLIC: EffectiveNetwork = EffectiveNetwork::Public;
pub fn each_effective_network(this: EffectiveNetwork) { match this { EffectiveNetwork::Private | EffectiveNetwork::Public => {} } }
pub const EFFECTIVE_NETWORK_ALL: &'static [EffectiveNetwork] = EffectiveNetwork::ALL;
pub fn effective_network_as_str(this: EffectiveNetwork) -> &'static str { this.as_str() }
pub fn effective_network_is() where EffectiveNetwork: Clone + Copy + Debug + Display + Eq + FromStr + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// Event
pub fn event_joined(id: NodeId, cluster: String, kind: ClusterNetwork, effective: EffectiveNetwork, again: bool, server: String) -> Event { Event::Joined { id, cluster, kind, effective, again, server } }
pub fn event_classified(a0: Classification) -> Event { Event::Classified(a0) }
pub fn event_cluster_changed(effective: EffectiveNetwork) -> Event { Event::ClusterChanged { effective } }
pub fn event_behavior(a0: NatBehavior) -> Event { Event::Behavior(a0) }
pub fn event_peer_joined(a0: Peer) -> Event { Event::PeerJoined(a0) }
pub fn event_peer_left(a0: NodeId) -> Event { Event::PeerLeft(a0) }
pub fn event_disconnected(refusal: Option<Refusal>, retry_in: Duration) -> Event { Event::Disconnected { refusal, retry_in } }
pub fn event_rejected(a0: Refusal) -> Event { Event::Rejected(a0) }
pub fn event_given_up(a0: String) -> Event { Event::GivenUp(a0) }
pub const EVENT_LEFT: Event = Event::Left;
pub fn event_missed(a0: u64) -> Event { Event::Missed(a0) }
pub fn event_is() where Event: Clone + Debug + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// Events
pub fn events_next(this: &mut Events) -> impl Future<Output = Option<Event>> + Send { this.next() }
pub fn events_is() where Events: Debug + Send + Sync + Unpin {}

// Evidence
pub const EVIDENCE_DECLARED: Evidence = Evidence::Declared;
pub const EVIDENCE_OBSERVED: Evidence = Evidence::Observed;
pub const EVIDENCE_PROVEN: Evidence = Evidence::Proven;
pub fn each_evidence(this: Evidence) { match this { Evidence::Declared | Evidence::Observed | Evidence::Proven => {} } }
pub const EVIDENCE_ALL: &'static [Evidence] = Evidence::ALL;
pub fn evidence_as_str(this: Evidence) -> &'static str { this.as_str() }
pub fn evidence_is() where Evidence: Clone + Copy + Debug + Display + Eq + FromStr + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// Fingerprint
pub const FINGERPRINT_LEN: usize = Fingerprint::LEN;
pub fn fingerprint_from_bytes(bytes: [u8; 32]) -> Fingerprint { Fingerprint::from_bytes(bytes) }
pub fn fingerprint_as_bytes(this: &Fingerprint) -> &[u8; 32] { this.as_bytes() }
pub fn fingerprint_is() where Fingerprint: Clone + Copy + Debug + Display + Eq + FromStr + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// HandshakeError
pub const HANDSHAKE_ERROR_NO_PATH: HandshakeError = HandshakeError::NoPath;
pub const HANDSHAKE_ERROR_WRONG_KEY: HandshakeError = HandshakeError::WrongKey;
pub const HANDSHAKE_ERROR_REFUSED: HandshakeError = HandshakeError::Refused;
pub const HANDSHAKE_ERROR_TIMED_OUT: HandshakeError = HandshakeError::TimedOut;
pub const HANDSHAKE_ERROR_CLOSING: HandshakeError = HandshakeError::Closing;
pub fn handshake_error_lost(a0: ConnectionError) -> HandshakeError { HandshakeError::Lost(a0) }
pub fn handshake_error_is() where HandshakeError: Debug + Display + From<ConnectionError> + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + std::error::Error {}

// HttpError
pub fn http_error_io(a0: std::io::Error) -> HttpError { HttpError::Io(a0) }
pub const HTTP_ERROR_TIMED_OUT: HttpError = HttpError::TimedOut;
pub const HTTP_ERROR_BAD_ANSWER: HttpError = HttpError::BadAnswer;
pub fn http_error_is() where HttpError: Debug + Display + From<std::io::Error> + Send + Sync + Unpin + std::error::Error {}

// KeyError
pub fn key_error_random(this: KeyError) -> bool { matches!(this, KeyError::Random(_)) }
pub fn key_error_io(action: &'static str, path: PathBuf, source: std::io::Error) -> KeyError { KeyError::Io { action, path, source } }
pub fn key_error_exposed(path: PathBuf, mode: u32) -> KeyError { KeyError::Exposed { path, mode } }
pub fn key_error_malformed(path: PathBuf) -> KeyError { KeyError::Malformed { path } }
pub fn key_error_is() where KeyError: Debug + Display + Send + Sync + Unpin + std::error::Error {}

// NatBehavior
pub fn nat_behavior(this: NatBehavior) { let NatBehavior { mapping: _, filtering: _, allocator: _, hairpin: _, early_inbound: _, port_reuse: _, lifetime_s: _, double_nat: _, depth: _, udp_blocked: _ } = this; }
pub fn nat_behavior_is() where NatBehavior: Clone + Copy + Debug + Default + Eq + PartialEq + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// NatDepth
pub fn nat_depth(at_most: u8, proven: bool) -> NatDepth { NatDepth { at_most, proven } }
pub fn nat_depth_is() where NatDepth: Clone + Copy + Debug + Display + Eq + PartialEq + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// NetworkClass
pub const NETWORK_CLASS_LOOPBACK: NetworkClass = NetworkClass::Loopback;
pub const NETWORK_CLASS_PRIVATE: NetworkClass = NetworkClass::Private;
pub const NETWORK_CLASS_UNREACHABLE: NetworkClass = NetworkClass::Unreachable;
pub const NETWORK_CLASS_PUBLIC_UNDEFINED: NetworkClass = NetworkClass::PublicUndefined;
pub const NETWORK_CLASS_PUBLIC_REACHABLE: NetworkClass = NetworkClass::PublicReachable;
pub const NETWORK_CLASS_PUBLIC_OPEN: NetworkClass = NetworkClass::PublicOpen;
pub fn each_network_class(this: NetworkClass) { match this { NetworkClass::Loopback | NetworkClass::Private | NetworkClass::Unreachable | NetworkClass::PublicUndefined | NetworkClass::PublicReachable | NetworkClass::PublicOpen => {} } }
pub const NETWORK_CLASS_ALL: &'static [NetworkClass] = NetworkClass::ALL;
pub fn network_class_as_str(this: NetworkClass) -> &'static str { this.as_str() }
pub fn network_class_is_public_and_reachable(this: NetworkClass) -> bool { this.is_public_and_reachable() }
pub fn network_class_is() where NetworkClass: Clone + Copy + Debug + Display + Eq + FromStr + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// NetworkType
pub const NETWORK_TYPE_PRIVATE: NetworkType = NetworkType::Private;
pub const NETWORK_TYPE_PUBLIC: NetworkType = NetworkType::Public;
pub fn each_network_type(this: NetworkType) { match this { NetworkType::Private | NetworkType::Public => {} } }
pub const NETWORK_TYPE_ALL: &'static [NetworkType] = NetworkType::ALL;
pub fn network_type_as_str(this: NetworkType) -> &'static str { this.as_str() }
pub fn network_type_is() where NetworkType: Clone + Copy + Debug + Display + Eq + FromStr + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// Node
pub fn node_explain(this: &Node, peer: impl Into<PeerRef>) -> String { this.explain(peer) }
pub fn node_builder(url: &str) -> Builder { Node::builder(url) }
pub fn node_builder_coerced(url: &std::sync::Arc<String>) -> Builder { Node::builder(url) }
pub fn streams_are_quinns(send: SendStream, recv: RecvStream) -> (quinn::SendStream, quinn::RecvStream) { (send, recv) }
pub fn node_id(this: &Node) -> NodeId { this.id() }
pub fn node_name(this: &Node) -> &str { this.name() }
pub fn node_cluster(this: &Node) -> &str { this.cluster() }
pub fn node_network(this: &Node) -> Option<(ClusterNetwork, EffectiveNetwork)> { this.network() }
pub fn node_class(this: &Node) -> Option<Classification> { this.class() }
pub fn node_membership(this: &Node) -> Option<String> { this.membership() }
pub fn node_set_cluster_secrets(this: &Node, secrets: &[String]) -> impl Future<Output = Result<(), StartError>> + Send { this.set_cluster_secrets(secrets) }
pub fn node_peers(this: &Node) -> Vec<Peer> { this.peers() }
pub fn node_events(this: &Node) -> Events { this.events() }
pub fn node_socket_stats(this: &Node) -> SocketStats { this.socket_stats() }
pub fn node_connect(this: &Node, peer: impl Into<PeerRef> + Send) -> impl Future<Output = Result<Connection, ConnectError>> + Send { this.connect(peer) }
pub fn node_connect_when_present(this: &Node, peer: impl Into<PeerRef> + Send) -> impl Future<Output = Result<Connection, ConnectError>> + Send { this.connect_when_present(peer) }
pub fn node_accept(this: &Node) -> impl Future<Output = Option<Connection>> + Send { this.accept() }
pub fn node_leave(this: &Node) -> impl Future<Output = ()> + Send { this.leave() }
pub fn node_is() where Node: Debug + Send + Sync + Unpin {}

// NodeId
pub const NODE_ID_LEN: usize = NodeId::LEN;
pub fn node_id_from_bytes(bytes: [u8; 32]) -> NodeId { NodeId::from_bytes(bytes) }
pub fn node_id_as_bytes(this: &NodeId) -> &[u8; 32] { this.as_bytes() }
pub fn node_id_key(this: &NodeId) { let _ = this.key(); }
pub fn node_id_is() where NodeId: Clone + Copy + Debug + Display + Eq + FromStr + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// NodeKey
pub fn node_key_ephemeral() -> Result<NodeKey, KeyError> { NodeKey::ephemeral() }
pub fn node_key_from_secret(secret: &[u8; 32]) -> NodeKey { NodeKey::from_secret(secret) }
pub fn node_key_load_or_create(path: &Path) -> Result<NodeKey, KeyError> { NodeKey::load_or_create(path) }
pub fn node_key_id(this: &NodeKey) -> NodeId { this.id() }
pub fn node_key_sign(this: &NodeKey, message: &[u8]) { let _ = this.sign(message); }
pub fn node_key_is() where NodeKey: Clone + Debug + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// OpenError
pub fn open_error_resolve(host: String, source: std::io::Error) -> OpenError { OpenError::Resolve { host, source } }
pub fn open_error_sealed(server: ServerUrl, source: Blocked) -> OpenError { OpenError::Sealed { server, source } }
pub fn open_error_plain_refused(remote: SocketAddr) -> OpenError { OpenError::PlainRefused { remote } }
pub fn open_error_connect(server: ServerUrl, source: std::io::Error) -> OpenError { OpenError::Connect { server, source } }
pub fn open_error_timed_out(server: ServerUrl, stage: OpenStage) -> OpenError { OpenError::TimedOut { server, stage } }
pub fn open_error_pin_mismatch(expected: Pins, found: Fingerprint) -> OpenError { OpenError::PinMismatch { expected, found } }
pub fn open_error_untrusted(this: OpenError) -> bool { matches!(this, OpenError::Untrusted { server: _, source: _ }) }
pub fn open_error_tls(server: ServerUrl, source: std::io::Error) -> OpenError { OpenError::Tls { server, source } }
pub fn open_error_status(server: ServerUrl, status: u16) -> OpenError { OpenError::Status { server, status } }
pub fn open_error_upgrade(this: OpenError) -> bool { matches!(this, OpenError::Upgrade { server: _, source: _ }) }
pub fn open_error_is() where OpenError: Debug + Display + Send + Sync + Unpin + std::error::Error {}

// OpenStage
pub const OPEN_STAGE_RESOLVE: OpenStage = OpenStage::Resolve;
pub const OPEN_STAGE_CONNECT: OpenStage = OpenStage::Connect;
pub const OPEN_STAGE_TLS: OpenStage = OpenStage::Tls;
pub const OPEN_STAGE_UPGRADE: OpenStage = OpenStage::Upgrade;
pub fn open_stage_is() where OpenStage: Clone + Copy + Debug + Display + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// PathInfo
pub fn path_info_kind(this: PathInfo) -> PathKind { this.kind }
pub fn path_info_remote(this: PathInfo) -> SocketAddr { this.remote }
pub fn path_info_rtt(this: PathInfo) -> Duration { this.rtt }
pub fn path_info_elapsed(this: PathInfo) -> Duration { this.elapsed }
pub fn path_info_is() where PathInfo: Clone + Copy + Debug + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// PathKind
pub const PATH_KIND_DIRECT: PathKind = PathKind::Direct;
pub const PATH_KIND_RELAYED: PathKind = PathKind::Relayed;
pub fn path_kind_as_str(this: PathKind) -> &'static str { this.as_str() }
pub fn path_kind_is() where PathKind: Clone + Copy + Debug + Eq + Hash + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// Peer
pub fn peer(id: NodeId, name: String, class: Option<NetworkClass>, relayed: bool) -> Peer { Peer { id, name, class, relayed } }
pub fn peer_is() where Peer: Clone + Debug + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// PeerRef
pub fn peer_ref_is() where PeerRef: Clone + Debug + Eq + for<'a> From<&'a Peer> + for<'a> From<&'a String> + for<'a> From<&'a str> + From<NodeId> + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// Pins
pub fn pins_is_empty(this: &Pins) -> bool { this.is_empty() }
pub fn pins_is() where Pins: Clone + Debug + Default + Display + Eq + FromIterator<Fingerprint> + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// Refusal
pub fn refusal(code: Code, hint: String, detail: Option<String>, retry_after_ms: Option<u64>) -> Refusal { Refusal { code, hint, detail, retry_after_ms } }
pub fn refusal_new(code: Code) -> Refusal { Refusal::new(code) }
pub fn refusal_detail(this: Refusal, detail: impl Display) -> Refusal { this.detail(detail) }
pub fn refusal_retry_after_ms(this: Refusal, ms: u64) -> Refusal { this.retry_after_ms(ms) }
pub fn refusal_is() where Refusal: Clone + Debug + Eq + PartialEq + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// SeedAddr
pub fn seed_addr(this: SeedAddr) { let SeedAddr { name: _, host: _, port: _ } = this; }
pub fn seed_addr_is() where SeedAddr: Clone + Debug + Display + Eq + FromStr + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// ServerError
pub const SERVER_ERROR_NONE: ServerError = ServerError::None;
pub const SERVER_ERROR_TOO_MANY: ServerError = ServerError::TooMany;
pub const SERVER_ERROR_TOO_MANY_SOURCES: ServerError = ServerError::TooManySources;
pub fn server_error_url(given: String, source: UrlError) -> ServerError { ServerError::Url { given, source } }
pub fn server_error_seed(this: ServerError) -> bool { matches!(this, ServerError::Seed { given: _, source: _ }) }
pub fn server_error_domain(given: String) -> ServerError { ServerError::Domain { given } }
pub fn server_error_is() where ServerError: Debug + Display + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + std::error::Error {}

// ServerStream
pub fn server_stream_is() where ServerStream: AsyncRead + AsyncWrite + Debug + Send + Unpin {}

// ServerUrl
pub fn server_url_authority(this: &ServerUrl) -> String { this.authority() }
pub fn server_url_is() where ServerUrl: Clone + Debug + Display + Eq + FromStr + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// SocketStats
pub fn socket_stats_quic(this: SocketStats) -> u64 { this.quic }
pub fn socket_stats_stun(this: SocketStats) -> u64 { this.stun }
pub fn socket_stats_stun_dropped(this: SocketStats) -> u64 { this.stun_dropped }
pub fn socket_stats_unverified(this: SocketStats) -> u64 { this.unverified }
pub fn socket_stats_stray(this: SocketStats) -> u64 { this.stray }
pub fn socket_stats_no_path(this: SocketStats) -> u64 { this.no_path }
pub fn socket_stats_send_failed(this: SocketStats) -> u64 { this.send_failed }
pub fn socket_stats_receive_failed(this: SocketStats) -> u64 { this.receive_failed }
pub fn socket_stats_blocked(this: SocketStats) -> u64 { this.blocked }
pub fn socket_stats_is() where SocketStats: Clone + Copy + Debug + Default + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// StartError
pub fn start_error_server(a0: ServerError) -> StartError { StartError::Server(a0) }
pub fn start_error_name(this: StartError) -> bool { matches!(this, StartError::Name(_)) }
pub fn start_error_cluster(this: StartError) -> bool { matches!(this, StartError::Cluster(_)) }
pub fn start_error_token(this: StartError) -> bool { matches!(this, StartError::Token(_)) }
pub fn start_error_secret(this: StartError) -> bool { matches!(this, StartError::Secret(_)) }
pub const START_ERROR_TOO_MANY_SECRETS: StartError = StartError::TooManySecrets;
pub fn start_error_membership(this: StartError) -> bool { matches!(this, StartError::Membership(_)) }
pub fn start_error_profile(this: StartError) -> bool { matches!(this, StartError::Profile(_)) }
pub fn start_error_key(a0: KeyError) -> StartError { StartError::Key(a0) }
pub fn start_error_plain_http(a0: Arc<OpenError>) -> StartError { StartError::PlainHttp(a0) }
pub fn start_error_sealed(a0: Arc<OpenError>) -> StartError { StartError::Sealed(a0) }
pub fn start_error_rejected(a0: Refusal) -> StartError { StartError::Rejected(a0) }
pub fn start_error_no_server(last: String) -> StartError { StartError::NoServer { last } }
pub fn start_error_io(a0: String) -> StartError { StartError::Io(a0) }
pub fn start_error_is() where StartError: Debug + Display + From<KeyError> + From<ServerError> + Send + Sync + Unpin + std::error::Error {}

// StunServer
pub fn stun_server(primary: SocketAddr, alternate: Option<IpAddr>, alternate_port: Option<u16>) -> StunServer { StunServer { primary, alternate, alternate_port } }
pub fn stun_server_is() where StunServer: Clone + Copy + Debug + Eq + PartialEq + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// UrlError
pub fn url_error_is() where UrlError: Clone + Debug + Display + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + std::error::Error {}

// nat_behavior
pub fn nat_behavior_2(server: StunServer) -> impl Future<Output = std::io::Result<Option<NatBehavior>>> + Send { meetpoint::nat_behavior(server) }

// open_stream
pub fn open_stream(server: &ServerUrl, pin: Option<Fingerprint>, insecure_http: bool) -> impl Future<Output = Result<ServerStream, OpenError>> + Send { meetpoint::open_stream(server, pin, insecure_http) }

// sources::Announcement
pub fn announcement_id(this: sources::Announcement) -> String { this.id }
pub fn announcement_name(this: sources::Announcement) -> String { this.name }
pub fn announcement_address(this: sources::Announcement) -> Option<IpAddr> { this.address }
pub fn announcement_port(this: sources::Announcement) -> u16 { this.port }
pub fn announcement_capabilities(this: sources::Announcement) -> Vec<String> { this.capabilities }
pub fn announcement_version(this: sources::Announcement) -> String { this.version }
pub fn announcement_new(id: impl Into<String>, name: impl Into<String>, port: u16) -> sources::Announcement { sources::Announcement::new(id, name, port) }
pub fn announcement_capabilities_2(this: sources::Announcement, capabilities: impl IntoIterator<Item = String>) -> sources::Announcement { this.capabilities(capabilities) }
pub fn announcement_address_2(this: sources::Announcement, address: IpAddr) -> sources::Announcement { this.address(address) }
pub fn announcement_is() where sources::Announcement: Clone + Debug + Eq + PartialEq + RefUnwindSafe + Send + Serialize + Sync + Unpin + UnwindSafe + for<'de> serde::Deserialize<'de> {}

// sources::Announcer
pub fn announcer_new(announcement: sources::Announcement) -> sources::Announcer { sources::Announcer::new(announcement) }
pub fn announcer_group(this: sources::Announcer, group: sources::MulticastGroup) -> sources::Announcer { this.group(group) }
pub fn announcer_interval(this: sources::Announcer, interval: Duration) -> sources::Announcer { this.interval(interval) }
pub fn announcer_only(this: sources::Announcer, ip: IpAddr) -> sources::Announcer { this.only(ip) }
pub fn announcer_multicast(this: &sources::Announcer) -> impl Future<Output = Result<Infallible, sources::AnnouncerError>> + Send { this.multicast() }
pub fn announcer_is() where sources::Announcer: Clone + Debug + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// sources::AnnouncerError
pub fn announcer_error_io(a0: std::io::Error) -> sources::AnnouncerError { sources::AnnouncerError::Io(a0) }
pub const ANNOUNCER_ERROR_TOO_LONG: sources::AnnouncerError = sources::AnnouncerError::TooLong;
pub fn announcer_error_is() where sources::AnnouncerError: Debug + Display + From<std::io::Error> + Send + Sync + Unpin + std::error::Error {}

// sources::Environment
pub const ENVIRONMENT: sources::Environment = sources::Environment;
pub fn environment_is() where sources::Environment: Clone + Copy + Debug + Default + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + sources::SeedSource {}

// sources::FixedSeeds
pub fn fixed_seeds(a0: Vec<sources::FoundSeed>) -> sources::FixedSeeds { sources::FixedSeeds(a0) }
pub fn fixed_seeds_is() where sources::FixedSeeds: Clone + Debug + Default + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + sources::SeedSource {}

// sources::FoundSeed
pub fn found_seed(address: String, fingerprint: Option<Fingerprint>, priority: u16, tls_name: Option<String>) -> sources::FoundSeed { sources::FoundSeed { address, fingerprint, priority, tls_name } }
pub fn found_seed_new(address: impl Into<String>) -> sources::FoundSeed { sources::FoundSeed::new(address) }
pub fn found_seed_is() where sources::FoundSeed: Clone + Debug + Eq + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// sources::Multicast
pub fn multicast_new(group: sources::MulticastGroup) -> sources::Multicast { sources::Multicast::new(group) }
pub fn multicast_timeout(this: sources::Multicast, timeout: Duration) -> sources::Multicast { this.timeout(timeout) }
pub fn multicast_is() where sources::Multicast: Clone + Copy + Debug + Default + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + sources::SeedSource {}

// sources::MulticastGroup
pub fn multicast_group_is() where sources::MulticastGroup: Clone + Copy + Debug + Default + Display + Eq + FromStr + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// sources::ParseGroupError
pub const PARSE_GROUP_ERROR: sources::ParseGroupError = sources::ParseGroupError;
pub fn parse_group_error_is() where sources::ParseGroupError: Clone + Copy + Debug + Display + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + std::error::Error {}

// sources::Registry
pub fn registry_new(url: &str) -> Result<sources::Registry, sources::RegistryError> { sources::Registry::new(url) }
pub fn registry_fingerprint(this: sources::Registry, fingerprint: Fingerprint) -> sources::Registry { this.fingerprint(fingerprint) }
pub fn registry_insecure_http(this: sources::Registry, allow: bool) -> sources::Registry { this.insecure_http(allow) }
pub fn registry_interval(this: sources::Registry, interval: Duration) -> sources::Registry { this.interval(interval) }
pub fn registry_is() where sources::Registry: Clone + Debug + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + sources::SeedSource {}

// sources::RegistryError
pub fn registry_error_url(given: String, source: UrlError) -> sources::RegistryError { sources::RegistryError::Url { given, source } }
pub fn registry_error_open(a0: OpenError) -> sources::RegistryError { sources::RegistryError::Open(a0) }
pub fn registry_error_http(a0: HttpError) -> sources::RegistryError { sources::RegistryError::Http(a0) }
pub fn registry_error_status(a0: u16) -> sources::RegistryError { sources::RegistryError::Status(a0) }
pub fn registry_error_is() where sources::RegistryError: Debug + Display + From<HttpError> + From<OpenError> + Send + Sync + Unpin + std::error::Error {}

// sources::SEEDS_VARIABLE
pub const SEEDS_VARIABLE: &str = meetpoint::sources::SEEDS_VARIABLE;

// sources::Search

// sources::SeedFile
pub fn seed_file_new(path: impl Into<PathBuf>) -> sources::SeedFile { sources::SeedFile::new(path) }
pub fn seed_file_interval(this: sources::SeedFile, interval: Duration) -> sources::SeedFile { this.interval(interval) }
pub fn seed_file_is() where sources::SeedFile: Clone + Debug + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + sources::SeedSource {}

// sources::SeedSource


// sources::SeedTextError
pub fn seed_text_error_address(given: String) -> sources::SeedTextError { sources::SeedTextError::Address { given } }
pub fn seed_text_error_rest(given: String) -> sources::SeedTextError { sources::SeedTextError::Rest { given } }
pub fn seed_text_error_json(this: sources::SeedTextError) -> bool { matches!(this, sources::SeedTextError::Json(_)) }
pub fn seed_text_error_is() where sources::SeedTextError: Debug + Display + Send + Sync + Unpin + std::error::Error {}

// sources::Seeds
pub fn seeds_tell(this: &sources::Seeds, seed: sources::FoundSeed) -> impl Future<Output = ()> + Send { this.tell(seed) }
pub fn seeds_is() where sources::Seeds: Debug + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// sources::SourceError
pub fn source_error_new(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> sources::SourceError { sources::SourceError::new(error) }
pub fn source_error_is() where sources::SourceError: Debug + Display + From<Blocked> + From<std::io::Error> + Send + Sync + Unpin + std::error::Error {}

// Builder (feature `dns`)
#[cfg(feature = "dns")] pub fn builder_seeds_of(this: Builder, domain: impl Into<String>) -> Builder { this.seeds_of(domain) }

// sources::Dns (feature `dns`)
#[cfg(feature = "dns")] pub fn dns_new(domain: impl Into<String>) -> Result<sources::Dns, ServerError> { sources::Dns::new(domain) }
#[cfg(feature = "dns")] pub fn dns_interval(this: sources::Dns, interval: Duration) -> sources::Dns { this.interval(interval) }
#[cfg(feature = "dns")] pub fn dns_insecure_http(this: sources::Dns, allow: bool) -> sources::Dns { this.insecure_http(allow) }
#[cfg(feature = "dns")] pub fn dns_is() where sources::Dns: Clone + Debug + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + sources::SeedSource {}

// sources::Announcer (feature `mdns`)
#[cfg(feature = "mdns")] pub fn announcer_mdns(this: &sources::Announcer) -> impl Future<Output = Result<Infallible, sources::AnnouncerError>> + Send { this.mdns() }

// sources::AnnouncerError (feature `mdns`)
#[cfg(feature = "mdns")] pub fn announcer_error_mdns(this: sources::AnnouncerError) -> bool { matches!(this, sources::AnnouncerError::Mdns(_)) }

// sources::Mdns (feature `mdns`)
#[cfg(feature = "mdns")] pub const MDNS: sources::Mdns = sources::Mdns;
#[cfg(feature = "mdns")] pub fn mdns_is() where sources::Mdns: Clone + Copy + Debug + Default + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + sources::SeedSource {}

// Builder (feature `portmap`)
#[cfg(feature = "portmap")] pub fn builder_port_lease(this: Builder, lease: Duration) -> Builder { this.port_lease(lease) }

// PortMapping (feature `portmap`)
#[cfg(feature = "portmap")] pub fn port_mapping_router(this: PortMapping) -> Option<IpAddr> { this.router }
#[cfg(feature = "portmap")] pub fn port_mapping_pcp(this: PortMapping) -> bool { this.pcp }
#[cfg(feature = "portmap")] pub fn port_mapping_nat_pmp(this: PortMapping) -> bool { this.nat_pmp }
#[cfg(feature = "portmap")] pub fn port_mapping_upnp(this: PortMapping) -> bool { this.upnp }
#[cfg(feature = "portmap")] pub fn port_mapping_external(this: PortMapping) -> Option<IpAddr> { this.external }
#[cfg(feature = "portmap")] pub fn port_mapping_is() where PortMapping: Clone + Copy + Debug + Default + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// port_mapping (feature `portmap`)
#[cfg(feature = "portmap")] pub fn port_mapping() -> impl Future<Output = std::io::Result<PortMapping>> + Send { meetpoint::port_mapping() }

// Connection (feature `webrtc`)
#[cfg(feature = "webrtc")] pub fn connection_webrtc(this: &Connection, flow: webrtc::FlowId) -> Result<webrtc::WebRtcConn, webrtc::OpenError> { this.webrtc(flow) }

// webrtc::FlowId (feature `webrtc`)
#[cfg(feature = "webrtc")] pub const WEBRTC_FLOW_ID_FIRST: webrtc::FlowId = webrtc::FlowId::FIRST;
#[cfg(feature = "webrtc")] pub fn webrtc_flow_id_new(number: NonZeroU8) -> webrtc::FlowId { webrtc::FlowId::new(number) }
#[cfg(feature = "webrtc")] pub fn webrtc_flow_id_is() where webrtc::FlowId: Clone + Copy + Debug + Display + Eq + Hash + Ord + PartialEq + PartialOrd + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe {}

// webrtc::MAX_PACKET_LEN (feature `webrtc`)
#[cfg(feature = "webrtc")] pub const MAX_PACKET_LEN: usize = meetpoint::webrtc::MAX_PACKET_LEN;

// webrtc::OpenError (feature `webrtc`)
#[cfg(feature = "webrtc")] pub const WEBRTC_OPEN_ERROR_TAKEN: webrtc::OpenError = webrtc::OpenError::Taken;
#[cfg(feature = "webrtc")] pub const WEBRTC_OPEN_ERROR_NO_DATAGRAMS: webrtc::OpenError = webrtc::OpenError::NoDatagrams;
#[cfg(feature = "webrtc")] pub const WEBRTC_OPEN_ERROR_NO_RUNTIME: webrtc::OpenError = webrtc::OpenError::NoRuntime;
#[cfg(feature = "webrtc")] pub fn webrtc_open_error_is() where webrtc::OpenError: Clone + Copy + Debug + Display + Eq + PartialEq + RefUnwindSafe + Send + Sync + Unpin + UnwindSafe + std::error::Error {}

// webrtc::WebRtcConn (feature `webrtc`)
#[cfg(feature = "webrtc")] pub fn webrtc_web_rtc_conn_connection(this: &webrtc::WebRtcConn) -> &Connection { this.connection() }
#[cfg(feature = "webrtc")] pub fn webrtc_web_rtc_conn_is() where webrtc::WebRtcConn: Debug + Send + Sync + Unpin + webrtc::Conn {}
