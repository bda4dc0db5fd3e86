// Rooms, which notify their members when a node enters or leaves.

import type { Handle } from "./bridge.js";
import { MeetpointError } from "./errors.js";
import { iterate } from "./iterate.js";
import type { AbortOptions } from "./options.js";
import type { Scope } from "./scope.js";

/** Another node in a room. */
export interface RoomMember {
  id: string;
  name: string;
  /** The user who owns the node, as provided by the server. */
  owner: string | null;
  /** The node's tags, as provided by the server. */
  tags: string[];
  /** Information that the member has set itself, and that nobody has verified. */
  metadata: Record<string, string>;
}

/** A change in a room. `joined` is repeated when the description of a member changes. */
export interface RoomEvent {
  type: "joined" | "left";
  member: RoomMember;
}

/**
 * A room that this node is in until you call {@link leave}.
 *
 * Iterating over it yields the members that were already there, and then all changes. The iteration
 * ends when the node leaves, and throws if the server removes the node from the room.
 */
export class Room {
  readonly #handle: Handle;
  readonly #leave: () => void;

  /** @internal */
  constructor(handle: Handle, scope: Scope) {
    this.#handle = handle;
    this.#leave = scope.own(() =>
      handle.release(() => new MeetpointError("node_ended", "this node has left the room")),
    );
  }

  /** The other current members, regardless of which events you have read. */
  get members(): RoomMember[] {
    return this.#handle.released ? [] : this.#handle.callSync("members");
  }

  /** Waits for the next event. Returns null once the node has left the room. */
  next({ signal }: AbortOptions = {}): Promise<RoomEvent | null> {
    return this.#handle.next("next", signal);
  }

  /** Consumes events until one reports a new member that is still in the room. */
  nextJoined({ signal }: AbortOptions = {}): Promise<RoomMember> {
    return this.#handle.call("next_joined", [], signal);
  }

  /** Leaves the room. */
  leave(): void {
    this.#leave();
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<RoomEvent> {
    return iterate((signal) => this.next({ signal }));
  }
}
