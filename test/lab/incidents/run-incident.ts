// `npm run lab -- incident NAME…`: causes each incident, and prints what the person on call would
// see, and when. Incidents of a deployment share one for as long as it returns to health.

import { missingFor } from '../chaos/faults.ts'
import { inRoom, type Room } from '../chaos/isolation.ts'
import { flagsOf } from '../usage.ts'
import { Deployment, type DeploymentLayout } from './deployment.ts'
import { Drill, type Stage, show, type Timings } from './drill.ts'
import { INCIDENTS } from './incidents.ts'
import { CLIENT_INCIDENTS } from './incidents-clients.ts'
import { MACHINE_INCIDENTS } from './incidents-machines.ts'
import { NETWORK_INCIDENTS } from './incidents-network.ts'
import { ROUTINES, watchRoutine } from './routines.ts'
import { Site } from './site.ts'

const SETS = {
  processes: INCIDENTS,
  network: NETWORK_INCIDENTS,
  clients: CLIENT_INCIDENTS,
  machines: MACHINE_INCIDENTS,
  quiet: ROUTINES,
}
const ALL = Object.assign({}, ...Object.values(SETS))
const NAME_WIDTH = 22

const USAGE = `npm run lab -- incident NAME…|SET…|all [FLAGS]

${Object.entries(SETS)
  .flatMap(([set, members]) => [
    set,
    ...Object.keys(members).map(name => `  ${name.padEnd(NAME_WIDTH)}${ALL[name].summary}`),
  ])
  .join('\n')}

All but the first set run on machines under shardglass serve, and need root on Linux.

  --keep                leave the last one unrepaired until Ctrl-C, and print how to log in
  --within SECONDS      fail if naming the cause takes longer (30)
  --timeout SECONDS     give up on a step (90)
  --machines N          of the deployment, from 3 to 9 (3)
  --rate N              requests per second of its applications, at most (12)
  --minutes N           of healthy (10)
  --logs                print the end of each machine's log after a failure`

const options = {
  keep: { type: 'boolean', default: false },
  within: { type: 'string', default: '30' },
  timeout: { type: 'string', default: '90' },
  machines: { type: 'string', default: '3' },
  rate: { type: 'string', default: '12' },
  minutes: { type: 'string', default: '10' },
  logs: { type: 'boolean', default: false },
} as const
const config = { options, allowPositionals: true }
const { values, positionals } = flagsOf(USAGE, config, ['within', 'timeout', 'rate', 'minutes'])
const names = [...new Set(positionals.flatMap(expand))]

type Outcome = Timings & { readonly result: 'ok' | 'skipped' | 'LATE' | 'FAILED' }

/** A healthy deployment that the previous incident has left. */
let reusable: Deployment | null = null

function expand(name: string): readonly string[] {
  if (name === 'all') return Object.keys(ALL)
  return Object.hasOwn(SETS, name) ? Object.keys(SETS[name]) : [name]
}

function isDeployed(name: string): boolean {
  return !Object.hasOwn(INCIDENTS, name)
}

function missing(name: string): string | null {
  const { needs = [] } = ALL[name]
  return missingFor({ needs: isDeployed(name) ? ['room', 'iptables', ...needs] : needs })
}

function mistake(): string | null {
  const unknown = names.find(name => !Object.hasOwn(ALL, name))
  if (unknown !== undefined) return `unknown incident "${unknown}"`
  if (names.length === 0) return 'name an incident'
  if (!/^[3-9]$/.test(values.machines)) return `--machines is from 3 to 9, not ${values.machines}`
  const isHidden = values.keep && !isDeployed(names.at(-1)) && names.some(isDeployed)
  return isHidden ? `--keep cannot keep ${names.at(-1)} after incidents of a deployment` : null
}

async function keep(stage: Stage): Promise<void> {
  show('This lasts until Ctrl-C', stage.directions().join('\n'))
  await new Promise(interrupted => process.once('SIGINT', interrupted))
  await stage.close()
  process.exit(130)
}

/** The layout for this incident, with the equipment that later ones need. */
function layoutFor(name: string): DeploymentLayout {
  const later = names.slice(names.indexOf(name)).filter(one => isDeployed(one) && !missing(one))
  return Object.assign({}, ...later.map(one => ALL[one].layout), {
    machines: Math.max(Number(values.machines), ALL[name].layout?.machines ?? 0),
    rate: Number(values.rate),
  })
}

async function stageFor(name: string, room: Room): Promise<{ stage: Stage; isNew: boolean }> {
  const [previous, layout] = [reusable, isDeployed(name) ? layoutFor(name) : null]
  reusable = null
  if (layout && previous?.numbers.length === layout.machines && !ALL[name].isFromStart) {
    return { stage: previous, isNew: false }
  }
  await previous?.close()
  const opening = layout ? Deployment.open(room, layout) : Site.open(room.folder, ALL[name].layout)
  return { stage: await opening, isNew: true }
}

async function run(name: string, room: Room): Promise<Outcome> {
  const scenario = ALL[name]
  if (missing(name) !== null) {
    console.log(`SKIPPED: ${name} ${missing(name)}`)
    return { result: 'skipped' }
  }
  console.log(`\n== ${name}: ${scenario.summary}`)
  const { stage, isNew } = await stageFor(name, room)
  const hold = async () => values.keep && name === names.at(-1) && keep(stage)
  const drill = new Drill(stage, { timeoutMs: Number(values.timeout) * 1000, hold })
  const isRoutine = Object.hasOwn(ROUTINES, name)
  await drill.attempt(async () => {
    if (isNew) await drill.healthy('at the start')
    if (isRoutine) await watchRoutine(stage, scenario, { drill, minutes: Number(values.minutes) })
    else await drill.rehearse(scenario)
  })
  if (isRoutine) await hold()
  const { timings, hasFailed } = drill
  if (hasFailed && values.logs && isDeployed(name)) show('logs', stage.report())
  if (isDeployed(name) && timings.cleared !== undefined && !scenario.lingers) reusable = stage
  else await stage.close()
  const isLate = Math.max(timings.overview, timings.health) > Number(values.within)
  return { ...timings, result: hasFailed ? 'FAILED' : isLate ? 'LATE' : 'ok' }
}

async function main(room: Room): Promise<number> {
  const rows = [['incident', 'overview', 'health', 'cleared', 'result']]
  let hasFailed = false
  for (const name of names) {
    const { overview, health, cleared, result } = await run(name, room).catch((error): Outcome => {
      show('FAILED', error.message)
      return { result: 'FAILED' }
    })
    const times = [overview, health, cleared].map(time => (time ? `${time.toFixed(1)} s` : '-'))
    rows.push([name, ...times, result])
    hasFailed ||= result === 'LATE' || result === 'FAILED'
  }
  await reusable?.close()
  console.log()
  for (const [name, ...cells] of rows) {
    console.log(name.padEnd(NAME_WIDTH) + cells.map(cell => cell.padStart(10)).join(''))
  }
  return hasFailed ? 1 : 0
}

if (mistake() !== null) {
  console.error(`${mistake()}\n\n${USAGE}`)
  process.exit(2)
}
process.exit(await inRoom(main, { hasOwnNetwork: names.some(isDeployed) }))
