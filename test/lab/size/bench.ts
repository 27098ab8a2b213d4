// One run of the size benchmark: its deployment, the client beside the phases, and the results.

import type { Clerk } from '../../../server/client/clerk.ts'
import { OpenPuts, type PutsOptions, putsHead } from '../load/open-puts.ts'
import { type Data, PREFIX } from './data.ts'
import { Deployment } from './deployment.ts'
import { type Usage, usageOf } from './meter.ts'

export type Result = Usage & {
  readonly name: string
  /** The keys and values that the phase handled, counted once and not per replica. */
  readonly megabytes: number
  /** The client's p99 for puts; empty if no client ran. */
  readonly p99Ms: string
  /** After the phase. */
  readonly diskMb: number
}

type Options = {
  readonly data: Data
  readonly root: string
  readonly rate: PutsOptions['rate']
  readonly backupFile: string
}

const CLIENT_KEYS = 1_000
const GET_EVERY_MS = 500
const CHECKED_KEYS = 200

export class Bench {
  readonly results: Result[] = []
  readonly failures: string[] = []
  readonly options: Options
  deployment: Deployment
  /** Loads and checks the data, with a long timeout. */
  loader: Clerk
  /** While this is false, the client accepts that a key of the data is absent. */
  hasAllData = false
  private puts: OpenPuts | null = null
  private reader: NodeJS.Timeout | undefined

  constructor(options: Options) {
    this.options = options
  }

  /** Replaces the deployment by an empty one. */
  async deploy(): Promise<void> {
    await this.stop()
    this.deployment = await Deployment.start(this.options.root)
    this.loader = this.deployment.cluster.routingClerk()
  }

  /** The client has a Clerk's default timeout. It puts at a steady rate and checks random keys. */
  async startClient(): Promise<void> {
    const { data, rate } = this.options
    const clerk = this.deployment.cluster.routingClerk({ timeoutMs: undefined })
    const puts = await OpenPuts.begin(clerk, { keys: CLIENT_KEYS, value: 'v'.repeat(1_000), rate })
    const onError = (error: unknown): void => {
      if (this.puts === puts) this.failures.push(`a get failed: ${error}`)
    }
    this.puts = puts
    const get = () => data.checkOne(clerk, () => !this.hasAllData).catch(onError)
    this.reader = setInterval(get, GET_EVERY_MS)
    console.log(`the client makes ${puts.rate} puts and ${1000 / GET_EVERY_MS} gets a second`)
  }

  /** `work` resolves to the share of the data that it handled. */
  async measure(name: string, work: () => Promise<number>): Promise<Result> {
    this.puts?.row('before')
    let megabytes = 0
    const usage = await usageOf(async () => {
      megabytes = (await work()) * this.options.data.megabytes
    })
    const p99Ms = this.puts?.row(name)[putsHead.indexOf('p99 ms')] ?? ''
    const result = { name, megabytes, p99Ms, diskMb: this.deployment.diskMb(), ...usage }
    this.results.push(result)
    console.log(`${name}: ${usage.seconds.toFixed(1)} s`)
    return result
  }

  async expectKeys(wanted: number): Promise<void> {
    const found = await this.loader.count({ prefix: PREFIX })
    if (found !== wanted) throw new Error(`the cluster has ${found} keys instead of ${wanted}`)
    const check = () => this.options.data.checkOne(this.loader, () => !this.hasAllData)
    await Promise.all(Array.from({ length: CHECKED_KEYS }, check))
  }

  async stop(): Promise<void> {
    clearInterval(this.reader)
    this.puts?.stop()
    for (const [reason, count] of this.puts?.reasons ?? []) {
      this.failures.push(`${count} puts failed: ${reason}`)
    }
    this.puts = null
    await this.deployment?.stop()
  }
}
