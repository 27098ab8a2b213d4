// A simulated replica's retained log and store copies. Reads and copies take a while or fail, old
// slots are lost to damage, and a crash may lose the newest.

import type { CatchUpIo } from '../../server/base/catch-up-io.ts'
import type { CopiedStore, Input, StoreCopy } from '../../server/base/contract.ts'
import { copyOf, MemoryRetainedLog } from '../support/core/memory-catch-up.ts'
import type { Random } from '../support/random.ts'
import type { AnyNode } from './node.ts'
import type { World } from './world.ts'

export type CatchUpOptions = {
  readonly world: World
  readonly random: Random
  /** The other replicas of the group that this one may copy from. */
  readonly donors: () => readonly AnyNode[]
}

export class SimulatedCatchUp implements CatchUpIo {
  readonly retained: MemoryRetainedLog
  private readonly node: AnyNode
  private readonly options: CatchUpOptions
  private incarnation = ''

  constructor(node: AnyNode, options: CatchUpOptions) {
    this.node = node
    this.options = options
    this.retained = new MemoryRetainedLog(options.random.pick([0, 20, 200, 2_000]))
  }

  onStart(): void {
    const { node, retained } = this
    const { random } = this.options
    const lost = random.pick([0, 0, 3])
    retained.reopen(node.incarnation === this.incarnation ? node.store.applied() - lost : 0)
    retained.roomBytes = random.chance(0.1) ? 0 : Number.POSITIVE_INFINITY
    this.incarnation = node.incarnation
  }

  read(request: Parameters<CatchUpIo['read']>[0]): void {
    const { world, random } = this.options
    this.later(random.skewed(50, 10_000), () => {
      if (random.chance(0.01)) this.retained.dropBelow(request.from + 1)
      const read = this.retained.read(request)
      world.count(read.values.length > 0 ? 'retained log: read' : 'retained log: lost')
      return read
    })
  }

  copyStore(logId: string): StoreCopy {
    const { random, donors } = this.options
    const copy = { progress: null, abort: () => undefined }
    const donor = donors().find(one => one.status()?.isReady && one.status()?.formation === logId)
    const isFit = donor !== undefined && donor.marked <= this.node.knows && random.chance(0.7)
    const store = isFit ? this.copyFrom(donor) : null
    this.later(random.skewed(1_000, 200_000), () => ({ type: 'storeCopied', copy, store }))
    return copy
  }

  private copyFrom(donor: AnyNode): CopiedStore {
    const { store, address, clock } = this.node
    donor.deliver({ type: 'lent', replica: address.replica })
    const copied = copyOf({ ...donor.address, store: donor.store, rules: donor.marked }, store)
    const commit = (): void => {
      copied.commit()
      // The file is durable at once, before the log's record of it.
      store.beginRound()
      store.endRound()
      this.options.world.count('store copy: installed')
    }
    return { ...copied, startedAt: clock.micros(), commit }
  }

  /** Delivers an input, unless the process has ended meanwhile. */
  private later(micros: number, input: () => Input<never>): void {
    const { node } = this
    const { starts } = node
    this.options.world.after(micros, () => {
      if (node.isUp && node.starts === starts) node.deliver(input())
    })
  }
}
