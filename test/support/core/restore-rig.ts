// Two directed groups as the target of a restore, with the shardmasters' own rules for configurations.

import type { KeyRecord } from '../../../ops/procedures/backup/records.ts'
import type { Source } from '../../../ops/procedures/restore/replay.ts'
import type { Target } from '../../../ops/procedures/restore/target.ts'
import { RULES } from '../../../server/base/rules.ts'
import type { ShardkvRequest } from '../../../server/shardkv/kv/operation.ts'
import { BATCH_WAIT_MS_MAX } from '../../../server/shardkv/paced-requests.ts'
import type { RestoreBatch } from '../../../server/shardkv/restore/batch.ts'
import { applyChange } from '../../../server/shardmaster/changes/change.ts'
import type { AnyChange } from '../../../server/shardmaster/operation.ts'
import { cutAt, ORIGIN } from '../backup-files.ts'
import { DirectedShards } from './directed-shards.ts'

export class RestoreRig extends DirectedShards implements Target {
  /** Runs after each change or batch that the procedure has sent. Throwing is a crash of the procedure. */
  onStep: () => void = () => undefined
  readonly batches: (RestoreBatch & { readonly type: 'restore'; readonly gid: number })[] = []

  constructor(version = RULES.length - 1) {
    super(2, {}, () => version)
    this.configure(1, 1, 2, 2)
    this.settle()
  }

  get latest() {
    return this.configs.at(-1)!
  }

  sourceOf(records: readonly KeyRecord[], id = 'a'): Source {
    async function* writes() {
      yield records
    }
    return { id: id.repeat(64), origin: ORIGIN, cut: cutAt(this.wallMs), writes }
  }

  async query() {
    return this.latest
  }

  async change(change: AnyChange, { ifConfig } = { ifConfig: this.latest.num }) {
    if (ifConfig !== this.latest.num) throw new Error('there is a newer configuration')
    const facts = { actor: '', reason: '', at: this.wallMs, rules: RULES[3], isSettled: true }
    const result = applyChange(this.latest, change, {
      ...facts,
      formerServers: () => null,
      lastLeaveKeys: null,
    })
    if (result.type === 'refused') throw new Error(result.detail)
    this.configs.push(result.config)
    this.onStep()
    return result.config
  }

  async send(gid: number, batch: () => RestoreBatch) {
    const request = { type: 'restore', gid, ...batch() } as const
    const reply = this.ask(gid, request)
    if (reply?.type !== 'restoreStatus') throw new Error(reply?.type)
    if (request.upTo > request.after) {
      this.batches.push(request)
      this.onStep()
    }
    return reply.status
  }

  now(): number {
    return this.wallMs
  }

  async sleep(ms: number): Promise<void> {
    this.pass(ms)
  }

  /** The group learns of no configuration meanwhile. */
  ask(gid: number, request: ShardkvRequest) {
    const id = this.request(gid, request)
    for (let turn = 0; turn < 3 && !this.replies.has(id); turn++) this.sync(gid)
    // A batch may be held. The wall clock stands still meanwhile, so that TTLs stay exact.
    for (
      let ms = 0;
      ms <= BATCH_WAIT_MS_MAX && request.type === 'restore' && !this.replies.has(id);
      ms++
    ) {
      this.micros += 1_000
      this.sync(gid)
    }
    return this.replies.get(id)
  }

  list(gid: number, from = '') {
    return this.ask(gid, {
      type: 'list',
      gid,
      first: 0,
      end: 4,
      from,
      to: '',
      limit: 1000,
      hasValues: true,
    })
  }

  /** key → value, as clients list them. */
  contents(): Record<string, string> {
    this.pass(200)
    const all: Record<string, string> = {}
    for (const gid of this.gids) {
      for (let from: string | null = ''; from !== null;) {
        const page = this.list(gid, from)
        if (page?.type !== 'listed') throw new Error(page?.type)
        for (const { key, value } of page.entries) all[key] = Buffer.from(value).toString('latin1')
        from = page.isWhole ? null : `${page.entries.at(-1)?.key}\0`
      }
    }
    return all
  }

  /** Runs the procedure until it crashes after that many steps. False: it needed fewer. */
  async crashAfter(steps: number, procedure: () => Promise<unknown>): Promise<boolean> {
    const crash = new Error('crash')
    let left = steps
    this.onStep = () => {
      if (--left <= 0) throw crash
    }
    await procedure().catch(error => (error === crash ? null : Promise.reject(error)))
    await new Promise(setImmediate)
    this.onStep = () => undefined
    return left <= 0
  }
}
