// Read-modify-write transfers between accounts: `transact` over two groups, beside the same two
// reads and one compare-and-swap transaction on etcd's leader. Both sides back off alike.

import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { Clerk } from 'shardglass'
import { columns } from '../../../ops/views/cluster-view.ts'
import { conflictPauseMs } from '../../../server/client/conflict-backoff.ts'
import { Connections } from '../../../server/client/connections.ts'
import { Random } from '../../support/random.ts'
import { flagsOf } from '../usage.ts'
import { startEtcd } from './peers.ts'
import { Shardglass } from './shardglass.ts'

const USAGE = `npm run lab -- transfers [flags]

  --accounts LIST   few are contended, many are not (10,100000)
  --clients LIST    each in a closed loop (16,64)
  --seconds N       of each measurement (4)
  --warm-up N       seconds before the first one; etcd gets a fifth (15)`

const { values } = flagsOf(USAGE, {
  options: {
    accounts: { type: 'string', default: '10,100000' },
    clients: { type: 'string', default: '16,64' },
    seconds: { type: 'string', default: '4' },
    'warm-up': { type: 'string', default: '15' },
  },
})

type Transfer = (from: string, to: string) => Promise<void>
type Load = { readonly accounts: number; readonly clients: number; readonly seconds: number }

const TIMEOUT_MS = 10_000

function byClerk(clerk: Clerk): Transfer {
  return (from, to) =>
    clerk.transact(async t => {
      const [paying, paid] = await Promise.all([t.get(from), t.get(to)])
      t.put(from, `${Number(paying) - 1}`)
      t.put(to, `${Number(paid) + 1}`)
    })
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
      if ((await post('txn', txn)).succeeded) return
      const now = performance.now()
      await sleep(
        conflictPauseMs({ tries, commitMs: now - sentAt, leftMs: deadline - now }, Math.random()),
      )
    }
    throw new Error('every attempt conflicted')
  }
}

async function measure(transfer: Transfer, { accounts, clients, seconds }: Load) {
  const random = new Random(1, 'transfers')
  const endsAt = performance.now() + seconds * 1000
  const times: number[] = []
  let [commits, failed] = [0, 0]
  async function loop(): Promise<void> {
    for (let since = performance.now(); since < endsAt; since = performance.now()) {
      const from = random.between(0, accounts - 1)
      const to = (from + random.between(1, accounts - 1)) % accounts
      try {
        await transfer(`account-${from}`, `account-${to}`)
        if (performance.now() < endsAt) commits += 1
      } catch {
        failed += 1
      }
      times.push(performance.now() - since)
    }
  }
  await Promise.all(Array.from({ length: clients }, loop))
  const p99 = times.sort((one, other) => one - other)[Math.floor(times.length * 0.99)]
  return { commits, cells: [commits / seconds, p99, failed].map(figure => figure.toFixed(0)) }
}

async function compare(ours: Transfer, theirs: Transfer): Promise<void> {
  const warmUp = { accounts: 100, clients: 32, seconds: Number(values['warm-up']) }
  await measure(ours, warmUp)
  await measure(theirs, { ...warmUp, seconds: warmUp.seconds / 5 })
  const side = (name: string) => [`${name}/S`, 'P99 MS', 'FAILED']
  const rows = [['ACCOUNTS', 'CLIENTS', ...side('OURS'), ...side('ETCD'), 'RATIO']]
  for (const accounts of values.accounts.split(',').map(Number)) {
    for (const clients of values.clients.split(',').map(Number)) {
      const load = { accounts, clients, seconds: Number(values.seconds) }
      const [one, other] = [await measure(ours, load), await measure(theirs, load)]
      const ratio = (one.commits / other.commits).toFixed(2)
      rows.push([`${accounts}`, `${clients}`, ...one.cells, ...other.cells, ratio])
    }
  }
  console.log(columns(rows))
}

const etcd = await startEtcd(tmpdir())
const connections = new Connections({ perNode: 256 })
let system: Shardglass | null = null
let clerk: Clerk | null = null
try {
  system = await Shardglass.start({ folder: tmpdir(), groups: 2, replicas: 3, shards: 64, env: {} })
  clerk = new Clerk({ shardmasters: system.clientUrls, token: system.token, timeoutMs: TIMEOUT_MS })
  await compare(byClerk(clerk), byEtcd(connections, await etcd.leaderUrl()))
} finally {
  await Promise.all([clerk?.close(), connections.close()])
  await Promise.all([etcd.stop(), system?.stop()])
}
