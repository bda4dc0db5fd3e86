// The events of a node.

/** Another node in the cluster that is online. */
export interface Peer {
  id: string;
  name: string;
  /** The peer's network class, or null if the server has not determined it yet. */
  class: string | null;
  /** Whether the server expects that the peer needs a relay. */
  relayed: boolean;
}

/**
 * A change in the state of a node or one of its peers. Future versions may add types.
 *
 * After `disconnected`, the node tries to reconnect within `retryIn` milliseconds, and then reports
 * `joined` again. The `code` is null if the connection was lost or the server is unreachable. A
 * node that fails a check that it has passed before also reports `disconnected`, and keeps trying.
 *
 * `rejected`, `given_up`, `task_failed` and `left` are final. If you fall more than 256 events
 * behind, the oldest ones are replaced with `missed`.
 */
export type NodeEvent =
  | {
      type: "joined";
      id: string;
      cluster: string;
      kind: string;
      effective: string;
      again: boolean;
      server: string;
    }
  | {
      type: "classified";
      class: string;
      evidence: string;
      observed: string | null;
      relayed: boolean;
      reachability: string;
      publicAddress: string | null;
    }
  | { type: "cluster_changed"; effective: string }
  | { type: "behavior"; nat: Record<string, unknown> }
  | { type: "peer_joined"; peer: Peer }
  | { type: "peer_left"; id: string }
  | { type: "peer_removed"; id: string }
  | { type: "disconnected"; code: string | null; hint: string | null; retryIn: number }
  | { type: "rejected"; code: string; hint: string }
  | { type: "given_up"; reason: string }
  | { type: "task_failed"; task: string; reason: string }
  | { type: "left" }
  | { type: "missed"; count: number };

/**
 * Converts an event from the format that all language bindings share.
 * @internal
 */
export function toEvent([name, fields]: [string, object]): NodeEvent {
  const event = { type: snakeCase(name), ...camelCaseKeys<object>(fields) } as NodeEvent;
  if (event.type === "disconnected") event.retryIn *= 1000;
  return event;
}

/** @internal */
export function camelCaseKeys<T>(value: unknown): T {
  if (Array.isArray(value)) return value.map(camelCaseKeys) as T;
  if (typeof value !== "object" || value === null) return value as T;

  const entries = Object.entries(value).map(([key, item]) => [
    key.replace(/_(.?)/g, (_, letter: string) => letter.toUpperCase()),
    camelCaseKeys(item),
  ]);
  return Object.fromEntries(entries) as T;
}

/** @internal */
export function snakeCase(name: string): string {
  return name.replace(/\B[A-Z]/g, "_$&").toLowerCase();
}
