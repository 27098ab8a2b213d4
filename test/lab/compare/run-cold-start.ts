// Puts full load on a deployment that has just settled, before any of its code is warm.

import { flagsOf } from '../usage.ts'
import { Deployed } from './deployed.ts'
import { type Drive, drive } from './drive.ts'
import { goLoad, missingForGo } from './go-load.ts'

const USAGE = `npm run lab -- cold-start [--groups 8] [--clients 64] [--seconds 120] [--mix] [--build DIR]

Clients of Go's net/http put keys through three machines, without retries and with a timeout of 10 s.
Exits with 1 if a request fails.

  --mix         half of the requests are gets
  --build DIR   run another built checkout`

const options = {
  groups: { type: 'string', default: '8' },
  clients: { type: 'string', default: '64' },
  seconds: { type: 'string', default: '120' },
  mix: { type: 'boolean', default: false },
  build: { type: 'string' },
} as const
const { values } = flagsOf(USAGE, { options }, ['groups', 'clients', 'seconds'])
const LOAD: Drive = {
  ...{ target: 'shardglass', op: values.mix ? 'mix' : 'put', clients: Number(values.clients) },
  ...{ keys: 20_000, nodes: 3, isGo: true },
}

if (missingForGo() !== null) {
  console.error(`cold-start needs ${missingForGo()}`)
  process.exit(2)
}
// Built first, so that the cluster gets no time to rest.
goLoad()
const system = await Deployed.start({ groups: Number(values.groups), root: values.build })
let hasPassed = false
try {
  const terms = { seconds: Number(values.seconds), generator: 'load' } as const
  const { perSecond, p50, p99, failed } = await drive(system, LOAD, terms)
  const latency = `p50 ${p50.toFixed(1)} ms, p99 ${p99.toFixed(1)} ms`
  console.log(`${Math.round(perSecond)} requests/s, ${latency}, ${failed} failed`)
  hasPassed = failed === 0
} finally {
  if (!hasPassed) console.error(system.cluster.report())
  await system.stop()
}
process.exitCode = hasPassed ? 0 : 1
