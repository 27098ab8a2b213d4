// A backup process in virtual time: the product's capture, over the simulated network, into memory.

import { Capture, type CaptureOptions } from '../../../ops/procedures/backup/capture/capture.ts'
import type { Response } from '../../../ops/procedures/backup/capture/group.ts'
import type { Port } from '../../../ops/procedures/backup/capture/port.ts'
import {
  type BackupRequest,
  decodeResult,
  encodeResult,
} from '../../../server/shardkv/backup/protocol.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import { type BackupRead, Replay } from '../../lab/history/backups.ts'
import type { AsyncWorld } from '../async-world.ts'
import type { Cluster } from '../cluster.ts'

export type ProcessOptions = Partial<CaptureOptions> & {
  readonly cluster: Cluster
  readonly tasks: AsyncWorld
  /** Unique in the run. */
  readonly name: string
  readonly place: number
  /** Default: the latest configuration that the oracle has seen. */
  readonly latest?: Port['config']
  /** Runs before each request. It may delay it, or throw to kill the process. */
  readonly before?: (request: BackupRequest) => unknown
}

export class BackupProcess implements Port {
  readonly capture: Capture
  /** Records written so far. */
  records = 0
  private readonly options: ProcessOptions
  private readonly replay = new Replay()
  private cuts = 0

  constructor(options: ProcessOptions) {
    this.options = options
    this.capture = new Capture({
      port: this,
      config: this.latest(),
      write: async records => {
        this.records += records.length
        this.replay.apply(records)
      },
      silenceMs: 300,
      stallMsMax: 10_000,
      scanBytesPerSecond: Number.POSITIVE_INFINITY,
      ...options,
    })
  }

  async cut(): Promise<BackupRead & { readonly version: number }> {
    const cut = await this.capture.cut()
    const at = Math.round(cut.at * 1000)
    const contents = this.replay.contentsAt(cut)
    return {
      client: this.options.name,
      calledAt: at,
      returnedAt: at,
      contents,
      version: cut.version,
    }
  }

  async call(
    { replica, relayTo }: Parameters<Port['call']>[0],
    request: BackupRequest,
    silenceMs: number,
  ) {
    const { cluster, tasks, place, before, name } = this.options
    const { world } = cluster
    const target = `${request.gid}/${replica}`
    await before?.(request)
    const response = await tasks.promise<Response>(resolve => {
      world.after(silenceMs * 1000, () => resolve({ type: 'silent', cause: 'timeout' }))
      const first = cluster.kv.get(target)
      const second = cluster.kv.get(`${request.gid}/${relayTo}`)
      const node = first && second ? relaying(cluster, first, second) : first
      cluster.call(place, node, request, reply => {
        if (reply === null) resolve({ type: 'silent', cause: 'connection refused' })
        else if (reply.type !== 'backup') resolve({ type: 'redirect', leader: null })
        else resolve(decodeResult(Buffer.concat(encodeResult(reply.result))))
      })
    })
    const outcome = response.type === 'refused' ? response.reason : response.type
    world.trace?.(`${world.now} ${name}: ${JSON.stringify(request.step)} at ${target}: ${outcome}`)
    world.count(`backup: ${request.step.op}: ${outcome}`)
    if (response.type === 'released') world.count('backup: locked writes', response.locked.length)
    return response
  }

  private latest(): Pick<Config, 'groups' | 'shards'> {
    const { shards, options } = this.options.cluster
    const config = shards.configs.get(Math.max(...shards.configs.keys()))
    return config ?? { groups: {}, shards: new Array(options.shardCount).fill(0) }
  }

  config = async () => this.options.latest?.() ?? this.latest()
  sleep = (ms: number) => this.options.tasks.sleep(ms)
  now = () => this.options.cluster.world.now / 1000
  wallMs = () => this.now()
  newCutId = () => `${this.options.name}.${++this.cuts}`
}

/** A replica that passes each request on to `peer`, as the backup route does. */
function relaying(cluster: Cluster, relay, peer) {
  cluster.world.count('backup: relayed')
  return {
    place: relay.place,
    get isUp() {
      return relay.isUp
    },
    submit: (request, done) =>
      cluster.call(relay.place, peer, request, reply => done(reply ?? { type: 'unknown' })),
  }
}
