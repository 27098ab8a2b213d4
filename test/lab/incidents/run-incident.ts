// `npm run lab -- incident NAME…`: causes each incident on a cluster of its own, and prints what the
// person on call would see, and when.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { missingFor } from '../chaos/faults.ts'
import { inRoom, type Room } from '../chaos/isolation.ts'
import { flagsOf } from '../usage.ts'
import { drill, type Timings } from './drill.ts'
import { INCIDENTS } from './incidents.ts'
import { Site } from './site.ts'

const USAGE = `npm run lab -- incident NAME…|all [--keep] [--within 30] [--timeout 90]

${Object.entries(INCIDENTS)
  .map(([name, { summary }]) => `  ${name.padEnd(20)}${summary}`)
  .join('\n')}

  --keep              leave one incident unrepaired until Ctrl-C, and print a login link
  --within SECONDS    fail if naming the cause takes longer
  --timeout SECONDS   give up on a step`

const options = {
  keep: { type: 'boolean', default: false },
  within: { type: 'string', default: '30' },
  timeout: { type: 'string', default: '90' },
} as const
const config = { options, allowPositionals: true }
const { values, positionals } = flagsOf(USAGE, config, ['within', 'timeout'])
const names = positionals.flatMap(name => (name === 'all' ? Object.keys(INCIDENTS) : name))

type Outcome = Partial<Timings> & { readonly result: 'ok' | 'skipped' | 'LATE' | 'FAILED' }

function mistake(): string | null {
  const unknown = names.find(name => !Object.hasOwn(INCIDENTS, name))
  if (unknown !== undefined) return `unknown incident "${unknown}"`
  if (names.length === 0) return 'name an incident'
  return values.keep && names.length > 1 ? '--keep takes one incident' : null
}

async function keep(site: Site): Promise<void> {
  const variables = Object.entries(site.shardctlEnv).map(pair => pair.join('='))
  const link = readFileSync(join(site.folder, 'watched/login.link'), 'utf8').trim()
  console.log(`The incident lasts until Ctrl-C.\n    export ${variables.join(' ')}\n    ${link}`)
  await new Promise(interrupted => process.once('SIGINT', interrupted))
  await site.close()
  process.exit(130)
}

async function run(name: string, { folder }: Room): Promise<Outcome> {
  const incident = INCIDENTS[name]
  const missing = missingFor({ needs: incident.needs ?? [] })
  if (missing !== null) {
    console.log(`SKIPPED: ${name} ${missing}`)
    return { result: 'skipped' }
  }
  console.log(`\n== ${name}: ${incident.summary}`)
  let site: Site | null = null
  try {
    site = await Site.open(folder, incident.layout)
    const timings = await drill(site, incident, {
      timeoutMs: Number(values.timeout) * 1000,
      say: console.log,
      hold: async () => values.keep && keep(site),
    })
    const isLate = Math.max(timings.overview, timings.health) > Number(values.within)
    return { ...timings, result: isLate ? 'LATE' : 'ok' }
  } catch (error) {
    console.log(`FAILED: ${error.message}`)
    return { result: 'FAILED' }
  } finally {
    await site?.close()
  }
}

async function main(room: Room): Promise<number> {
  const rows = [['incident', 'overview', 'health', 'cleared', 'result']]
  let hasFailed = false
  for (const name of names) {
    const { overview, health, cleared, result } = await run(name, room)
    const times = [overview, health, cleared].map(time => (time ? `${time.toFixed(1)} s` : '-'))
    rows.push([name, ...times, result])
    hasFailed ||= result === 'LATE' || result === 'FAILED'
  }
  console.log()
  for (const [name, ...cells] of rows) {
    console.log(name.padEnd(18) + cells.map(cell => cell.padStart(10)).join(''))
  }
  return hasFailed ? 1 : 0
}

if (mistake() !== null) {
  console.error(`${mistake()}\n\n${USAGE}`)
  process.exit(2)
}
process.exit(await inRoom(main, { hasOwnNetwork: false }))
