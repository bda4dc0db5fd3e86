// The options of `join` and of the methods that wait.

/** Binary data that can be sent. Only channels also accept strings. */
export type Data = ArrayBuffer | ArrayBufferView;

/** Data that has been received. */
export type Bytes = Uint8Array<ArrayBuffer>;

/** A peer's name or ID, or an object with an ID, such as a room member. */
export type PeerRef = string | { readonly id: string };

/** Options for a call that waits. */
export interface AbortOptions {
  /** Cancels the call, which then rejects with the signal's reason. No incoming item is lost. */
  signal?: AbortSignal;
}

/** Options for `dial` and `connect`. The signal has no effect once the call has completed. */
export interface ConnectOptions extends AbortOptions {
  /** Waits for the peer to come online, instead of failing if it is offline. */
  wait?: boolean;
  /** A time limit in milliseconds. Its error reports what the call was waiting for. */
  timeout?: number;
}

/** Options for entering a room. */
export interface RoomOptions extends AbortOptions {
  /** Information that the other members can see. */
  metadata?: Record<string, string>;
}

/** Options for opening a channel. */
export interface ChannelOptions {
  /** If false, messages are sent as datagrams, which may be lost or reordered. Defaults to true. */
  reliable?: boolean;
}

/** Returns a pass for a node ID. The signal is aborted when the node stops waiting for it. */
export type FetchPass = (id: string, options: { signal: AbortSignal }) => string | Promise<string>;

/** Options for `join`. All times are in milliseconds. */
export interface JoinOptions extends AbortOptions {
  /** The URL of the server, or of several servers. */
  server?: string | URL | readonly (string | URL)[];
  /**
   * Fetches a pass, which is a JWT that your backend signs for this node's ID.
   *
   * It is called at startup, before each pass expires, and for a room that the pass does not cover.
   * A call that fails or takes longer than 20 seconds is retried. The pass sets the node's name.
   */
  pass?: FetchPass;
  /**
   * The node's name, which is required with a join token or a cluster secret. A node without any
   * credential, as with `meetpoint serve --dev`, gets a random name by default.
   */
  name?: string;
  /** A join token. Every visitor can read a token in a page, so use a pass there. */
  joinToken?: string;
  /** The cluster's secrets, newest first. */
  clusterSecret?: string | readonly string[];
  /** The cluster's name. */
  cluster?: string;
  /** A private key from `newKey`. By default, the node gets a new key and ID each time. */
  key?: string;
  /** A value of `Node.membership` from an earlier run. */
  membership?: string;
  /** Services to register before peers can see the node. Accept their streams with `listen`. */
  listen?: string | readonly string[];
  /** Protocols to register before peers can see the node. */
  protocol?: string | readonly string[];
  /** Queues connections until the first `accept`, instead of rejecting them after 10 seconds. */
  queueConnections?: boolean;
  /** How many peers can be connected at the same time. Defaults to 16,384. */
  maxPeers?: number;
  /** How many streams a peer can have open on one connection. */
  maxStreams?: number;
  /** Capabilities that the node declares to its peers. */
  capability?: string | readonly string[];
  /** Information about the node for the server's registry. */
  metadata?: Record<string, string>;
  /** The data center in which the node runs. */
  datacenter?: string;
  /** The rack in which the node runs. */
  rack?: string;
  /** Seed addresses at which the server can be reached. */
  seed?: string | readonly string[];
  /** Allows unencrypted HTTP for a server that is not on this machine. */
  insecureHttp?: boolean;
  /** Sends all traffic via the relay. */
  relayOnly?: boolean;
  /** Keeps only the connection to the server while the node has no peers. */
  dormant?: boolean;
  /** How long `join` waits for the first pass, and then for a server. */
  startTimeout?: number;
  /** Shuts the node down if no server admits it for this long. */
  giveUpAfter?: number;
  /** How long a connection survives without a path. */
  pathLossTimeout?: number;
  /** Limits how long a closing connection keeps delivering data. */
  linger?: number;
  /** How long an outgoing datagram may be queued before it is dropped. */
  datagramMaxAge?: number;
  /** Limits the unread data of all peers, in bytes. Defaults to 1 GiB. */
  receiveBudget?: number;
  /** Limits the unread data of one peer, in bytes. Defaults to 768 MiB. */
  receiveBudgetPerPeer?: number;
  /**
   * Ed25519 public keys in PEM format. The node only accepts peers that have a pass from one of
   * these keys or are in `trustPeer`, and takes their identity from the pass instead of the server.
   */
  trustIssuer?: string | readonly string[];
  /** The IDs of trusted peers by name. The node rejects others, unless `trustIssuer` accepts them. */
  trustPeer?: Readonly<Record<string, string>>;
  /** Whether connections to peers use a post-quantum key exchange. Defaults to "prefer". */
  postQuantum?: "prefer" | "require" | "off";
  /** The network type that the node declares. */
  networkType?: string;
  /** The network type that the cluster must have. */
  expectNetwork?: string;
  /**
   * Whether the node may request a port mapping from its router using PCP, NAT-PMP or UPnP.
   * Defaults to true. Only the Node.js addon can do so, and this has no effect elsewhere.
   */
  portMapping?: boolean;
  /** Node.js addon only: a file that stores the private key. It is created if necessary. */
  keyFile?: string;
  /** Node.js addon only: the fingerprints of trusted server certificates. */
  fingerprint?: string | readonly string[];
  /** Node.js addon only: the authorities to trust instead of the system's, as PEM text. */
  rootCertificates?: string | readonly string[];
  /** Node.js addon only: the URL of a proxy, or an empty string to use none. */
  proxy?: string;
  /** Node.js addon only: the local address of the UDP socket. */
  udpAddr?: string;
  /** Node.js addon only: the address at which peers can reach the node. */
  nodeAddr?: string;
  /** Node.js addon only: routes via another node once that has been faster for this long. */
  detours?: number;
}
