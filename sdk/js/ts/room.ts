// Rooms, which notify their members when a node enters or leaves.

import type { Handle } from "./bridge.js";
import { Channel } from "./channel.js";
import { MeetpointError, handled } from "./errors.js";
import { subscribe } from "./iterate.js";
import type { AbortOptions, ChannelOptions } from "./options.js";
import { Resource } from "./resource.js";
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
  /** The member's position in the order of entry. See {@link Room.order}. */
  order: number;
}

/** A change in a room. `joined` is repeated when the description of a member changes. */
export interface RoomEvent {
  type: "joined" | "left";
  member: RoomMember;
  /** With `joined`, whether the same process is back after a short disconnect. */
  returned: boolean;
  /** With `left`, whether the member has only lost its connection, and has two minutes to return. */
  mayReturn: boolean;
}

/**
 * A room that this node is in until you call {@link leave}.
 *
 * Iterating over it yields the members that were already there, and then all changes. The iteration
 * ends when you leave the room or the cluster. It throws if the server removes the node from the
 * room, or if the node shuts down for another reason.
 */
export class Room extends Resource {
  readonly #handle: Handle;
  readonly #leave: () => void;
  readonly #channels: Channel[] = [];
  readonly #channelLoops = new Set<string>();

  /** @internal */
  constructor(handle: Handle, scope: Scope) {
    super();
    this.#handle = handle;
    this.#leave = scope.own((failure) => {
      // Releasing the handle is not enough, because each loop and channel refers to the room. After
      // a failure, leaving would make them stop quietly.
      if (!failure) void handled(handle.call("leave"));
      handle.release(failure ?? (() => new MeetpointError("node_ended", "this node has left the room")));
      this.#channels.length = 0;
    });
  }

  /** The other current members, regardless of which events you have read. */
  get members(): RoomMember[] {
    return this.#handle.released ? [] : this.#handle.callSync("members");
  }

  /**
   * Whether {@link members} contains all members that are online. This is false while the node is
   * disconnected, and for up to 40 seconds after a server restart.
   */
  get complete(): boolean {
    return !this.#handle.released && this.#handle.callSync<boolean>("is_complete");
  }

  /**
   * This node's position in the order of entry. Members that entered earlier have a lower `order`,
   * and all members see the same values.
   */
  get order(): number {
    return this.#handle.released ? 0 : this.#handle.callSync("order");
  }

  /**
   * Opens a channel for messages. Further calls with the same arguments return the same object.
   *
   * @example
   * const chat = room.channel("chat");
   * await chat.broadcast("hello");
   * for await (const { from, data } of chat) console.log(from.name, data);
   */
  channel(name: string, { reliable = true }: ChannelOptions = {}): Channel {
    const opened = this.#channels.find((channel) => channel.name === name && channel.reliable === reliable);
    if (opened) return opened;

    const channel = new Channel(this.#handle, name, reliable, this.#channelLoops);
    this.#channels.push(channel);
    return channel;
  }

  /** Waits for the next event. Returns null once you have left the room or the cluster. */
  next({ signal }: AbortOptions = {}): Promise<RoomEvent | null> {
    return this.#handle.next("next", signal);
  }

  /** Consumes events until one reports a new member that is still in the room. */
  nextJoined({ signal }: AbortOptions = {}): Promise<RoomMember> {
    return this.#handle.call("next_joined", [], signal);
  }

  /**
   * Iterates over the room until the signal is aborted.
   *
   * A loop continues where the previous one has stopped. If another loop is still running, the new
   * one starts with the current members instead, and both receive all further events.
   */
  events({ signal }: AbortOptions = {}): AsyncIterableIterator<RoomEvent> {
    return subscribe(this.#handle, "events", signal);
  }

  /** Leaves the room. Queued messages are still delivered in the background. */
  leave(): void {
    this.#leave();
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<RoomEvent> {
    return this.events();
  }
}
