// The public API, which all entry points export.

export { Channel } from "./channel.js";
export type { BidirectionalStream } from "./connection.js";
export { Connection } from "./connection.js";
export type { CloseInfo, CloseReason, ErrorKind, PeerClose } from "./errors.js";
export { MeetpointError } from "./errors.js";
export type { NodeEvent, Peer } from "./events.js";
export { join, newKey } from "./join.js";
export type { ConnectionStats, PathInfo, PeerIdentity } from "./link.js";
export type { Backend, LoadOptions } from "./load.js";
export { load } from "./load.js";
export type { Message, Missed, MissedReason } from "./message.js";
export { Node } from "./node.js";
export type * from "./options.js";
export { Protocol } from "./protocol.js";
export type { RoomEvent, RoomMember } from "./room.js";
export { Room } from "./room.js";
export type { NodeState } from "./state.js";
export { Listener, Stream } from "./stream.js";
