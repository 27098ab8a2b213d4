// Logs of a small cluster, with hashes of what a release made of each slot (pack-logs.ts). They
// outlive the release's build.

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { brotliDecompressSync } from 'node:zlib'
import type { ByteString } from '../../../server/base/bytes.ts'
import { isRecord } from '../../../server/base/json.ts'
import { RULES } from '../../../server/base/rules.ts'
import type { Partitioner } from '../../../server/shardmaster/config/config.ts'
import { Random } from '../random.ts'
import type { CoreBuild } from './core-build.ts'
import { DrawnCommands } from './drawn-commands.ts'
import { type Release, releaseFolder } from './releases.ts'
import { TwinCluster, type TwinClusterOptions } from './twin-cluster.ts'
import { TwinGroup } from './twin-group.ts'

const STEPS = 400
const SHARDS = 8
/** A machine that loads its store anew must go on like one that has kept running. */
const RESTART_SLOTS = 97

export type GroupLog = {
  readonly version: number
  readonly seed: number
  readonly gid: number
  /** Each command has one character for each byte. */
  readonly slots: (readonly [wallMs: number, command: string])[]
}

/** `slots`: of each slot's reply and changes. `store`: of all keys and values at the end. */
export type Hashes = { readonly slots: readonly string[]; readonly store: string }

export const logsFile = (release: Release): string => `${releaseFolder(release)}/logs.json.br`

export function keptLogs(release: Release): readonly (GroupLog & { readonly hashes: Hashes })[] {
  return JSON.parse(brotliDecompressSync(readFileSync(logsFile(release))).toString())
}

const partitionerOf = (seed: number): Partitioner => (seed % 2 === 0 ? 'hash' : 'first-byte')

/** Two builds write and apply the logs of one seed. Throws where they differ. */
export function runTwins(
  seed: number,
  given: Pick<TwinClusterOptions, 'builds' | 'rules' | 'onCommand'>,
): void {
  const random = new Random(seed, 'one log')
  const partitioner = partitionerOf(seed)
  const cluster = new TwinCluster({ ...given, random, shardCount: SHARDS, partitioner })
  const commands = new DrawnCommands(cluster, random)
  // Large shards and sessions take most of the time.
  const isLarge = seed % 5 === 1
  commands.found()
  commands.restore()
  for (let step = 0; step < STEPS; step++) {
    commands.next()
    if (isLarge && step === 100) commands.fillShard()
    if (isLarge && step === 200) commands.crowd()
    if (isLarge && step === 300) commands.answerMuch()
  }
  for (const twin of cluster.all()) twin.compareWhole()
}

/** Applies a log to an empty store, as a follower. */
export function replay(build: CoreBuild, { version, seed, gid, slots }: GroupLog): Hashes {
  const hashes: string[] = []
  const values = new Map<ByteString, string | undefined>()
  let wallMs = 0
  const group: TwinGroup<unknown, unknown> = new TwinGroup({
    gid,
    rules: RULES[version],
    builds: [build],
    make: () =>
      gid === 0
        ? build.newShardmaster({ shardCount: SHARDS, partitioner: partitionerOf(seed) })
        : build.newGroup(gid),
    now: () => ({ micros: 0, wallMs }),
    send: () => {},
    onCommand: () => {},
    onApplied: (reply, touched) => {
      // A write of the same bytes is no change.
      const changes = [...touched]
        .sort()
        .map(key => [key, textOf(group.stored(key))] as const)
        .filter(([key, value]) => value !== values.get(key))
      for (const [key, value] of changes) values.set(key, value)
      hashes.push(hashOf([reply, changes]).slice(0, 4))
    },
  })
  group.follow()
  for (const [index, [at, command]] of slots.entries()) {
    wallMs = at
    if (index % RESTART_SLOTS === RESTART_SLOTS - 1) group.startOnStoreOfOther(0)
    group.log(Buffer.from(command, 'latin1'))
    group.applyAll()
  }
  return { slots: hashes, store: hashOf(group.entries()) }
}

function textOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes && Buffer.from(bytes).toString('latin1')
}

/** Ignores the order of members, and the class of bytes. */
export function hashOf(value: unknown): string {
  const json = JSON.stringify(value, function (name, member) {
    if (this[name] instanceof Uint8Array) return textOf(this[name])
    if (typeof member === 'bigint') return String(member)
    if (!isRecord(member)) return member
    return Object.fromEntries(Object.entries(member).sort(([a], [b]) => (a < b ? -1 : 1)))
  })
  return createHash('sha256').update(json).digest('base64url')
}
