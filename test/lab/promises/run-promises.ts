// Measures the manual's promises of time and CPU on real processes.

import { inRoom, type Room } from '../chaos/isolation.ts'
import { flagsOf } from '../usage.ts'
import { PROMISES, type PromiseName } from './promises.ts'
import { RIGS } from './rigs.ts'
import { verdictOn } from './verdict.ts'

const NAMES = Object.keys(PROMISES) as PromiseName[]
const USAGE = `npm run lab -- promises [--rounds 5] [ROW…]

Prints the median of the rounds beside each promise of docs/concepts/guarantees.md, and exits with 1
if one is missed. Needs Linux, and a machine that does nothing else.

  ROW   ${NAMES.join(', ')}; default: all`

const options = { rounds: { type: 'string', default: '5' } } as const
const { values, positionals } = flagsOf(USAGE, { options, allowPositionals: true }, ['rounds'])
const unknown = positionals.find(name => !Object.hasOwn(PROMISES, name))
if (unknown !== undefined) {
  console.error(`no promise is called "${unknown}"\n\n${USAGE}`)
  process.exit(2)
}

async function roundsOf(name: PromiseName, room: Room): Promise<readonly number[]> {
  const rig = await RIGS[name](room)
  const figures: number[] = []
  try {
    while (figures.length < Number(values.rounds)) figures.push(await rig.measure())
  } finally {
    await rig.stop()
  }
  console.error(`${name}: ${figures.map(Math.ceil).join(', ')} ${PROMISES[name].unit}`)
  return figures
}

async function main(room: Room): Promise<number> {
  const rounds = new Map<PromiseName, readonly number[]>()
  for (const name of positionals.length > 0 ? (positionals as PromiseName[]) : NAMES) {
    const figures = await roundsOf(name, room).catch(error => {
      console.error(`${name} could not be measured:`, error)
      return []
    })
    rounds.set(name, figures)
  }
  const { text, exitCode } = verdictOn(rounds)
  console.log(text)
  return exitCode
}

process.exit(await inRoom(main))
