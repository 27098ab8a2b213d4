// What a call costs on both sides, Clerk and batch route, over a replica that answers at once: CPU of
// one process that is both. On a busy machine compare runs of two versions in turns.
// Run: npm run lab -- coalescing-cost [put | get] [callers] [calls]

import { Clerk } from '../../server/client/clerk.ts'
import {
  hasOutcomePerKey,
  type ShardkvRequest,
  splitByKey,
} from '../../server/shardkv/kv/operation.ts'
import type { KeyReply, ShardkvReply } from '../../server/shardkv/wire/reply.ts'
import { configOf, scriptedNode } from '../server/client/scripted-node.ts'
import { KvNode, TOKENS, withServer } from '../support/http/kv-node.ts'

const [, , op = 'put', callers = '1024', calls = '100000'] = process.argv
const VALUE = 'v'.repeat(256)
const STORED = Buffer.from(VALUE)
const EMPTY = Buffer.alloc(0)
const KEYS = 1_000_000
/** Calls until the code is compiled. */
const WARM_UP = 50_000

/** All requests of a turn are answered in the next one, as a group does. */
function answerAtOnce(node: KvNode): void {
  let waiting: (() => void)[] = []
  let version = 0
  node.backend.submit = (request, done) => {
    if (waiting.length === 0) {
      setImmediate(() => {
        const now = waiting
        waiting = []
        for (const answer of now) answer()
      })
    }
    version += 1
    const isRead = request.type === 'get' || request.type === 'gets'
    const one: KeyReply = { type: 'ok', version, value: isRead ? STORED : EMPTY, slot: version }
    waiting.push(() => done(replyTo(request, one)))
  }
}

function replyTo(request: ShardkvRequest, one: KeyReply): ShardkvReply {
  if (!hasOutcomePerKey(request)) throw new Error('nobody asks for it')
  const isAlone = request.type === 'get' || request.type === 'write'
  return isAlone ? one : { type: 'each', replies: splitByKey(request).map(() => one) }
}

async function measure(clerk: Clerk): Promise<void> {
  let done = 0
  let isOver = false
  let awaited = Number.POSITIVE_INFINITY
  let onAwaited = (): void => undefined
  const reached = (count: number): Promise<void> =>
    new Promise(resolve => {
      awaited = count
      onAwaited = resolve
    })
  const call = async (): Promise<void> => {
    while (!isOver) {
      const key = `key-${Math.floor(Math.random() * KEYS)}`
      await (op === 'get' ? clerk.get(key) : clerk.put(key, VALUE))
      done += 1
      if (done === awaited) onAwaited()
    }
  }
  const all = Array.from({ length: Number(callers) }, call)
  await reached(WARM_UP)
  const before = process.cpuUsage()
  await reached(WARM_UP + Number(calls))
  const { user, system } = process.cpuUsage(before)
  const micros = ((user + system) / Number(calls)).toFixed(1)
  console.log(`${op}, ${callers} callers: ${micros} µs of CPU each, of ${calls} calls`)
  isOver = true
  await Promise.all(all)
}

const node = new KvNode()
answerAtOnce(node)
await withServer(node.app, async ({ port }) => {
  const url = `http://127.0.0.1:${port}`
  const master = await scriptedNode(() => configOf(1, [1, 1], { 1: [url] }))
  const clerk = new Clerk({ shardmasters: [master.url], token: TOKENS.admin })
  await measure(clerk)
  await clerk.close()
  await master.close()
})
process.exit()
