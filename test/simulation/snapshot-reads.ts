// The client of a seed that takes snapshots beside all other clients: of every key, of a range, or
// of some named keys. test/lab/history/snapshots.ts checks them when the run is over.

import type { Selection } from '../../server/shardkv/snapshot/protocol.ts'
import type { SnapshotRecord } from '../lab/history/snapshots.ts'
import type { Random } from '../support/random.ts'
import { ACCOUNTS } from './bank.ts'
import type { Cluster } from './cluster.ts'
import { KEYS as EDITED_KEYS } from './editor.ts'
import { ALL_KEYS, SnapshotClient, selectionOf } from './snapshot-client.ts'

const REST_MICROS_MAX = 1_000_000

export class SnapshotReads {
  readonly records: SnapshotRecord[] = []
  isBusy = false
  private readonly cluster: Cluster
  private readonly random: Random
  private readonly client: SnapshotClient
  private isOver = false

  constructor(cluster: Cluster, random: Random) {
    this.cluster = cluster
    this.random = random
    this.client = new SnapshotClient(cluster)
  }

  stop(): void {
    this.isOver = true
  }

  next(): void {
    this.cluster.world.after(this.random.between(0, REST_MICROS_MAX), () => {
      if (!this.isOver) this.read(this.drawSelection())
    })
  }

  private drawSelection(): Selection {
    const { random } = this
    if (random.chance(0.4)) return ALL_KEYS
    if (random.chance(0.3)) return selectionOf(ACCOUNTS)
    const keys = random.shuffled(EDITED_KEYS).slice(0, random.between(2, 4)).sort()
    return random.chance(0.5) ? selectionOf(keys) : { ...ALL_KEYS, from: keys[0], to: keys.at(-1) }
  }

  private read(selection: Selection): void {
    const { world } = this.cluster
    const calledAt = world.now
    this.isBusy = true
    this.client.read(selection, outcome => {
      this.isBusy = false
      world.count(`snapshot read: ${outcome.type}`)
      world.trace?.(`${world.now} snapshot read since ${calledAt}: ${outcome.type}`)
      this.next()
      if (outcome.type !== 'read') return
      const found = outcome.entries.map(({ key, version, value }) => {
        return { key, version, value: Buffer.from(value).toString('latin1') }
      })
      const covers = (key: string): boolean =>
        selection.type === 'keys'
          ? selection.keys.some(([named]) => named === key)
          : key >= selection.from && (selection.to === '' || key < selection.to)
      this.records.push({ client: 'snapshot', calledAt, returnedAt: world.now, covers, found })
    })
  }
}
