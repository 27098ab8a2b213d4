// A log command has the same effect, and leaves the same bytes, in earlier releases and here: else
// the replicas of one group would differ while it is upgraded. Two builds apply the logs of a small
// cluster, and either writes them. SEEDS=N tries more, from SEED on.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { decodeCommand } from '../../server/shardkv/wire/command.ts'
import { decodeCommand as decodeMasters } from '../../server/shardmaster/command.ts'
import { Random } from '../support/random.ts'
import { releaseCore, today } from '../support/releases/core-build.ts'
import { DrawnCommands } from '../support/releases/drawn-commands.ts'
import { RELEASES, SAMPLED_RELEASES } from '../support/releases/releases.ts'
import { TwinCluster } from '../support/releases/twin-cluster.ts'
import { sized } from '../support/size.ts'

const test = suite('one log, two builds')
const FIRST = Number(process.env.SEED ?? 1)
const STEPS = 400
const KINDS = ['config', 'expire', 'storeChunk', 'release', 'sweep', 'write', 'writes']
const MASTERS_KINDS = ['change', 'expire', 'init']

const COPY_KINDS = [
  'config',
  'beginCopy',
  'expire',
  'freeze',
  'release',
  'sweep',
  'storeCopyChunk',
  'write',
  'writes',
]
const TTL_KINDS = [...COPY_KINDS, 'forget', 'lapse', 'task']
const RECOVERY_KINDS = [
  ...TTL_KINDS,
  'cancel',
  'configExcept',
  'discardRestore',
  'recovery',
  'restore',
]
const TOKENS_KINDS = [...MASTERS_KINDS, 'backupMade', 'cancelled', 'tokens']
// A delta also carries the skipped moves.
const DELTA_KINDS = RECOVERY_KINDS.map(kind => (kind === 'configExcept' ? 'configDelta' : kind))
const FLEET_KINDS = [...MASTERS_KINDS, 'backupJob', 'cancelled', 'fleet', 'tokens'].sort()
const CASES = [
  { release: '5bd4582', rules: RULES[0], expected: KINDS, masters: MASTERS_KINDS },
  { release: 'fa4d86b', rules: RULES[2], expected: TTL_KINDS, masters: MASTERS_KINDS },
  {
    release: '78150234',
    rules: RULES[3],
    expected: RECOVERY_KINDS,
    masters: TOKENS_KINDS.toSorted(),
  },
  { release: '5b299278', rules: RULES[4], expected: DELTA_KINDS, masters: FLEET_KINDS },
  {
    release: 'a3bfd334',
    rules: RULES[5],
    expected: [...DELTA_KINDS, 'membersDelta'],
    masters: FLEET_KINDS,
  },
  {
    release: '4c12b669',
    rules: RULES[6],
    expected: [...DELTA_KINDS, 'membersDelta', 'keyspaceCalls', 'keyspaceUpkeep'],
    masters: FLEET_KINDS,
  },
] as const

for (const { release, rules, expected, masters } of CASES) {
  if (!sized(SAMPLED_RELEASES, RELEASES).includes(release)) continue
  test(`each slot leaves the same bytes and answers in ${release} and here`, async () => {
    // Large shards and sessions take most of the time.
    const mayBeLarge = sized(release === '5bd4582' || RELEASES.slice(-2).includes(release), true)
    // Ten seeds reach every bound of the first release.
    const seeds = Number(process.env.SEEDS ?? (release === '5bd4582' ? 10 : sized(4, 10)))
    const builds = [await releaseCore(release), today]
    const [kinds, mastersKinds] = [new Map<string, number>(), new Map<string, number>()]
    for (let seed = FIRST; seed < FIRST + seeds; seed++) {
      const onCommand = (gid: number, command: Uint8Array): void => {
        const [seen, decode] = gid === 0 ? [mastersKinds, decodeMasters] : [kinds, decodeCommand]
        const { type } = decode(command)
        seen.set(type, (seen.get(type) ?? 0) + 1)
      }
      try {
        run(seed, mayBeLarge && seed % 5 === 1, { builds, rules, onCommand })
      } catch (cause) {
        throw new Error(`SEED=${seed} SEEDS=1: ${cause}`, { cause })
      }
    }
    assert.equal(
      expected.filter(kind => !kinds.has(kind)),
      [],
      'kinds of commands that never occurred',
    )
    assert.equal([...mastersKinds.keys()].sort(), masters)
    if (process.env.SEEDS !== undefined) console.log(kinds, mastersKinds)
  })
}

function run(
  seed: number,
  isLarge: boolean,
  given: Pick<ConstructorParameters<typeof TwinCluster>[0], 'builds' | 'rules' | 'onCommand'>,
): void {
  const random = new Random(seed, 'one log')
  const partitioner = seed % 2 === 0 ? 'hash' : 'first-byte'
  const cluster = new TwinCluster({ ...given, random, shardCount: 8, partitioner })
  const commands = new DrawnCommands(cluster, random)
  if (given.rules.hasIdentity) commands.found()
  if (given.rules.restores) commands.restore()
  for (let step = 0; step < STEPS; step++) {
    commands.next()
    if (isLarge && step === 100) commands.fillShard()
    if (isLarge && step === 200) commands.crowd()
    if (isLarge && step === 300) commands.answerMuch()
  }
  for (const twin of cluster.all()) twin.compareWhole()
}

test.run()
