// A part of a node that exists once for all replicas of a host, such as its tokens or connections.

import type { NodeRun } from './node-run.ts'

export class SharedPart<Part> {
  private readonly parts = new WeakMap<NodeRun, Part>()

  /**
   * Returns the part of this run's host, and creates it on first use. `create` logs and registers
   * its clean-up on `host`, and must keep nothing of the calling replica, which may end earlier.
   */
  of(run: NodeRun, create: (host: NodeRun) => Part): Part {
    const part = this.parts.get(run.host) ?? create(run.host)
    this.parts.set(run.host, part)
    return part
  }
}
