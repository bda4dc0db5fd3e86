// The `Node` class.

import type { Handle } from "./bridge.js";
import type { Connection } from "./connection.js";
import { MeetpointError, handled, hasKind } from "./errors.js";
import { type NodeEvent, type Peer, camelCaseKeys, toEvent } from "./events.js";
import { iterate, replay } from "./iterate.js";
import type { AbortOptions, ConnectOptions, PeerRef, RoomOptions } from "./options.js";
import { Protocol, connectArguments, nameOrId } from "./protocol.js";
import { Resource } from "./resource.js";
import { Room } from "./room.js";
import { Scope } from "./scope.js";
import type { NodeState } from "./state.js";
import { Listener, Stream, type StreamFields } from "./stream.js";

/** @internal */
export interface NodeFields {
  handle: number;
  id: string;
  name: string;
  cluster: string;
}

/** A member of a cluster, created by `join`. It reconnects to the server automatically. */
export class Node extends Resource {
  /** The node's ID, which is its public key. */
  readonly id: string;
  /** The node's name, from the options or from its first pass. */
  readonly name: string;
  /** The cluster's name. */
  readonly cluster: string;
  /** Resolves when the node has shut down. Its {@link state} then contains the reason. */
  readonly closed: Promise<void>;

  readonly #handle: Handle;
  readonly #scope = new Scope();
  readonly #defaultProtocol: Protocol;
  readonly #protocols = new Map<string, Protocol>();
  #final?: Pick<Node, "undelivered" | "membership" | "limitsReached" | "state"> & { events: NodeEvent[] };

  /** @internal */
  constructor(handle: Handle, fields: NodeFields) {
    super();
    this.id = fields.id;
    this.name = fields.name;
    this.cluster = fields.cluster;
    this.#handle = handle;
    this.#defaultProtocol = new Protocol(handle, this.#scope);
    this.closed = handled(this.#watch());
  }

  /** The connection to the server, the cluster's network, and the node's reachability and NAT. */
  get state(): NodeState {
    return this.#final ? this.#final.state : camelCaseKeys(this.#handle.callSync("state"));
  }

  /**
   * The other nodes that are online, sorted by name. The server announces at most 100.
   *
   * The list is kept while the node is disconnected, and every change has an event.
   */
  get peers(): Peer[] {
    return this.#final ? [] : camelCaseKeys(this.#handle.callSync("peers"));
  }

  /** A report for each connection that closed before the peer had acknowledged all data. */
  get undelivered(): string[] {
    return this.#final ? this.#final.undelivered : this.#handle.callSync("undelivered");
  }

  /** How often the node has reached each limit, such as `max_peers`. Others are omitted. */
  get limitsReached(): Record<string, number> {
    return this.#final ? this.#final.limitsReached : this.#handle.callSync("limits_reached");
  }

  /** The certificate with which the node can join via other servers. It is not secret. */
  get membership(): string | null {
    return this.#final ? this.#final.membership : this.#handle.callSync("membership");
  }

  /**
   * Opens a byte stream to a service on a peer. Without `wait`, it times out after 30 seconds.
   *
   * @example
   * const { readable, writable } = await node.dial("bob", "upload");
   * await file.stream().pipeTo(writable);
   * console.log(await new Response(readable).text());
   */
  async dial(peer: PeerRef, service: string, options: ConnectOptions = {}): Promise<Stream> {
    const input = [...connectArguments(peer, options), service];
    const fields = await this.#handle.call<StreamFields>("dial", input, options.signal);
    return new Stream(this.#handle, fields, this.#scope);
  }

  /**
   * Starts a service that peers can dial. Throws if the service already has a listener.
   *
   * @example
   * for await (const { readable, writable } of node.listen("echo")) {
   *   readable.pipeTo(writable).catch(console.error);
   * }
   */
  listen(service: string): Listener {
    return new Listener(this.#handle.adopt(this.#handle.callSync("listen", [service])), this.#scope);
  }

  /** Opens a connection, which can carry many streams and datagrams. */
  connect(peer: PeerRef, options?: ConnectOptions): Promise<Connection> {
    return this.#defaultProtocol.connect(peer, options);
  }

  /**
   * Waits for the next incoming connection. Returns null once you have left the cluster, and throws
   * `node_ended` if the node has shut down for another reason.
   */
  accept(options?: AbortOptions): Promise<Connection | null> {
    return this.#defaultProtocol.accept(options);
  }

  /**
   * Registers a protocol with its own connections. Include a version, as in `chat/1`.
   *
   * Further calls with this name return the same object, until you close it.
   */
  protocol(name: string): Protocol {
    const registered = this.#protocols.get(name);
    if (registered) return registered;

    const handle = this.#handle.adopt(this.#handle.callSync("protocol", [name]));
    const protocol = new Protocol(handle, this.#scope, () => this.#protocols.delete(name));
    this.#protocols.set(name, protocol);
    return protocol;
  }

  /**
   * Enters a room, whose members can see each other.
   *
   * @example
   * const room = await node.room("game-7");
   * const stream = await node.dial(await room.nextJoined(), "moves");
   */
  async room(name: string, { metadata = {}, signal }: RoomOptions = {}): Promise<Room> {
    // React's strict mode aborts an effect immediately. The other members should not notice that.
    if (signal) await Promise.resolve();

    const room = await this.#handle.call<number>("room", [name, metadata], signal);
    return new Room(this.#handle.adopt(room), this.#scope);
  }

  /**
   * Subscribes to the node's events until it shuts down. The first ones describe its current state,
   * which includes the final event if it has already shut down.
   *
   * @example
   * for await (const event of node.events()) {
   *   if (event.type === "peer_joined") console.log(`${event.peer.name} is online`);
   * }
   */
  events({ signal }: AbortOptions = {}): AsyncIterableIterator<NodeEvent> {
    if (this.#final) return replay(this.#final.events);

    const events = this.#handle.adopt(this.#handle.callSync("events"));
    const next = async (stopped: AbortSignal) => {
      const event = await events.next<[string, object]>("next", stopped);
      return event && toEvent(event);
    };
    return iterate(next, () => events.release(), signal);
  }

  /**
   * Yields the current state and then each change, up to the one whose `server` is `ended`. A slow
   * loop skips to the latest state.
   *
   * @example
   * for await (const { server, reason } of node.states()) status.textContent = reason ?? server;
   */
  states({ signal }: AbortOptions = {}): AsyncIterableIterator<NodeState> {
    if (this.#final) return replay([this.#final.state]);

    const states = this.#handle.adopt(this.#handle.callSync("states"));
    const next = async (stopped: AbortSignal) => {
      return camelCaseKeys<NodeState | null>(await states.next("next", stopped));
    };
    return iterate(next, () => states.release(), signal);
  }

  /**
   * Waits until peers on the internet can connect to this node, and returns that state. Throws
   * `node_ended` if the node shuts down first.
   */
  async waitUntilUpgraded({ signal }: AbortOptions = {}): Promise<NodeState> {
    return camelCaseKeys(await this.#handle.call("wait_until_upgraded", [], signal));
  }

  /**
   * Describes why the path to a peer is direct or relayed, or why connecting has failed.
   *
   * The text is meant for people, and its wording may change.
   *
   * @example
   * if (!stream.path.direct) console.log(node.explain(stream.peer));
   */
  explain(peer: PeerRef): string {
    return this.#handle.callSync("explain", [nameOrId(peer)]);
  }

  /** Takes the node offline until it is resumed. Connections survive for `pathLossTimeout`. */
  async suspend(): Promise<void> {
    await this.#command("suspend");
  }

  /** Makes a suspended node rejoin and restore its paths in the background. */
  async resume(): Promise<void> {
    await this.#command("resume");
  }

  /** Makes the node check its server and its paths immediately, because the network has changed. */
  async networkChanged(): Promise<void> {
    await this.#command("network_changed");
  }

  /**
   * Delivers the data that has been written, closes all connections and leaves the cluster.
   *
   * You can call this more than once. Check {@link undelivered} afterward to detect lost data.
   * As with `Stream.close`, a running `pipeTo` is truncated, and the peer sees no error.
   */
  async leave(): Promise<void> {
    await Promise.all([...this.#scope.links].map((link) => link.flush()));
    await this.#command("leave");
    await this.closed;
  }

  /** Calls a method that has no effect once the node has shut down, whatever the reason. */
  async #command(method: string): Promise<void> {
    try {
      await this.#handle.call(method);
    } catch (error) {
      if (!hasKind(error, "node_ended")) throw error;
    }
  }

  async #watch(): Promise<void> {
    const cause = await this.#handle.call<MeetpointError | null>("closed");
    const failure = cause ? () => new MeetpointError(cause.kind, cause.message, cause) : undefined;

    const events: NodeEvent[] = [];
    for await (const event of this.events()) events.push(event);

    const { undelivered, membership, limitsReached, state } = this;
    this.#final = { undelivered, membership, limitsReached, state, events };

    const hasLeft = () => new MeetpointError("node_ended", "this node has shut down; join again");
    this.#handle.release(failure ?? hasLeft);
    for (const close of this.#scope.closers) close(failure);
  }
}
