// Recorders of key history that write straight into a store, in virtual time.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HistoryStore, readHistory } from '../../../ops/archive/history/history-store.ts'
import { KeyHasher } from '../../../server/telemetry/history/key-hasher.ts'
import { WriteRecorder } from '../../../server/telemetry/history/write-recorder.ts'

export class HistoryRig {
  nowMs = 1_700_000_000_000
  readonly notes: string[] = []
  readonly options
  readonly store: HistoryStore

  constructor(bytesMax = 2 ** 31) {
    this.options = {
      folder: mkdtempSync(join(tmpdir(), 'history-')),
      ...{ sync: 'normal', bytesMax, ageMsMax: 7 * 86_400_000 },
      nowMs: () => this.nowMs,
      onNote: (text: string) => this.notes.push(text),
    }
    this.store = new HistoryStore(this.options)
  }

  recorder({
    isLeading = true,
    peerToken = 'peer',
    send = (batch: Buffer) => this.store.append(batch),
  } = {}): WriteRecorder {
    const recorder = new WriteRecorder({
      gid: 1,
      peerToken: () => peerToken,
      nowMs: () => this.nowMs,
      send,
    })
    recorder.setLeading(isLeading)
    return recorder
  }

  origin(slot: number, tokenName: string | null) {
    return { slot, tokenName, wallMs: this.nowMs, isTransaction: false, epoch: 0, identity: '' }
  }

  read(key: string, range: object, isTimeUp = () => false) {
    const hasher = KeyHasher.of('peer', '')
    const hashes = { [hasher.secretId]: hasher.hex(key) }
    return readHistory(
      this.options,
      { hashes, shard: 0, head: null, epoch: 0, before: null, limit: 20, ...range },
      isTimeUp,
    )
  }

  stop(): void {
    this.store.close()
    rmSync(this.options.folder, { recursive: true })
  }
}
