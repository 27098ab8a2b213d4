// A log command has the same effect, and leaves the same bytes, in earlier releases and here: else
// the replicas of one group would differ after an upgrade. The last release's build and this one apply
// the logs of a small cluster, and either writes them; SEEDS=N tries more, from SEED on. The logs of
// the releases before it are recorded, with hashes of their results.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { decodeCommand } from '../../server/shardkv/wire/command.ts'
import { decodeCommand as decodeMasters } from '../../server/shardmaster/command.ts'
import { releaseCore, today } from '../support/releases/core-build.ts'
import { keptLogs, replay, runTwins } from '../support/releases/kept-logs.ts'
import { CLUSTER_VERSION, LAST_RELEASE, RELEASES } from '../support/releases/releases.ts'
import { sized } from '../support/size.ts'

const test = suite('one log, two builds')
const FIRST = Number(process.env.SEED ?? 1)
const KINDS = `beginCopy cancel config configDelta discardRestore expire forget freeze keyspaceCalls
  keyspaceUpkeep lapse membersDelta recovery release restore storeCopyChunk sweep task write writes`
const MASTERS_KINDS = ['backupJob', 'cancelled', 'change', 'expire', 'fleet', 'init', 'tokens']

test(`each slot leaves the same bytes and answers in ${LAST_RELEASE} and here`, async () => {
  const seeds = Number(process.env.SEEDS ?? sized(4, 10))
  const builds = [await releaseCore(LAST_RELEASE), today]
  const kinds = new Set<string>()
  const mastersKinds = new Set<string>()
  const onCommand = (gid: number, command: Uint8Array): void => {
    if (gid === 0) mastersKinds.add(decodeMasters(command).type)
    else kinds.add(decodeCommand(command).type)
  }
  for (let seed = FIRST; seed < FIRST + seeds; seed++) {
    try {
      runTwins(seed, { builds, rules: RULES[CLUSTER_VERSION[LAST_RELEASE]], onCommand })
    } catch (cause) {
      throw new Error(`SEED=${seed} SEEDS=1: ${cause}`, { cause })
    }
  }
  const missing = KINDS.split(/\s+/).filter(kind => !kinds.has(kind))
  assert.equal(missing, [], 'kinds of commands that never occurred')
  assert.equal([...mastersKinds].sort(), MASTERS_KINDS)
})

for (const release of RELEASES.slice(0, -1)) {
  test(`each recorded slot leaves the bytes and answers that it left in ${release}`, () => {
    // Ten seeds reach every bound of the first release.
    const seeds = release === RELEASES[0] ? 10 : sized(4, 10)
    const logs = keptLogs(release).filter(({ seed }) => seed <= seeds)
    assert.ok(logs.length > seeds)
    for (const log of logs) {
      const { slots, store } = replay(today, log)
      const place = `version ${log.version}, seed ${log.seed}, group ${log.gid}`
      const at = log.hashes.slots.findIndex((hash, index) => hash !== slots[index])
      assert.is(
        at,
        -1,
        `${place}, slot ${at + 1}: ${JSON.stringify(log.slots[at]?.[1].slice(0, 200))}`,
      )
      assert.is(store, log.hashes.store, place)
    }
  })
}

test.run()
