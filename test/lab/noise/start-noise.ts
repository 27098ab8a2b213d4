// Runs one noise. It says when it is prepared, begins at the first message of its parent, and responds
// to each further one with its outcomes so far.

import { once } from 'node:events'
import { NOISES } from './noises.ts'

const [name, json] = process.argv.slice(2)
const tenant = JSON.parse(json)
const outcomes = {}

process.on('disconnect', () => process.exit())
await NOISES[name].prepare?.(tenant)
process.send('ready')
await once(process, 'message')
process.on('message', () => process.send(outcomes))
await NOISES[name].run(tenant, outcome => {
  outcomes[outcome || 'ok'] = 1 + (outcomes[outcome || 'ok'] ?? 0)
})
