// Where a leader's main thread spends a put of 64 clients, by V8's profiler, after 20 s of warm-up: the
// twelve functions that take most by themselves, and what goes into comparing states (replica/compare.ts).
// Run: npm run lab -- leader-profile [another built checkout]

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from '../support/cluster/inspect.ts'
import { drive, httpGenerator } from './compare/drive.ts'
import { Shardglass } from './compare/shardglass.ts'

const LOAD = { target: 'shardglass', op: 'put', clients: 64 } as const
const WARM_UP_SECONDS = 20
/** States are compared for a while, and then rest. */
const SECONDS = 32
const SHOWN = 12

type Profile = {
  readonly nodes: readonly {
    readonly id: number
    readonly callFrame: { readonly functionName: string; readonly url: string }
    readonly children?: readonly number[]
  }[]
  readonly samples: readonly number[]
  /** µs. */
  readonly timeDeltas: readonly number[]
}

/** Function → µs in itself. */
function selfTimes({ nodes, samples, timeDeltas }: Profile): Map<string, number> {
  const names = new Map(
    nodes.map(({ id, callFrame: { functionName, url } }) => {
      return [id, `${functionName || '(anonymous)'} ${url.replace(/^.*\/dist\//, '')}`.trim()]
    }),
  )
  const times = new Map<string, number>()
  for (const [index, id] of samples.entries()) {
    const name = names.get(id) ?? ''
    times.set(name, (times.get(name) ?? 0) + (timeDeltas[index] ?? 0))
  }
  return times
}

/** µs in this function and in all that it calls. */
function timeIn(functionName: string, { nodes, samples, timeDeltas }: Profile): number {
  const children = new Map(nodes.map(({ id, children = [] }) => [id, children]))
  const begun = nodes.filter(({ callFrame }) => callFrame.functionName === functionName)
  const inside = new Set<number>()
  for (const open = begun.map(({ id }) => id); open.length > 0; ) {
    const id = open.pop() ?? 0
    inside.add(id)
    open.push(...(children.get(id) ?? []))
  }
  return samples.reduce((sum, id, index) => {
    return inside.has(id) ? sum + (timeDeltas[index] ?? 0) : sum
  }, 0)
}

const [, , root] = process.argv
const folder = mkdtempSync(join(tmpdir(), 'leader-profile-'))
const plan = { folder, replicas: 3, shards: 64, env: {}, ...(root !== undefined && { root }) }
const system = await Shardglass.start(plan)
try {
  const generator = httpGenerator(null)
  await drive(system, LOAD, { seconds: WARM_UP_SECONDS, generator })
  const ask = await inspect((await system.leader()).pid)
  await ask('Profiler.enable')
  await ask('Profiler.start')
  const { perSecond, systemMicros } = await drive(system, LOAD, { seconds: SECONDS, generator })
  const { profile } = await ask<{ readonly profile: Profile }>('Profiler.stop')
  const times = selfTimes(profile)
  const total = [...times.values()].reduce((sum, micros) => sum + micros, 0)
  const puts = (perSecond * total) / 1e6
  const busy = (total - (times.get('(idle)') ?? 0)) / puts
  times.delete('(idle)')
  console.log(`${perSecond.toFixed(0)} puts/s; µs of a put:`)
  console.log(
    `${systemMicros.toFixed(1)} all processes\n${busy.toFixed(1)} the leader's main thread`,
  )
  console.log(`${(timeIn('sumUp', profile) / puts).toFixed(2)} of it for comparing states`)
  const most = [...times].sort((a, b) => b[1] - a[1]).slice(0, SHOWN)
  for (const [name, micros] of most) console.log(`  ${(micros / puts).toFixed(2)}  ${name}`)
} finally {
  await system.stop()
  rmSync(folder, { recursive: true, force: true })
}
process.exit(0) // the inspector's socket is still open
