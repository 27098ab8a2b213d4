// Read-modify-write transfers between accounts: `transact` over two groups, beside the same two
// reads and one compare-and-swap transaction on etcd's leader. Both sides back off alike.
//
// The callers of one Clerk take turns on contended keys, which etcd's callers do not. The fair
// comparison therefore has a Clerk for each caller.

import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { Clerk } from 'shardglass'
import { columns } from '../../../ops/cluster-state/cluster-view.ts'
import { conflictPauseMs } from '../../../server/client/atomic/conflict-backoff.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { Random } from '../../support/random.ts'
import { flagsOf } from '../usage.ts'
import { startEtcd } from './peers.ts'
import { cpuMicros } from './program.ts'
import { Shardglass } from './shardglass.ts'

const USAGE = `npm run lab -- transfers [flags]

  --accounts LIST   few are contended, many are not (10,100000)
  --clients LIST    each in a closed loop (16,64)
  --clerks LIST     among which our clients are divided, as among processes (1,64)
  --seconds N       of each measurement (4)
  --warm-up N       seconds before the first one; etcd gets a fifth (15)`

const { values } = flagsOf(USAGE, {
  options: {
    accounts: { type: 'string', default: '10,100000' },
    clients: { type: 'string', default: '16,64' },
    clerks: { type: 'string', default: '1,64' },
    seconds: { type: 'string', default: '4' },
    'warm-up': { type: 'string', default: '15' },
  },
})

/** Resolves to the number of attempts. */
type Transfer = (from: string, to: string, client: number) => Promise<number>
type Side = { readonly name: string; readonly pids: readonly number[]; readonly transfer: Transfer }
type Load = { readonly accounts: number; readonly clients: number; readonly seconds: number }

const TIMEOUT_MS = 10_000

function byClerk(clerks: readonly Clerk[]): Transfer {
  return async (from, to, client) => {
    let attempts = 0
    await clerks[client % clerks.length].transact(async t => {
      attempts += 1
      const [paying, paid] = await Promise.all([t.get(from), t.get(to)])
      t.put(from, `${Number(paying) - 1}`)
      t.put(to, `${Number(paid) + 1}`)
    })
    return attempts
  }
}

function byEtcd(connections: Connections, url: string): Transfer {
  async function post(call: string, json: object) {
    const body = JSON.stringify(json)
    const request = { method: 'POST', path: `/v3/kv/${call}`, headers: {}, body } as const
    const answer = await connections.exchange(url, request, { timeoutMs: TIMEOUT_MS })
    if (answer.type !== 'answer' || answer.status !== 200) throw new Error(`etcd's ${call} failed`)
    return JSON.parse(answer.body.toString())
  }
  async function change(account: string, amount: number) {
    const key = btoa(account)
    const { value = '', mod_revision = '0' } = (await post('range', { key })).kvs?.[0] ?? {}
    const put = { request_put: { key, value: btoa(`${Number(atob(value)) + amount}`) } }
    return { check: { key, target: 'MOD', result: 'EQUAL', mod_revision }, put }
  }
  return async (from, to) => {
    const deadline = performance.now() + TIMEOUT_MS
    for (let tries = 0; performance.now() < deadline; tries++) {
      const both = await Promise.all([change(from, -1), change(to, 1)])
      const txn = { compare: both.map(({ check }) => check), success: both.map(({ put }) => put) }
      const sentAt = performance.now()
      if ((await post('txn', txn)).succeeded) return tries + 1
      const now = performance.now()
      await sleep(
        conflictPauseMs({ tries, commitMs: now - sentAt, leftMs: deadline - now }, Math.random()),
      )
    }
    throw new Error('every attempt conflicted')
  }
}

async function measure({ transfer, pids }: Side, { accounts, clients, seconds }: Load) {
  const random = new Random(1, 'transfers')
  const endsAt = performance.now() + seconds * 1000
  const times: number[] = []
  const before = { servers: cpuMicros(pids), clients: cpuMicros([process.pid]) }
  let [commits, failed, attempts] = [0, 0, 0]
  async function loop(client: number): Promise<void> {
    for (let since = performance.now(); since < endsAt; since = performance.now()) {
      const from = random.between(0, accounts - 1)
      const to = (from + random.between(1, accounts - 1)) % accounts
      try {
        const tries = await transfer(`account-${from}`, `account-${to}`, client)
        attempts += tries
        if (performance.now() < endsAt) commits += 1
      } catch {
        failed += 1
      }
      times.push(performance.now() - since)
    }
  }
  await Promise.all(Array.from({ length: clients }, (_, client) => loop(client)))
  const p99 = times.sort((one, other) => one - other)[Math.floor(times.length * 0.99)]
  const cpuMs = [cpuMicros(pids) - before.servers, cpuMicros([process.pid]) - before.clients].map(
    micros => micros / 1000,
  )
  const perCommit = [attempts, ...cpuMs].map(total => (total / (times.length - failed)).toFixed(2))
  return {
    commits,
    cells: [...[commits / seconds, p99, failed].map(figure => figure.toFixed(0)), ...perCommit],
  }
}

async function compare(ours: readonly Side[], theirs: Side): Promise<void> {
  const warmUp = { accounts: 100, clients: 32, seconds: Number(values['warm-up']) }
  for (const side of ours) await measure(side, { ...warmUp, seconds: warmUp.seconds / ours.length })
  await measure(theirs, { ...warmUp, seconds: warmUp.seconds / 5 })
  const perCommit = ['ATTEMPTS', 'SERVER CPU MS', 'CLIENT CPU MS']
  const rows = [
    ['ACCOUNTS', 'CLIENTS', 'SIDE', 'COMMITS/S', 'P99 MS', 'FAILED', ...perCommit, 'RATIO'],
  ]
  for (const accounts of values.accounts.split(',').map(Number)) {
    for (const clients of values.clients.split(',').map(Number)) {
      const load = { accounts, clients, seconds: Number(values.seconds) }
      const etcd = await measure(theirs, load)
      for (const side of [theirs, ...ours]) {
        const { commits, cells } = side === theirs ? etcd : await measure(side, load)
        rows.push([
          `${accounts}`,
          `${clients}`,
          side.name,
          ...cells,
          (commits / etcd.commits).toFixed(2),
        ])
      }
    }
  }
  console.log(columns(rows))
}

const etcd = await startEtcd(tmpdir())
const connections = new Connections({ perNode: 256 })
let system: Shardglass | null = null
const clerks: Clerk[] = []
try {
  system = await Shardglass.start({ folder: tmpdir(), groups: 2, replicas: 3, shards: 64, env: {} })
  const { clientUrls: shardmasters, token, pids } = system
  const counts = values.clerks.split(',').map(Number)
  while (clerks.length < Math.max(...counts))
    clerks.push(new Clerk({ shardmasters, token, timeoutMs: TIMEOUT_MS }))
  const ours = counts.map(count => ({
    name: `Clerks: ${count}`,
    pids,
    transfer: byClerk(clerks.slice(0, count)),
  }))
  await compare(ours, {
    name: 'etcd',
    pids: etcd.pids,
    transfer: byEtcd(connections, await etcd.leaderUrl()),
  })
} finally {
  await Promise.all([...clerks.map(clerk => clerk.close()), connections.close()])
  await Promise.all([etcd.stop(), system?.stop()])
}
