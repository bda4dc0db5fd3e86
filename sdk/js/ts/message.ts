// Messages and reports, and their conversion for the Rust module.

import { MeetpointError } from "./errors.js";
import { toBytes } from "./halves.js";
import type { Bytes, Data } from "./options.js";
import type { RoomMember } from "./room.js";

/** A message that was received on a channel. */
export interface Message {
  /** The sender, which is authenticated by its key. */
  from: RoomMember;
  /** A string if the sender sent text, and bytes otherwise. */
  data: string | Bytes;
}

/** Why a node gave up on messages. Future versions may add reasons, so handle the default case. */
export type MissedReason =
  | "member_left"
  | "sender_left"
  | "queue_full"
  | "timed_out"
  | "channel_not_open"
  | "access_denied"
  | "unsupported"
  | "unreachable";

/**
 * A report that a member may have missed messages from this node. They are not sent again, unless
 * the reason is `unreachable`.
 */
export interface Missed {
  member: RoomMember;
  /** The number of messages that the member has not confirmed. */
  count: number;
  reason: MissedReason;
  /** A description for logs and error messages. */
  message: string;
}

const NEWLINE = 0x0a;

// These are created on first use, because some test environments lack them during the import.
let encoder: TextEncoder | undefined;
let decoder: TextDecoder | undefined;

/** @internal */
export function encodeData(data: string | Data): Uint8Array {
  encoder ??= new TextEncoder();
  if (typeof data === "string") return encoder.encode(data);
  if (ArrayBuffer.isView(data) || data instanceof ArrayBuffer) return toBytes(data);

  const type = Object.prototype.toString.call(data).slice("[object ".length, -1);
  const fix = type === "Blob" || type === "File" ? "await data.arrayBuffer()" : "JSON.stringify(data)";
  throw new MeetpointError("argument", `expected a string or binary data, not ${type}; send \`${fix}\``);
}

/**
 * Decodes a line of JSON that is followed by the content.
 * @internal
 */
export function decodeMessage(encoded: Bytes): Message {
  // By default, a decoder would remove a byte order mark from the start of the text.
  decoder ??= new TextDecoder("utf-8", { ignoreBOM: true });

  const headerEnd = encoded.indexOf(NEWLINE);
  const header = decoder.decode(encoded.subarray(0, headerEnd));
  const { from, isText } = JSON.parse(header) as { from: RoomMember; isText: boolean };

  // Bytes are copied so that `data.buffer` contains only the message.
  const content = encoded.subarray(headerEnd + 1);
  return { from, data: isText ? decoder.decode(content) : content.slice() };
}
