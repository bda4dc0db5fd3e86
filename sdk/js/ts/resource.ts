// The base class of the objects that refer to something in the Rust module.

/** An object whose state lives outside of JavaScript, like that of a `WebSocket`. */
export abstract class Resource {
  /**
   * Vue wraps objects without a tag in a proxy, through which private fields are inaccessible.
   * @internal
   */
  get [Symbol.toStringTag](): string {
    return "Meetpoint";
  }
}
