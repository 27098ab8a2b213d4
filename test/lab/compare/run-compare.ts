// npm run compare: Shardglass beside etcd, Redis and bare servers, on this machine, in turns; prints the
// ratios beside those that are wanted. Exit code 1 when one is missed.
//
// The `deployed` rows need Debian's etcd-server, golang-go and golang-etcd-server-dev. etcd is
// called by its own Go client, one key per request, and also measured alone (alone.ts). Go's
// net/http calls our three API ports in turn. We trace every instance, and the CPU time of all our
// processes counts. `deployed` is the default deployment, with one group; `deployed-2` and
// `deployed-8` have that many groups. In the `keyspace` rows etcd's client calls both systems. The
// variable ETCD_BIN names the folder of another etcd than the PATH's. The `calls` rows (calls.ts) have
// the CPU time of every kind of etcd call on the same two systems, and their rate or time. The
// `tenants` row (tenants.ts) has the CPU and memory of many keyspaces beside as many etcd clusters.
//
// In the rows without TLS, wrk calls the leader of one group, and etcd's JSON gateway, which is
// slower than its own client. `spread` rows call all three nodes, and `groups` and `six` three or
// all six nodes of two groups. Redis runs with two replicas, `appendfsync always` and `WAIT 1`.
// Open loops count latency from when a request was due.

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ETCD } from '../../support/etcd/real-etcd.ts'
import { hasProgram } from '../chaos/command.ts'
import { flagsOf } from '../usage.ts'
import { type Alone, aloneTable, measureAlone, type Rates } from './alone.ts'
import { Bench, INTERRUPTED } from './bench.ts'
import { type CallsOptions, listCalls, measureCalls } from './calls.ts'
import { drive, type Generator, httpGenerator, needsWrk } from './drive.ts'
import { missingForGo } from './go-load.ts'
import { busyness, describeMachine } from './machine.ts'
import { measurePairs, type PairsOptions, type Side } from './pairs.ts'
import { measureQuiet } from './quiet.ts'
import { lookAtReplica } from './restarts.ts'
import { againstOther, FILLED_KEYS, ROWS, type Row, type RowSide, rowsNamed } from './rows.ts'
import { Shardglass } from './shardglass.ts'
import { detailTable, type Line, linesOf, type Outcome, textTable } from './table.ts'
import { measureTenants } from './tenants.ts'
import { WARM_UP_SECONDS, WarmUps, warmUpSeconds } from './warm-up.ts'

const PROGRAMS: Readonly<Record<string, string>> = {
  etcd: ETCD,
  'etcd-tls': ETCD,
  redis: 'redis-server',
}
const PROBE_SECONDS = 3

const HELP = `npm run compare -- [flags]: Shardglass beside other systems, in turns

  --row NAME,…      rows, or groups of them such as put (default all); --list names them
  --pairs N         measurements of each side (default 5), of --seconds S (3);
                    a deployed-cpu row has one measurement, ten times as long;
                    tenants lasts 110 times --seconds and 11 times --warmup
  --warmup S        of one group by each kind of work, before it is measured (default ${WARM_UP_SECONDS})
  --json FILE       writes all figures
  --generator G     wrk or load (default wrk where it is installed)
  --against DIR     a built checkout of Shardglass in the place of the others: what a change is worth
  --keys N          of the large state (default ${FILLED_KEYS})
  --folder DIR      where the systems keep their data

For the rows calls-grpc-KIND and calls-gateway-KIND, which are measured once:
  --kinds KIND,…    kinds of call, or groups of them such as range (default all)
  --seed N          varies the keys' shapes, the sizes and the counts (default 0: as listed)
  --work X          multiplies the operations of each measurement (default 1)
  --rough           does not wait for flushes: much quicker, and less exact for writes`

const options = {
  row: { type: 'string', default: '' },
  pairs: { type: 'string', default: '5' },
  seconds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: String(WARM_UP_SECONDS) },
  json: { type: 'string' },
  generator: { type: 'string' },
  folder: { type: 'string' },
  against: { type: 'string' },
  keys: { type: 'string', default: String(FILLED_KEYS) },
  kinds: { type: 'string', default: '' },
  seed: { type: 'string', default: '0' },
  work: { type: 'string', default: '1' },
  rough: { type: 'boolean', default: false },
  list: { type: 'boolean', default: false },
} as const
const { values } = flagsOf(HELP, { options }, ['pairs', 'seconds', 'warmup', 'keys', 'work'])
const rowNames = values.row.split(',').filter(Boolean)
const callsOptions: CallsOptions = {
  rows: rowNames,
  kinds: values.kinds.split(',').filter(Boolean),
  seed: Number(values.seed),
  work: Number(values.work),
  isRough: values.rough,
  theirs: values.against === undefined ? 'etcd-tls' : 'keyspace-other',
}
const warmUps = new WarmUps()

/** A program that a row needs and that is not installed. */
function missingFor({ ours, theirs }: Row, generator: Generator): string | null {
  if (needsWrk(ours.load) && generator !== 'wrk') return 'wrk'
  for (const { system } of [ours, theirs]) {
    const program = PROGRAMS[system]
    if (program !== undefined && !hasProgram(program)) return program
  }
  return theirs.load.isGo ? missingForGo() : null
}

/** The row with the rate at which both sides are to be driven, where it has one. */
async function rated(bench: Bench, row: Row, options: PairsOptions): Promise<Row> {
  const { load: share, isLoadOfEach = false } = row
  if (share === undefined) return row
  const terms = { ...options, seconds: Math.max(PROBE_SECONDS, options.seconds) }
  const rateOf = async ({ system, load }: RowSide): Promise<number> => {
    const { perSecond } = await drive(bench.system(system), load, terms)
    return Math.round(perSecond * share)
  }
  const theirs = await rateOf(row.theirs)
  const ours = isLoadOfEach ? await rateOf(row.ours) : theirs
  const at = (side: RowSide, rate: number): RowSide => ({ ...side, load: { ...side.load, rate } })
  return { ...row, ours: at(row.ours, ours), theirs: at(row.theirs, theirs) }
}

async function run(bench: Bench, given: Row, options: PairsOptions): Promise<Outcome> {
  await bench.have([...new Set([given.ours.system, given.theirs.system])])
  for (const { system, load } of [given.ours, given.theirs].filter(one => one.load.clients > 0)) {
    const seconds = warmUpSeconds(system, Number(values.warmup))
    await warmUps.ensure(bench.system(system), load, { seconds, generator: options.generator })
  }
  if (given.isQuiet) {
    const terms = { ...options, warmup: Number(values.warmup) }
    const pair = await measureQuiet(sideOf(bench, given.ours), sideOf(bench, given.theirs), terms)
    return { row: given, pairs: [pair] }
  }
  const row = await rated(bench, given, options)
  const pairs = await measurePairs(sideOf(bench, row.ours), sideOf(bench, row.theirs), {
    ...options,
    pairs: options.pairs * (row.times ?? 1),
  })
  const system = bench.system(row.ours.system)
  if (row.replica === undefined || !(system instanceof Shardglass)) return { row, pairs }
  return { row, pairs, replica: await lookAtReplica(system) }
}

function sideOf(bench: Bench, { system: name, load, isSeen, beside }: Row['ours']): Side {
  const system = bench.system(name)
  if (isSeen === undefined || !(system instanceof Shardglass)) return { system, load, beside }
  return { system, load, enter: () => system.see(isSeen) }
}

type All = {
  readonly outcomes: readonly Outcome[]
  readonly alone: Alone
  readonly hasFailed: boolean
}

async function runAll(bench: Bench, rows: readonly Row[]): Promise<All> {
  const generator = httpGenerator(
    values.generator === 'load' || values.generator === 'wrk' ? values.generator : null,
  )
  const options = { pairs: Number(values.pairs), seconds: Number(values.seconds), generator }
  const outcomes: Outcome[] = []
  let hasFailed = false
  const possible = rows.filter(row => missingFor(row, generator) === null)
  const etcdAlone = (): Promise<Rates> =>
    measureAlone(bench, possible, { ...options, warmup: Number(values.warmup) }).catch(error => {
      if (!bench.isClosed) console.log(`FAILED: etcd alone: ${error.message}`)
      hasFailed = true
      return {}
    })
  const before = await etcdAlone()
  for (const row of rows) {
    const missing = missingFor(row, generator)
    if (missing !== null) {
      console.log(`SKIPPED: ${row.name}: it needs ${missing}`)
      continue
    }
    try {
      const outcome = await run(bench, row, options)
      outcomes.push(outcome)
      console.log(textTable(linesOf(outcome)).split('\n').slice(1).join('\n'))
      if (row.isFilling === true) await bench.have([])
    } catch (error) {
      if (bench.isClosed) break
      // The other rows are worth having; what was started for this one is not trusted any more.
      console.log(`FAILED: ${row.name}: ${error instanceof Error ? error.message : error}`)
      hasFailed = true
      await bench.have([])
    }
  }
  const alone = { before, after: await etcdAlone() }
  return { outcomes, alone, hasFailed }
}

/** Rows that are no pairs of turns, and measure themselves. All need etcd and its Go client. */
type OwnRow = { readonly name: string; measure(bench: Bench): Promise<readonly Line[]> }

function chosenOwnRows(): readonly OwnRow[] {
  const rows: OwnRow[] = []
  const mayBeCalls = rowNames.length === 0 || rowNames.some(name => name.startsWith('calls'))
  if (mayBeCalls && (missingForGo() !== null || listCalls(callsOptions).length > 0))
    rows.push({ name: 'calls', measure: bench => measureCalls(bench, callsOptions) })
  const terms = { seconds: Number(values.seconds), warmup: Number(values.warmup) }
  if (values.against === undefined && (rowNames.length === 0 || rowNames.includes('tenants')))
    rows.push({ name: 'tenants', measure: bench => measureTenants(bench, terms) })
  return rows
}

async function runOwn(bench: Bench, { name, measure }: OwnRow): Promise<readonly Line[]> {
  const missing = hasProgram(ETCD) ? missingForGo() : ETCD
  if (missing !== null) {
    console.log(`SKIPPED: ${name}: it needs ${missing}`)
    return []
  }
  return measure(bench).catch(error => {
    const failure = { ours: 'FAILED', theirs: '', ratio: null, wanted: 'no failure', isMet: false }
    return [{ row: name, work: '', clients: 0, ...failure, note: error.message }]
  })
}

function printRows(): void {
  const calls = missingForGo() === null ? listCalls({ ...callsOptions, rows: [], kinds: [] }) : []
  const paired = ROWS.map(({ name, wanted }) => ({ row: name, work: wanted[0]?.work }))
  const tenants = { row: 'tenants', work: 'CPU and memory at idle, and of 10 and 50 light tenants' }
  for (const { row, work } of [...paired, ...calls, tenants])
    console.log(`${row.padEnd(34)} ${work}`)
}

async function main(): Promise<number> {
  const { against } = values
  if (against !== undefined && !existsSync(join(against, 'dist/ops/start-shardkv.js'))) {
    console.error(`--against ${against}: there is no build: run npm ci there`)
    return 2
  }
  const named = rowsNamed(rowNames)
  const rows = against === undefined ? named : againstOther(named)
  const ownRows = chosenOwnRows()
  if (values.list || rows.length + ownRows.length === 0) {
    printRows()
    return values.list ? 0 : 2
  }
  const bench = new Bench(values.folder, Number(values.keys), values.against)
  bench.closeOnSignals()
  try {
    const machine = [...describeMachine(bench.folder), busyness()]
    for (const line of machine) console.log(line)
    const { outcomes, alone, hasFailed } = await runAll(bench, rows)
    const lines = outcomes.flatMap(linesOf)
    for (const row of ownRows) lines.push(...(await runOwn(bench, row)))
    if (bench.isClosed) return INTERRUPTED // a part of the table is not to take the place of a whole one
    console.log(`\n${textTable(lines)}`)
    if (outcomes.length > 0) console.log(`\n${detailTable(outcomes)}`)
    process.stdout.write(aloneTable(outcomes, alone))
    if (values.json !== undefined) {
      writeFileSync(values.json, JSON.stringify({ machine, lines, outcomes, alone }, null, 2))
    }
    return !hasFailed && lines.every(({ isMet }) => isMet !== false) ? 0 : 1
  } finally {
    await bench.close()
  }
}

process.exitCode = await main()
