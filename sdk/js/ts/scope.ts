// Tracks the open objects of a node.

import type { MeetpointError } from "./errors.js";

/** Closes an object. If the node has shut down unexpectedly, `failure` creates the error. */
type Close = (failure?: () => MeetpointError) => void;

/** The objects that a node must flush or close when it shuts down. They remove themselves. */
export class Scope {
  /** Streams and connections. */
  readonly links = new Set<{ flush(): Promise<void> }>();
  /** Functions that close listeners, protocols and rooms. */
  readonly closers = new Set<Close>();

  /** Returns a function that calls `close` at most once. The node's shutdown also calls it. */
  own(close: Close): () => void {
    const closer: Close = (failure) => {
      if (this.closers.delete(closer)) close(failure);
    };
    this.closers.add(closer);
    return closer;
  }
}
