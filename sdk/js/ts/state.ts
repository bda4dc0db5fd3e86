// The state of a node.

/**
 * A snapshot of how a node is connected.
 *
 * While the node is disconnected from the server, the other fields keep their last known values.
 */
export interface NodeState {
  /** The connection to the server. It is `ended` once the node has shut down. */
  server: "connected" | "disconnected" | "ended";
  /** Why the node is disconnected or has shut down, or null while it is connected. */
  reason: string | null;
  /** Whether the cluster is currently operating as private or public. */
  network: "PRIVATE" | "PUBLIC";
  /** How peers outside the node's private network can reach it, or null until that is known. */
  reachability: "private_only" | "hole_punching" | "relay_only" | "public" | null;
  /** The node's public IP address and port, if it is known. */
  publicAddress: string | null;
  /** The behavior of the node's NAT, or null if it has not been measured on this network. */
  nat: Record<string, unknown> | null;
  /** Whether peers on the internet can connect to the node. */
  isUpgraded: boolean;
}
