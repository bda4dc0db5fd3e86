// @ts-check
// The paths in the list of members. The chat also works without this module.
//
// All connections between two nodes share one path, so an idle one shows how messages travel.

/** @import { Connection, Protocol, RoomMember } from '/meetpoint/index.js' */

export class Paths {
  /** @type {Map<string, Connection | null>} */
  #connections = new Map();
  #protocol;

  /** @param {Protocol} protocol */
  constructor(protocol) {
    this.#protocol = protocol;
    this.#accept().catch(console.warn);
  }

  /** @param {RoomMember} member */
  get({ id }) {
    return this.#connections.get(id)?.path;
  }

  /** @param {RoomMember} member */
  async watch({ id }) {
    if (this.#connections.has(id)) return;
    this.#connections.set(id, null);

    try {
      const connection = await this.#protocol.connect(id);
      this.#connections.set(id, connection);
      await connection.closed;
    } catch (error) {
      console.warn(error);
    }
    this.#connections.delete(id);
  }

  async #accept() {
    while (await this.#protocol.accept()) {
      // The connection stays open until the peer closes it.
    }
  }
}
