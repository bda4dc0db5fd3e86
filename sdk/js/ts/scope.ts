// Tracks the open objects of a node.

/** The objects that a node must flush or close when it shuts down. They remove themselves. */
export class Scope {
  /** Streams and connections. */
  readonly links = new Set<{ flush(): Promise<void> }>();
  /** Functions that close listeners, protocols and rooms. */
  readonly closers = new Set<() => void>();

  /** Returns a function that calls `close` at most once. The node's shutdown also calls it. */
  own(close: () => void): () => void {
    const closer = () => {
      if (this.closers.delete(closer)) close();
    };
    this.closers.add(closer);
    return closer;
  }
}
