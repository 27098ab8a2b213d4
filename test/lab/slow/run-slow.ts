// Checks on real processes that a slow cluster makes its callers wait, and fails none of them.

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { ROOT } from '../../support/cluster/child.ts'
import { hasProgram } from '../chaos/command.ts'
import { inRoom } from '../chaos/isolation.ts'
import { goLoad, missingForGo } from '../compare/go-load.ts'
import { flagsOf } from '../usage.ts'
import { CLIENTS, type ClientName } from './clients.ts'
import { MEASURES, type Plan } from './measures.ts'
import { type Phase, parsePhases } from './tally.ts'

const USAGE = `npm run lab -- slow [--measure quota|crowd|rollout] [flags]

Starts three machines with TLS, and exits with 1 if the measure's rule is broken. Needs Linux.
For a move at half load, run: npm run lab -- handoff --rate half --one

  quota     Each machine is held to a share of a core, and clients put in an open loop. 99 % must
            succeed in the first phase and in the last, except in etcd's row. 7 minutes.
  crowd     New Clerks put and get a key, all at once. Each must be served.
  rollout   The machines restart in turn, while each client puts 20 times a second. None may fail.

  --only A,B        of ${Object.keys(CLIENTS).join(', ')}; default: all, or clerk,http in a rollout
  --groups N        default: 2 under a quota, else 10
  --quota 0.2       the share of a core
  --clients 8       in each row of quota
  --phases 100:15,2000:15,100:15,100:15
                    puts a second, and seconds
  --warm-up 100:2,1000:15
                    the same, before the quota applies
  --connections 16  of each http client to each machine; 0: no limit
  --crowd 200       the number of new Clerks
  --build DIR       run the servers and clients of another built checkout

A put has 10 s. That time and its latency count from when it was due, and a percentile that falls on
a failed put is shown as "-". "lag" is how late the generator gave puts to the client. Each client but
the Clerk is a process. Python's has 128 threads, and further puts wait for one, which counts as lag.
http is Go's net/http without retries; in a rollout it tries the next machine if one refuses the
connection. Without root, "new connections" includes those of other programs.`

const options = {
  measure: { type: 'string', default: 'quota' },
  only: { type: 'string' },
  groups: { type: 'string' },
  quota: { type: 'string', default: '0.2' },
  clients: { type: 'string', default: '8' },
  phases: { type: 'string', default: '100:15,2000:15,100:15,100:15' },
  'warm-up': { type: 'string', default: '100:2,1000:15' },
  connections: { type: 'string', default: '16' },
  crowd: { type: 'string', default: '200' },
  build: { type: 'string', default: ROOT },
} as const
const { values } = flagsOf(USAGE, { options }, ['groups', 'quota', 'clients', 'crowd'])

function refuse(reason: string): never {
  console.error(`${reason}; see npm run lab -- slow --help`)
  process.exit(2)
}

function phasesOf(flag: 'phases' | 'warm-up'): readonly Phase[] {
  return parsePhases(values[flag]) ?? refuse(`--${flag} is RATE:SECONDS,…, not ${values[flag]}`)
}

function isInGo(name: ClientName): boolean {
  return name !== 'clerk' && name !== 'python'
}

/** What this machine lacks for the row, or null. */
function missingFor(name: ClientName): string | null {
  if (name === 'python' && !hasProgram('python3')) return 'python3'
  if (name === 'etcd' && !hasProgram('etcd')) return 'etcd'
  return isInGo(name) ? missingForGo() : null
}

if (!Object.hasOwn(MEASURES, values.measure)) refuse(`no measure is called "${values.measure}"`)
if (!/^\d+$/.test(values.connections)) refuse('--connections is a whole number')
const measure = MEASURES[values.measure]
const plan: Plan = {
  rows: (values.only?.split(',') as ClientName[]) ?? measure.rows,
  groups: Number(values.groups ?? measure.groups),
  quota: Number(values.quota),
  clients: Number(values.clients),
  phases: phasesOf('phases'),
  warmUp: phasesOf('warm-up'),
  connectionsMax: Number(values.connections),
  crowd: Number(values.crowd),
  root: resolve(values.build),
}
if (!existsSync(join(plan.root, 'dist'))) refuse(`${plan.root} is not a built checkout`)
for (const name of plan.rows) {
  if (!Object.hasOwn(CLIENTS, name)) refuse(`no client is called "${name}"`)
  if (name === 'etcd' && values.measure !== 'quota') refuse('only the measure quota runs etcd')
  if (missingFor(name) !== null) refuse(`the row ${name} needs ${missingFor(name)}`)
}

const exitCode = await inRoom(async ({ folder }) => {
  // The clusters' folders then go with the room's, even after an interruption.
  process.env.TMPDIR = folder
  if (plan.rows.some(isInGo)) goLoad(plan.root)
  return (await measure.run(plan)) ? 0 : 1
})
process.exit(exitCode)
