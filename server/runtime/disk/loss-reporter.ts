// Reports the losses of writes that this replica has witnessed (vote-witness.ts) to the
// shardmasters, which raise the epoch once for each (shardmaster/recovery/rollback.ts).
//
// A loss is noted in `losses.json` before the directory is quarantined. The file stays in the data
// directory, so the report outlasts restarts, the removal of the quarantined data, and a cluster
// version that cannot take it yet.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Address, Message } from '../../base/contract.ts'
import { jsonOf } from '../../base/json.ts'
import { RULES } from '../../base/rules.ts'
import { flag, list, object, text, uint, type ValueOf } from '../../base/schema.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import { decodeOrNull } from '../../client/shardmaster/config-decode.ts'
import type { PeerResponse } from '../../http/peer-endpoint.ts'
import {
  parseHistories,
  type Rollback,
  rollbackOf,
  type VoteHistory,
} from '../../network/vote-history.ts'
import { readVotes } from '../../node/vote-file.ts'
import { lossFields } from '../../shardmaster/recovery/rollback.ts'
import { replaceDataFile } from '../../storage/atomic-file.ts'
import { lostWritesIn } from '../quarantine.ts'

/** The peer request whose body is the vote histories of a replaced replica's directory. */
export const FORMER_VOTES = 'formerVotes'

const LOSSES_FILE = 'losses.json'
/** Older notes are dropped. The epoch that a later loss raises covers their writes too. */
const NOTES_MAX = 16

const note = object({
  ...lossFields,
  /** The incarnation that held the writes. */
  witness: text(64),
  /** The cluster version at the time. An emptied replica knows none until it has caught up. */
  rules: uint,
  isRecorded: flag,
})
type Note = ValueOf<typeof note>
const notes = list(note, NOTES_MAX)

export type LossReporterOptions = {
  readonly dir: string
  readonly status: () => Pick<ReplicaStatus, 'gid' | 'incarnation' | 'formation' | 'rules'>
  /** This replica's vote history, or a peer's as the peer last told it. */
  readonly historyOf: (replica: number) => VoteHistory | undefined
  readonly sendToShardmasters: (message: Message) => void
  /** The notes could not be saved. They are still reported until the replica stops. */
  readonly onUnsaved: (error: unknown) => void
}

export class LossReporter {
  private readonly options: LossReporterOptions
  private notes: readonly Note[]
  /** The vote histories in each quarantined directory, its own first. */
  private readonly quarantined: readonly (readonly VoteHistory[])[]

  constructor(options: LossReporterOptions) {
    const path = join(options.dir, LOSSES_FILE)
    this.options = options
    this.notes = (existsSync(path) && decodeOrNull(notes, jsonOf(readFileSync(path)))) || []
    this.quarantined = lostWritesIn(options.dir).map(dir => parseHistories(readVotes(dir)))
  }

  /** Call it before the directory is quarantined. */
  onLostWrites(rollback: Rollback): void {
    this.add(rollback, this.options.status().incarnation)
  }

  /** Call it periodically. */
  report(): void {
    const { status, sendToShardmasters } = this.options
    for (const histories of this.quarantined) this.examine(histories)
    for (const { id, replica, formation, rules, isRecorded } of this.notes) {
      // Shardmasters of an earlier release would reject the message.
      if (isRecorded || !RULES[Math.max(rules, status().rules.current)]?.recordsRollbacks) continue
      sendToShardmasters({ type: 'writesLost', id, replica, formation })
    }
  }

  onRecorded(from: Address, id: string): void {
    if (from.gid !== 0 || !this.notes.some(one => one.id === id && !one.isRecorded)) return
    this.save(this.notes.map(one => (one.id === id ? { ...one, isRecorded: true } : one)))
  }

  /** Responds to an agent that is about to delete a directory. Null for another request. */
  respond(type: string, body: Buffer): Promise<PeerResponse> | null {
    if (type !== FORMER_VOTES) return null
    const hasLostWrites = this.examine(parseHistories(body.toString()))
    return Promise.resolve({ status: 200, body: JSON.stringify({ hasLostWrites }) })
  }

  /**
   * Whether the directory with these histories has witnessed a loss, which is then noted. A
   * quarantined one lacks its note if an earlier release wrote it, or if the note was not saved.
   */
  private examine([own, ...peers]: readonly VoteHistory[]): boolean {
    if (own === undefined) return false
    if (this.notes.some(({ witness }) => witness === own.incarnation)) return true
    for (const known of peers) {
      const current = this.options.historyOf(known.replica)
      const rollback = current === undefined ? null : rollbackOf(known, current)
      if (!rollback?.hasVoted) continue
      this.add(rollback, own.incarnation)
      return true
    }
    return false
  }

  private add({ replica, incarnation, start }: Rollback, witness: string): void {
    const { gid, formation, rules } = this.options.status()
    // The shardmasters issue no versions, and rebuild lost configurations from the groups.
    if (gid === 0 || formation === null) return
    const id = `${incarnation}/${start.count}/${start.id}`
    const added = { id, replica, formation, witness, rules: rules.current, isRecorded: false }
    this.save([...this.notes, added].slice(-NOTES_MAX))
  }

  private save(next: readonly Note[]): void {
    this.notes = next
    try {
      replaceDataFile(this.options.dir, LOSSES_FILE, `${JSON.stringify(next, null, 2)}\n`)
    } catch (error) {
      this.options.onUnsaved(error)
    }
  }
}
