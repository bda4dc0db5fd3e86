// Errors and close reasons.

/**
 * The category of a {@link MeetpointError}.
 *
 * - `argument`: an argument is invalid, so the same call will fail again.
 * - `start`: the node could not start with these options on this system.
 * - `no_server`: no server admitted the node in time, or no pass could be fetched.
 * - `rejected`: the server rejected the node.
 * - `refused`: the peer is offline or unreachable, or access to it or to a room was denied.
 * - `handshake`: there is a path to the peer, but the handshake failed.
 * - `protocol_not_accepted`: the peer is not listening for the service or protocol.
 * - `node_ended`: the node has shut down, or the room or protocol was closed. If the server has
 *   rejected the node, `code` and the message contain the reason.
 * - `connection`: the connection is closed. See `closeReason`.
 * - `stream`: one side aborted or canceled the stream.
 * - `timeout`: dialing or connecting timed out.
 * - `internal`: the library panicked. All calls fail until the page or process is restarted.
 */
export type ErrorKind =
  | "argument"
  | "start"
  | "no_server"
  | "rejected"
  | "refused"
  | "handshake"
  | "protocol_not_accepted"
  | "node_ended"
  | "connection"
  | "stream"
  | "timeout"
  | "internal";

/** Why a connection closed. Future versions may add reasons, so handle the default case. */
export type CloseReason =
  | "closed"
  | "node_ended"
  | "closed_by_peer"
  | "peer_left"
  | "peer_restarted"
  | "peer_removed"
  | "peer_busy"
  | "not_accepted"
  | "path_lost"
  | "timed_out"
  | "access_revoked"
  | "removed"
  | "protocol_violation"
  | "reset"
  | "over_budget"
  | "peer_pass_expired"
  | "access_expired";

/** The code and message with which the peer's application closed a connection. */
export interface PeerClose {
  code: number;
  message: string;
}

/** Describes how a connection closed. */
export interface CloseInfo {
  reason: CloseReason;
  /** A description for logs and error messages. */
  message: string;
  /** Whether connecting again may succeed. */
  transient: boolean;
  /** Set if the reason is `closed_by_peer`. */
  peerClose: PeerClose | null;
}

/** The error type of this package. An aborted call rejects with its signal's reason instead. */
export class MeetpointError extends Error {
  override readonly name = "MeetpointError";
  /** The category of the error. */
  readonly kind: ErrorKind;
  /** The stable error code from the server or the peer, such as `access_denied`. */
  readonly code: string | null;
  /** Details from the server, such as a moderator's reason for a removal from a room. */
  readonly detail: string | null;
  /** Whether trying again later, on a new connection if necessary, may succeed. */
  readonly transient: boolean;
  /** Why the connection closed, if that caused the error. */
  readonly closeReason: CloseReason | null;
  /** Set if the close reason is `closed_by_peer`. */
  readonly peerClose: PeerClose | null;
  /**
   * Whether the node has shut down although the application did not request it.
   * @internal
   */
  readonly unexpected: boolean;

  constructor(kind: ErrorKind, message: string, fields: Partial<MeetpointError> = {}) {
    super(message, fields);
    this.kind = kind;
    this.code = fields.code ?? null;
    this.detail = fields.detail ?? null;
    this.transient = fields.transient ?? false;
    this.closeReason = fields.closeReason ?? null;
    this.peerClose = fields.peerClose ?? null;
    this.unexpected = fields.unexpected ?? false;
  }
}

/** @internal */
export function hasKind(error: unknown, kind: ErrorKind): error is MeetpointError {
  return error instanceof MeetpointError && error.kind === kind;
}

/**
 * Marks a promise as handled. Code that awaits it still sees a rejection.
 * @internal
 */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}
