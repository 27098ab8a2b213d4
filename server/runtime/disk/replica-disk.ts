// Combines what a running replica does about its disk: it watches the free space, defragments the
// store, records its group's votes to detect peers whose disk was rolled back, reports the writes
// that were lost that way, and saves the kept copies of shards.

import { existsSync } from 'node:fs'
import type { Event, Message, Sender } from '../../base/contract.ts'
import type { DiskStatus, ReplicaStatus } from '../../base/status.ts'
import { VoteFile } from '../../node/vote-file.ts'
import { describe } from '../../process/lifecycle.ts'
import type { KeptCopies } from '../../shardkv/handoff/kept-copies.ts'
import type { Wal } from '../../storage/log/log-writer.ts'
import { lostWritesIn } from '../quarantine.ts'
import { Defrag } from './defrag.ts'
import { DiskMonitor, type DiskMonitorOptions } from './disk-monitor.ts'
import { KeptCopySaver } from './kept-copy-saver.ts'
import { LossReporter, type LossReporterOptions } from './loss-reporter.ts'
import { VoteWitness, type VoteWitnessOptions } from './vote-witness.ts'

type Options = Omit<DiskMonitorOptions, 'flushedSlot'> &
  Pick<VoteWitnessOptions, 'self' | 'count' | 'send' | 'onLostWrites'> &
  Pick<LossReporterOptions, 'sendToShardmasters'> & {
    readonly status: () => ReplicaStatus
    /** Undefined on a shardmaster. */
    readonly copies: KeptCopies | undefined
  }

export class ReplicaDisk {
  readonly monitor: DiskMonitor
  readonly defrag: Defrag
  readonly witness: VoteWitness
  readonly saver: KeptCopySaver | undefined
  readonly losses: LossReporter
  private readonly file: VoteFile
  private readonly wal: Wal
  private readonly lostWrites = new Set<string>()

  constructor(options: Options) {
    const { dir, store, wal, log, status, copies } = options
    this.wal = wal
    this.monitor = new DiskMonitor({ ...options, flushedSlot: () => status().slots.durable })
    this.defrag = new Defrag({ dir, store, log, monitor: this.monitor })
    this.file = new VoteFile(dir)
    this.witness = new VoteWitness({
      ...options,
      file: this.file,
      records: wal.recordCount,
      isReady: () => status().isReady,
      onLostWrites: rollback => {
        this.losses.onLostWrites(rollback)
        options.onLostWrites(rollback)
      },
    })
    this.losses = new LossReporter({
      ...options,
      historyOf: replica => this.witness.historyOf(replica),
      onUnsaved: error => log('error', 'cannot note a loss of writes', { error: describe(error) }),
    })
    const noteLostWrites = (path: string): void => {
      this.lostWrites.add(path)
      const text = 'acknowledged writes may be lost: save them with shardctl backup FILE --dir'
      log('error', text, { event: 'lostWrites', path })
    }
    for (const path of lostWritesIn(dir)) noteLostWrites(path)
    const spareBytes = (): number => this.monitor.status().availableBytes
    this.saver =
      copies && new KeptCopySaver({ dir, store, log, copies, spareBytes, onSaved: noteLostWrites })
  }

  /** Call it periodically. */
  tick(): void {
    this.losses.report()
    void this.saver?.tick()
  }

  /**
   * Handles the messages about rollbacks, and drops those that a full disk cannot store. Returns
   * true if the message must not reach the core.
   */
  intercepts(from: Sender, message: Message): boolean {
    if (message.type === 'voted') this.witness.onMessage(from, message)
    else if (message.type === 'lossRecorded') this.losses.onRecorded(from, message.id)
    else return this.monitor.drops(message)
    return true
  }

  onDurable(): void {
    this.witness.onDurable(this.wal.recordCount)
  }

  readonly onEvents = (events: readonly Event[]): void => {
    for (const { type } of events) {
      if (type === 'acceptAnswered' || type === 'electionWon') this.witness.onVoted()
    }
  }

  status(): DiskStatus {
    const lostWrites = [...this.lostWrites].filter(path => existsSync(path))
    return { ...this.monitor.status(), defrag: this.defrag.status(), lostWrites }
  }

  close(): void {
    this.witness.stop()
    this.file.close()
  }
}
