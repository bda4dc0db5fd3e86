// Channels, on which the members of a room send messages to each other.

import type { Handle } from "./bridge.js";
import { MeetpointError } from "./errors.js";
import { iterate } from "./iterate.js";
import { type Message, type Missed, decodeMessage, encodeData } from "./message.js";
import type { AbortOptions, Bytes, Data, PeerRef } from "./options.js";
import { nameOrId } from "./protocol.js";
import { Resource } from "./resource.js";
import type { RoomMember } from "./room.js";

/**
 * A named channel for messages, created by `room.channel`. The node connects to the members, and
 * reconnects when necessary.
 *
 * Iterating over it yields the incoming messages. After the last one, the iteration ends if you
 * have left the room or the cluster. It throws if the server has removed the node from the room, or
 * if the node has shut down for another reason.
 */
export class Channel extends Resource {
  /** The channel's name. */
  readonly name: string;
  /** Whether outgoing messages arrive once and in order. Otherwise, they are sent as datagrams. */
  readonly reliable: boolean;

  /** Only the garbage collector releases this, because it remains readable after leaving. */
  readonly #handle: Handle;
  /** The running loops over all channels of the room. */
  readonly #loops: Set<string>;

  /** @internal */
  constructor(room: Handle, name: string, reliable: boolean, loops: Set<string>) {
    super();
    this.name = name;
    this.reliable = reliable;
    this.#handle = room.adopt(room.callSync("channel", [name, reliable]));
    this.#loops = loops;
  }

  /**
   * Sends text or bytes to one member: up to 1 MiB, or 1,024 bytes on an unreliable channel.
   *
   * The message is copied and queued immediately, so calls keep their order even if you do not
   * await them. The promise waits while the member has more than 4 MiB queued. Aborting that wait
   * does not withdraw the message. Later failures are reported by {@link missed}.
   *
   * @example
   * for await (const { from } of chat) await chat.send(from, "thanks");
   */
  async send(member: PeerRef, data: string | Data, { signal }: AbortOptions = {}): Promise<void> {
    if (data === undefined) {
      throw new MeetpointError("argument", "send expects a member and data; use broadcast to send to everyone");
    }

    const values = [typeof data === "string", nameOrId(member)];
    return this.#handle.call("send", { values, data: encodeData(data) }, signal);
  }

  /**
   * Like {@link send}, but sends to all other members. It only waits for the fastest one, and never
   * fails because of a single member.
   *
   * @example
   * await moves.broadcast(JSON.stringify({ x, y }));
   */
  async broadcast(data: string | Data, { signal }: AbortOptions = {}): Promise<void> {
    const values = [typeof data === "string"];
    return this.#handle.call("broadcast", { values, data: encodeData(data) }, signal);
  }

  /**
   * Waits for the next message, which no other call or loop will receive. Returns null once you
   * have left the room or the cluster and all messages have been read.
   */
  async receive({ signal }: AbortOptions = {}): Promise<Message | null> {
    const encoded = await this.#handle.next<Bytes>("receive", signal);
    return encoded && decodeMessage(encoded);
  }

  /**
   * Iterates over the incoming messages until the signal is aborted.
   *
   * A loop continues where the previous one has stopped. Throws if another loop over a channel with
   * this name is still running, because each would only receive some of the messages.
   */
  messages({ signal }: AbortOptions = {}): AsyncIterableIterator<Message> {
    return this.#loop("messages", (stopped) => this.receive({ signal: stopped }), signal);
  }

  /**
   * Iterates over the reports about members that may have missed messages from this node. It ends
   * after the node has left the room. As with {@link messages}, only one loop can run at a time.
   *
   * @example
   * for await (const { message } of chat.missed()) console.warn(message);
   */
  missed({ signal }: AbortOptions = {}): AsyncIterableIterator<Missed> {
    return this.#loop("reports", (stopped) => this.#handle.next<Missed>("missed", stopped), signal);
  }

  /**
   * Iterates over the members from which this node may have missed reliable messages, including
   * each member that leaves. A gap is reported after you have read the messages before it. Only one
   * loop can run at a time.
   *
   * @example
   * for await (const _ of edits.gaps()) await edits.broadcast("please send your state");
   */
  gaps({ signal }: AbortOptions = {}): AsyncIterableIterator<RoomMember> {
    return this.#loop("gaps", (stopped) => this.#handle.next<RoomMember>("next_gap", stopped), signal);
  }

  /**
   * Waits for the reliable messages that were sent so far, and returns the members that have not
   * confirmed all of them. It does not wait for a member that is disconnected, has not opened the
   * channel, or has made no progress for ten seconds.
   */
  flush({ signal }: AbortOptions = {}): Promise<RoomMember[]> {
    return this.#handle.call("flush", [], signal);
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Message> {
    return this.messages();
  }

  #loop<T>(
    items: "messages" | "reports" | "gaps",
    next: (stopped: AbortSignal) => Promise<T | null>,
    signal?: AbortSignal,
  ): AsyncIterableIterator<T> {
    const subject = `the ${items} of the channel "${this.name}"`;
    if (this.#loops.has(subject)) {
      const message =
        `another loop is already reading ${subject}; use a single loop, or stop the other one ` +
        `first. In a React effect, use ${items === "reports" ? "missed" : items}({ signal }), ` +
        "and abort the signal in the cleanup";
      throw new MeetpointError("argument", message);
    }

    // An invalid or aborted signal must not leave the channel occupied.
    const loop = iterate(next, () => this.#loops.delete(subject), signal);
    if (!signal?.aborted) this.#loops.add(subject);
    return loop;
  }
}
