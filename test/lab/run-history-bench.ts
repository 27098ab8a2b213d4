// Measures key history without a cluster: CPU and bytes per write, and the time of a lookup. Two
// groups get --rate puts a second of virtual time, each put in a slot of its own.

import { statSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { HISTORY_SHARE } from '../../ops/archive/history/history-store.ts'
import { HistoryRig } from '../support/traces/history-rig.ts'

const option = (text: string) => ({ type: 'string', default: text }) as const
const { values } = parseArgs({
  options: {
    writes: option('5000000'),
    shards: option('64'),
    tokens: option('1'),
    rate: option('1000'),
  },
})
const [writes, shards, tokens, rate] = [
  values.writes,
  values.shards,
  values.tokens,
  values.rate,
].map(Number)
const rig = new HistoryRig()
const batches: Buffer[] = []
const recorders = [0, 1].map(() => rig.recorder({ send: batch => void batches.push(batch) }))
const names = (count: number, prefix: string) =>
  Array.from({ length: count }, (_, at) => Buffer.from(prefix + at).toString('latin1'))
const [keys, tokenNames] = [names(10_000, 'users/profile/'), names(tokens, 'application-')]
const versions = new Array(shards).fill(0)
const slots = [0, 0]
const draw = (end: number): number => Math.floor(Math.random() * end)

function cpuMicros(work: () => void): number {
  const before = process.cpuUsage()
  work()
  const { user, system } = process.cpuUsage(before)
  return user + system
}

function recordHalfSecond(): void {
  for (let left = rate / 2; left > 0; left--) {
    const shard = draw(shards)
    if (left % (rate / 1000) < 1) rig.nowMs += Math.ceil(1000 / rate)
    const origin = rig.origin(++slots[shard % 2], tokenNames[draw(tokens)])
    recorders[shard % 2].onWrite('put', keys[draw(keys.length)], shard, ++versions[shard], origin)
  }
  for (const recorder of recorders) recorder.flush()
}

const fileBytes = (): number => statSync(join(rig.options.folder, 'key-history.db')).size
const cpu = { replica: 0, archive: 0 }
let bytesAtHalf = 0
for (let done = 0; done < writes; done += rate / 2) {
  cpu.replica += cpuMicros(recordHalfSecond)
  cpu.archive += cpuMicros(() => {
    for (const batch of batches.splice(0)) rig.store.append(batch)
  })
  if (done <= writes / 2) bytesAtHalf = fileBytes()
}
// The growth in the second half leaves out the fixed space for uncompacted writes.
const perWrite = (fileBytes() - bytesAtHalf) / (writes / 2)
const hours = (HISTORY_SHARE * rig.options.bytesMax) / perWrite / rate / 3_600
const lookup = cpuMicros(() => rig.read('never written', { head: versions[0] }))
for (const [name, micros] of Object.entries(cpu))
  console.log(`CPU per write, ${name}: ${(micros / writes).toFixed(2)} µs`)
console.log(
  `${perWrite.toFixed(1)} bytes per write: the default archive holds ${hours.toFixed(1)} h`,
)
console.log(`CPU to search a whole shard: ${(lookup / 1000).toFixed(0)} ms`)
rig.stop()
