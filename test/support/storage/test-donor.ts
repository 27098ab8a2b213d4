// A donor that serves a real store on its own port, and lets the test alter each response.

import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { Copied } from '../../../server/base/contract.ts'
import type { ReplicaStatus } from '../../../server/base/status.ts'
import type { PeerResponse } from '../../../server/http/peer-endpoint.ts'
import type { HostPacer } from '../../../server/node/host-pacer.ts'
import type { LogRecord } from '../../../server/paxos/record.ts'
import { Donor } from '../../../server/runtime/store-copy/donor.ts'
import { type LmdbStore, openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'
import { numbered, put } from './both-stores.ts'

export const FORMED: LogRecord = {
  type: 'formed',
  formation: { id: 'test', members: [{ replica: 0, incarnation: 'a0' }] },
}
const PROMISE: LogRecord = { type: 'promise', ballot: { round: 7, replica: 0, incarnation: 'a0' } }
export const DECIDED = 77
/** Of a store that is worth a copy. */
export const LARGE = numbered(340, 'v'.repeat(100_000))

export function openStore(dir: string): Promise<LmdbStore> {
  const onFailure = (error: Error): void => {
    throw error
  }
  return openLmdbStore(dir, { mapBytes: 2 ** 30, onFailure })
}

export async function largeStore(dir: string): Promise<LmdbStore> {
  const store = await openStore(dir)
  put(store, LARGE)
  await store.flush()
  return store
}

/** Null: the connection breaks. */
type Tamper = (
  answer: PeerResponse,
  asked: { readonly type: string; readonly at?: number },
) => PeerResponse | null | Promise<PeerResponse | null>

export class TestDonor {
  role: ReplicaStatus['role'] = 'leader'
  isReady = true
  marked = 1
  tamper: Tamper = answer => answer
  /** For other paths than those of a copy. */
  other: () => unknown = () => ({})
  /** What the core was told, and what the store was asked. */
  readonly calls: ('lend' | 'image' | 'close' | Copied)[] = []
  pace: HostPacer['pace'] = async () => undefined
  readonly lender: Donor
  private readonly server: Server

  private constructor(store: Pick<LmdbStore, 'image' | 'usage'>, idleMs?: number) {
    const self = this
    const slots = { first: 1, decided: DECIDED, applied: DECIDED, durable: 0 }
    this.lender = new Donor({
      cluster: 'test',
      store: { usage: () => store.usage(), image: () => this.imageOf(store) },
      core: {
        get marked() {
          return self.marked
        },
        durableState: () => [FORMED, PROMISE, { type: 'marked', rules: this.marked }],
      },
      driver: {
        status: () => ({ gid: 1, role: this.role, isReady: this.isReady, slots }),
        lend: async (_, copied) => void this.calls.push(copied ?? 'lend'),
      },
      pacer: { pace: (kind, work) => this.pace(kind, work) },
      ...(idleMs !== undefined && { idleMs }),
    })
    this.server = createServer(async (incoming, outgoing) => {
      const type = incoming.url?.split('/').at(-1) ?? ''
      const answer = await this.answer(type, await buffer(incoming))
      if (answer === null) outgoing.destroy()
      else outgoing.writeHead(answer.status, answer.headers).end(answer.body)
    })
  }

  static async start(
    store: Pick<LmdbStore, 'image' | 'usage'>,
    idleMs?: number,
  ): Promise<TestDonor> {
    const leader = new TestDonor(store, idleMs)
    await new Promise<void>(listening => leader.server.listen(0, '127.0.0.1', listening))
    return leader
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`
  }

  async stop(): Promise<void> {
    this.server.close()
    this.server.closeAllConnections()
    await this.lender.close()
  }

  private async answer(type: string, body: Buffer): Promise<PeerResponse | null> {
    const answer = await this.lender.respond(type, body)
    if (answer === null) return { status: 200, body: JSON.stringify(this.other()) }
    return await this.tamper(answer, { ...JSON.parse(body.toString()), type })
  }

  private async imageOf(store: Pick<LmdbStore, 'image'>) {
    this.calls.push('image')
    const image = await store.image()
    const close = image.close.bind(image)
    image.close = () => {
      this.calls.push('close')
      close()
    }
    return image
  }
}
